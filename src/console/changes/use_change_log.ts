import { useCallback, useEffect, useMemo, useRef, useState } from 'preact/hooks';
import { historyOf } from '../../browse/history.ts';
import type { Keys } from '../../browse/keys.ts';
import type { Etcd } from '../../client/index.ts';
import { client, noteHeader, problemOf } from '../connection.ts';
import { ChangeLog, KEPT_MAX } from './change_log.ts';

interface View {
  readonly log: ChangeLog;
  readonly problem: string | null;
  readonly retry: () => void;
  /** The user has scrolled to this row. */
  readonly reached: (row: number) => void;
}

/** The changes around a revision. They follow the cluster while the page is used. */
export function useChangeLog(keys: Keys, at: number): View {
  const log = useMemo(() => new ChangeLog(), []);
  const fill = useRef(() => {});
  const [problem, setProblem] = useState<string | null>(null);
  const [round, setRound] = useState(0);
  const etcd = client.value;
  useEffect(() => {
    if (etcd === null) return undefined;
    const ended = new AbortController();
    const { signal } = ended;
    const read = historyOf(etcd, keys, KEPT_MAX);
    const failed = (error: unknown): void => {
      if (!signal.aborted) setProblem(problemOf(error));
    };
    fill.current = () => void log.fill(read, signal).catch(failed);
    const advance = (revision: number): void => {
      log.advance(revision);
      fill.current();
    };
    setProblem(null);
    follow(etcd, keys, advance, signal).catch(failed);
    return () => ended.abort();
  }, [etcd, round]);
  useEffect(() => {
    log.want(at);
    fill.current();
  }, [at]);
  const reached = useCallback(
    (row: number) => {
      log.want(at, row);
      fill.current();
    },
    [at],
  );
  return { log, problem, reached, retry: useCallback(() => setRound((last) => last + 1), []) };
}

/** Tells the current revision, and each one at which the keys change. */
async function follow(
  etcd: Etcd,
  { key, rangeEnd }: Keys,
  advance: (revision: number) => void,
  signal: AbortSignal,
): Promise<void> {
  const { header } = await etcd.call('/v3/kv/range', { key, keysOnly: true }, { signal });
  const now = header?.revision ?? 0;
  advance(now);
  const watch = etcd
    .watch()
    .startRevision(now + 1)
    .signal(signal);
  const keys =
    rangeEnd === undefined ? watch.key(key) : watch.inRange({ start: key, end: rangeEnd });
  for await (const { revision, header } of (await keys.create()).batches()) {
    if (header !== null) noteHeader(header);
    advance(revision);
  }
}
