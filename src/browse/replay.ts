import {
  type Etcd,
  EtcdWatchCompactedError,
  type messages,
  type WatchBuilder,
  type WatchEvent,
} from '../client/index.ts';
import type { HistoryPage, ReadHistory } from './history_page.ts';
import { type Keys, keyValueOf } from './keys.ts';

const PAGE_CHANGES = 200;
/** The first part of the history to look at, in revisions. It grows until a page is full. */
const SPAN = 1_000;

/** Reads a page by a watch of the past, which every etcd has. It tells neither time nor user. */
export function replayOf(etcd: Etcd, keys: Keys): ReadHistory {
  let compactRevision = 0;
  return async ({ minRevision, maxRevision }, signal) => {
    // The history of one key is short, and each part of it takes seconds.
    for (let span = keys.rangeEnd ? SPAN : Number.POSITIVE_INFINITY; ; span *= 8) {
      const oldest = Math.max(minRevision, compactRevision, 1);
      const from = Math.max(oldest, maxRevision - span);
      try {
        const events = await replay(etcd, keys, from, maxRevision, signal);
        const isAll = from === oldest;
        if (!isAll && events.length < PAGE_CHANGES) continue;
        return { ...pageOf(events, isAll ? 0 : from - 1), compactRevision };
      } catch (error) {
        if (!(error instanceof EtcdWatchCompactedError)) throw error;
        compactRevision = error.compactRevision;
        if (compactRevision > maxRevision) return { changes: [], nextRevision: 0, compactRevision };
      }
    }
  };
}

/** The newest events of those found, without a part of a revision. */
function pageOf(
  events: readonly WatchEvent[],
  before: number,
): Pick<HistoryPage, 'changes' | 'nextRevision'> {
  let first = Math.max(0, events.length - PAGE_CHANGES);
  while (first > 0 && events[first - 1]?.revision === events[first]?.revision) first--;
  return {
    changes: events.slice(first).reverse().map(changeOf),
    nextRevision: first === 0 ? before : (events[first - 1]?.revision ?? 0),
  };
}

function changeOf({ type, kv, previous }: WatchEvent): messages.KeyChange {
  return {
    type: type === 'put' ? 'PUT' : 'DELETE',
    kv: keyValueOf(kv),
    ...(previous !== null && { prevKv: keyValueOf(previous) }),
    timeMs: 0,
    user: '',
  };
}

/** The events from one revision to another, oldest first. */
async function replay(
  etcd: Etcd,
  keys: Keys,
  from: number,
  to: number,
  signal: AbortSignal,
): Promise<WatchEvent[]> {
  const last = Math.min(await lastRevision(etcd, keys, from, signal), to);
  const found: WatchEvent[] = [];
  if (last < from) return found;
  const watcher = await watchOf(etcd, keys, from, signal).withPreviousKV().create();
  for await (const { events, revision } of watcher.batches()) {
    found.push(...events.filter((event) => event.revision <= to));
    if (revision >= last) break;
  }
  return found;
}

function watchOf(
  etcd: Etcd,
  { key: start, rangeEnd: end }: Keys,
  from: number,
  signal: AbortSignal,
): WatchBuilder {
  const watch = etcd.watch().startRevision(from).signal(signal);
  return end === undefined ? watch.key(start) : watch.inRange({ start, end });
}

/**
 * The history has ended when nothing has come for this long. The first changes take longer, because
 * etcd reads a thousand revisions at once.
 */
const FIRST_SILENCE_MS = 3_000;
const SILENCE_MS = 500;

/**
 * The revision of the last change from that revision on, or less. etcd does not say when a watch
 * has all of the past. With previous values it may be silent for many seconds, so this watch has
 * none.
 */
async function lastRevision(
  etcd: Etcd,
  keys: Keys,
  from: number,
  signal: AbortSignal,
): Promise<number> {
  let askedMs = performance.now();
  const batches = (await watchOf(etcd, keys, from, signal).create()).batches();
  // A slow connection needs more patience.
  const delayMs = 5 * (performance.now() - askedMs);
  let silenceMs = FIRST_SILENCE_MS + delayMs;
  let next = batches.next();
  let seen = from - 1;
  let newest = Number.POSITIVE_INFINITY;
  try {
    while (seen < newest) {
      askedMs = performance.now();
      const result = await orSilence(next, silenceMs);
      if (result === null) {
        const request = {
          ...keys,
          limit: 1,
          keysOnly: true,
          withoutCount: true,
          minModRevision: seen + 1,
        };
        const { kvs } = await etcd.call('/v3/kv/range', request);
        if (kvs.length === 0) return seen;
        continue;
      }
      if (result.done) return seen;
      const { events, header } = result.value;
      seen = events.at(-1)?.revision ?? seen;
      // Changes may come faster than the watch ends.
      newest = Math.min(newest, header?.revision ?? newest);
      silenceMs = Math.max(SILENCE_MS + delayMs, 3 * (performance.now() - askedMs));
      next = batches.next();
    }
    return seen;
  } finally {
    next.catch(() => {});
    void batches.return().catch(() => {});
  }
}

/** @returns null if nothing has come in time */
function orSilence<T>(next: Promise<T>, ms: number): Promise<T | null> {
  return new Promise((resolve, reject) => {
    const timer = setTimeout(() => resolve(null), ms);
    next.then(resolve, reject).finally(() => clearTimeout(timer));
  });
}
