import { useState } from 'preact/hooks';
import { keyValueOf } from '../../browse/keys.ts';
import type { Etcd, messages } from '../../client/index.ts';
import { noteHeader, problemOf } from '../connection.ts';
import { useReading } from '../ui/use_data.ts';

export interface WatchedKey {
  /** null: there is no such key. undefined: it was not read yet. */
  readonly kv: messages.KeyValue | null | undefined;
  readonly problem: string | null;
}

const UNREAD: WatchedKey = { kv: undefined, problem: null };

/** Reads a key, and follows its changes while the page is used. */
export function useWatchedKey(key: Uint8Array): WatchedKey {
  const [state, setState] = useState(UNREAD);
  useReading(
    (etcd, signal) => {
      const show = (kv: messages.KeyValue | null): void => {
        if (!signal.aborted) setState({ kv, problem: null });
      };
      follow(etcd, key, show, signal).catch((error: unknown) => {
        if (signal.aborted) return;
        const problem = problemOf(error);
        setState(({ kv }) => ({ kv, problem }));
      });
    },
    [key],
  );
  return state;
}

async function follow(
  etcd: Etcd,
  key: Uint8Array,
  show: (kv: messages.KeyValue | null) => void,
  signal: AbortSignal,
): Promise<void> {
  const { kvs, header } = await etcd.call('/v3/kv/range', { key }, { signal });
  show(kvs[0] ?? null);
  const watch = etcd
    .watch()
    .key(key)
    .startRevision((header?.revision ?? 0) + 1);
  const watcher = await watch.signal(signal).create();
  for await (const { events, header } of watcher.batches()) {
    if (header !== null) noteHeader(header);
    const last = events.at(-1);
    if (last !== undefined) show(last.type === 'put' ? keyValueOf(last.kv) : null);
  }
}
