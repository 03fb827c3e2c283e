import { Code, type Etcd, type messages } from '../client/index.ts';
import type { HistoryPage, HistoryRequest, ReadHistory } from './history_page.ts';
import { currentRevision, type Keys } from './keys.ts';
import { hasCode } from './records.ts';
import { replayOf } from './replay.ts';

/**
 * Other servers than edgetcd have no history to read. They replay it, without times and users.
 * @param largeRevision of a revision with more changes than this, the first ones may be left out
 */
export function historyOf(
  etcd: Etcd,
  keys: Keys,
  largeRevision = Number.POSITIVE_INFINITY,
): ReadHistory {
  const replay = replayOf(etcd, keys);
  let isReplayed = false;
  return async (request, signal) => {
    if (isReplayed) return replay(request, signal);
    try {
      const timed = { ...keys, ...request, withDeadlines: true };
      return await readPage(etcd, timed, largeRevision, signal);
    } catch (error) {
      if (!hasCode(error, Code.unimplemented)) throw error;
      isReplayed = true;
      return replay(request, signal);
    }
  };
}

async function readPage(
  etcd: Etcd,
  request: Keys & HistoryRequest,
  largeRevision: number,
  signal: AbortSignal,
): Promise<HistoryPage> {
  const page = await etcd.call('/v3/kv/history', request, { signal });
  const changes: messages.KeyChange[] = [];
  for await (const part of partsOf(etcd, request, page, signal)) {
    if (changes.push(...part.changes) >= largeRevision) break;
  }
  const { nextRevision, compactRevision } = page;
  return { changes, nextRevision, compactRevision };
}

/** A revision that is too large for one response comes in parts. */
async function* partsOf(
  etcd: Etcd,
  request: Keys & HistoryRequest,
  first: HistoryPage & { readonly more?: boolean },
  signal: AbortSignal,
): AsyncGenerator<HistoryPage, void, void> {
  for (let part = first; ; ) {
    yield part;
    if (!part.more) return;
    const { modRevision: revision = 0, key: afterKey } = part.changes.at(-1)?.kv ?? {};
    const one = { ...request, minRevision: revision, maxRevision: revision, afterKey };
    part = await etcd.call('/v3/kv/history', one, { signal });
  }
}

/** The changes of some revisions, newest first, in small parts and perhaps without values. */
export async function* changedKeys(
  etcd: Etcd,
  keys: Keys,
  minRevision: number,
  last: number,
): AsyncGenerator<HistoryPage, void, void> {
  const { signal } = new AbortController();
  for (let maxRevision = last; maxRevision >= minRevision; ) {
    const request = { ...keys, minRevision, maxRevision, keysOnly: true };
    const page = await etcd.call('/v3/kv/history', request).catch((error: unknown) => {
      if (!hasCode(error, Code.unimplemented)) throw error;
      return replayOf(etcd, keys)(request, signal);
    });
    yield* partsOf(etcd, request, page, signal);
    maxRevision = page.nextRevision;
  }
}

/** The pages from the newest change to the one at `minRevision`. A page may be empty. */
export async function* pagesOf(
  etcd: Etcd,
  keys: Keys,
  minRevision: number,
): AsyncGenerator<HistoryPage, void, void> {
  const { signal } = new AbortController();
  const now = await currentRevision(etcd, keys);
  const read = historyOf(etcd, keys);
  for (let maxRevision = now; maxRevision >= Math.max(minRevision, 1); ) {
    const page = await read({ minRevision, maxRevision }, signal);
    yield page;
    maxRevision = page.nextRevision;
  }
}
