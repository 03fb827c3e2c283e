import { Code, type Etcd, EtcdError } from '../../client/index.ts';
import type { HistoryPage, HistoryRequest, ReadHistory } from './history_page.ts';
import type { Keys } from './keys.ts';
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
      return await readPage(etcd, { ...keys, ...request }, largeRevision, signal);
    } catch (error) {
      if (!(error instanceof EtcdError && error.code === Code.unimplemented)) throw error;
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
  const changes = [...page.changes];
  // A revision that is too large for one response comes in parts.
  for (let { more } = page; more && changes.length < largeRevision; ) {
    const { modRevision: revision = 0, key: afterKey } = changes.at(-1)?.kv ?? {};
    const one = { ...request, minRevision: revision, maxRevision: revision, afterKey };
    const part = await etcd.call('/v3/kv/history', one, { signal });
    changes.push(...part.changes);
    more = part.more;
  }
  const { nextRevision, compactRevision } = page;
  return { changes, nextRevision, compactRevision };
}

/** The pages from the newest change to the one at `minRevision`. A page may be empty. */
export async function* pagesOf(
  etcd: Etcd,
  keys: Keys,
  minRevision: number,
): AsyncGenerator<HistoryPage, void, void> {
  const { signal } = new AbortController();
  const { header } = await etcd.call('/v3/kv/range', {
    ...keys,
    limit: 1,
    keysOnly: true,
    withoutCount: true,
  });
  const read = historyOf(etcd, keys);
  for (let maxRevision = header?.revision ?? 0; maxRevision >= Math.max(minRevision, 1); ) {
    const page = await read({ minRevision, maxRevision }, signal);
    yield page;
    maxRevision = page.nextRevision;
  }
}
