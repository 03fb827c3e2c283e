import { useCallback, useEffect, useState } from 'preact/hooks';
import type { Keys } from '../../browse/keys.ts';
import { client, problemOf } from '../connection.ts';
import { type Compared, Comparison } from './comparison.ts';

/** While the slider moves, only the revisions at which it rests are read. */
const REST_MS = 80;

interface View {
  /** What was read last. It stays until there is something newer to show. */
  readonly comparison: Comparison | null;
  readonly problem: string | null;
  /** Reads on behind this row. */
  readonly reached: (row: number) => void;
}

/** @param latest the last change of the keys: after another one they are read again */
export function useComparison(keys: Keys, compared: Compared, latest: number): View {
  const [comparison, setComparison] = useState<Comparison | null>(null);
  const [problem, setProblem] = useState<string | null>(null);
  const etcd = client.value;
  const { from, to, isOnlyDifferent } = compared;
  useEffect(() => {
    if (etcd === null) return undefined;
    const ended = new AbortController();
    const next = new Comparison(etcd, keys, compared, ended.signal);
    const timer = setTimeout(async () => {
      const reading = next.read();
      try {
        // A long comparison shows its progress.
        await Promise.race([reading, new Promise((resolve) => setTimeout(resolve, 500))]);
        if (ended.signal.aborted) return;
        setComparison(next);
        setProblem(null);
        await reading;
      } catch (error) {
        if (!ended.signal.aborted) setProblem(problemOf(error));
      }
    }, REST_MS);
    return () => {
      clearTimeout(timer);
      ended.abort();
    };
  }, [etcd, from, to, isOnlyDifferent, latest]);
  const reached = useCallback(
    (row: number) => {
      comparison?.read(row).catch((error: unknown) => setProblem(problemOf(error)));
    },
    [comparison],
  );
  return { comparison, problem, reached };
}
