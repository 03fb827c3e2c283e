import type { Etcd, messages } from '../client/index.ts';
import { importLimits } from '../shared/config/import.ts';
import { compareBytes, equalBytes, mapKey } from '../shared/lib/bytes.ts';
import {
  type Change,
  deadlineOf,
  differs,
  type KeyRecord,
  type Wanted,
} from '../shared/records/record.ts';
import { type KeyInBoth, RecordReader } from '../shared/records/record_reader.ts';
import type { Source } from '../shared/records/source.ts';
import { type Keys, pagesAt } from './keys.ts';
import { chunksOf, sourceOf } from './records.ts';

/** Differences between two states of keys. */

const PROGRESS_KEYS = 500;
/** Comparisons at the same time, so that the client does not wait for a distant member. */
const LANES = 4;

/** The records of a range that were written between two revisions, in pages. */
export async function* changedRecords(
  etcd: Etcd,
  keys: Keys,
  [from, to]: readonly [number, number],
  progress?: Progress,
): AsyncGenerator<KeyInBoth<KeyRecord>[], void> {
  const source = sourceOf(etcd);
  const [earlier, later] = [new RecordReader(source, from), new RecordReader(source, to)];
  async function* keysOf(reader: RecordReader, revision: number) {
    for await (const kvs of pagesAt(etcd, { ...keys, withDeadlines: true }, revision)) {
      reader.note(keys.key, kvs);
      yield* kvs;
    }
  }
  const page: KeyInBoth[] = [];
  let [read, bytes] = [0, 0];
  for await (const pair of sideBySide(keysOf(earlier, from), keysOf(later, to))) {
    if (++read % PROGRESS_KEYS === 0) progress?.(read);
    if (pair.before?.modRevision === pair.after?.modRevision) continue;
    bytes += bytesOf(pair);
    if (page.push(pair) < importLimits.pageKeys && bytes < importLimits.pageBytes) continue;
    yield await earlier.compare(later, page.splice(0));
    bytes = 0;
  }
  yield await earlier.compare(later, page);
}

export function bytesOf({ before, after }: KeyInBoth): number {
  return [before, after].reduce((sum, kv) => sum + (kv ? kv.key.length + kv.value.length : 0), 0);
}

/** Gets the number of keys that are done, after each request. What it throws ends the work. */
export type Progress = (done: number) => void;

interface Comparing {
  /** A key loses a deadline and metadata that are not wanted. It keeps an ordinary lease. */
  readonly isWhole: boolean;
  /** Whether a change needs the metadata that it replaces, which costs further reads. */
  readonly needsMetadata?: ((wanted: Wanted) => boolean) | undefined;
  readonly progress?: Progress | undefined;
}

/** What gives keys what is wanted, in the same order. Keys that have it already are left out. */
export async function changesTo<T extends Wanted>(
  source: Source,
  all: readonly T[],
  comparing: Comparing,
): Promise<(T & Change)[]> {
  // A transaction may write a key only once.
  const wanted = new Map(all.map((each) => [mapKey(each.key), each]));
  // Neighbours take the fewest reads.
  const sorted = [...wanted.keys()].sort().map((name) => wanted.get(name) as T);
  const changes = new Map<T, T & Change>();
  const pages = chunksOf(sorted, importLimits.pageKeys);
  let done = 0;
  const lanes = pages.slice(0, LANES).map(async () => {
    const reader = new RecordReader(source, 0);
    for (let page = pages.shift(); page; page = pages.shift()) {
      for (const [at, change] of (await compared(reader, page, comparing)).entries()) {
        if (differs(change)) changes.set(page[at] as T, change);
      }
      done += page.length;
      comparing.progress?.(done);
    }
  });
  await Promise.all(lanes).finally(() => pages.splice(0));
  return [...wanted.values()].flatMap((each) => changes.get(each) ?? []);
}

async function compared<T extends Wanted>(
  reader: RecordReader,
  page: readonly T[],
  { isWhole, needsMetadata }: Comparing,
): Promise<(T & Change)[]> {
  const kvs = await reader.versions(page.map(({ key }) => key));
  const records = await reader.describe(
    page.map((each, at) => {
      const kv = kvs[at] ?? null;
      const isSame = kv !== null && each.after !== null && equalBytes(kv.value, each.after);
      return (isWhole && isSame) || needsMetadata?.(each) ? kv : null;
    }),
  );
  return page.map((each, at) => {
    const before = records[at] ?? kvs[at] ?? null;
    const losesDeadline = isWhole && before !== null && deadlineOf(before) !== undefined;
    return { ...each, before, lease: each.lease ?? (losesDeadline ? 0n : undefined) };
  });
}

/** The changes whose key was written since it was read, each with the current version. */
export async function outdated<T extends Change>(
  source: Source,
  changes: readonly T[],
): Promise<Map<T, messages.KeyValue | null>> {
  const keys = changes.map(({ key }) => key);
  const current = await new RecordReader(source, 0).versions(keys, { keysOnly: true });
  const all = changes.map((change, at) => [change, current[at] ?? null] as const);
  return new Map(all.filter(([{ before }, kv]) => before?.modRevision !== kv?.modRevision));
}

/** Leaves out the changes whose key has what is wanted, as after an earlier run. */
export async function stillWanted<T extends Change>(
  source: Source,
  changes: readonly T[],
): Promise<T[]> {
  const hasTtl = ({ expiry }: Change) => expiry !== undefined && 'ttlMs' in expiry;
  // A time to live gives another deadline at each run.
  const wanted = changes.map((change) => ({
    ...change,
    change,
    ...(hasTtl(change) && { expiry: undefined }),
  }));
  const comparing = { isWhole: false, needsMetadata: () => true };
  return (await changesTo(source, wanted, comparing)).map(({ change }) => change);
}

/** All keys of two states, which both come in the order of keys. It holds one key of each. */
export async function* sideBySide(
  olds: AsyncIterator<messages.KeyValue, void>,
  news: AsyncIterator<messages.KeyValue, void>,
): AsyncGenerator<KeyInBoth, void, void> {
  let [old, now] = await Promise.all([nextOf(olds), nextOf(news)]);
  while (old !== null || now !== null) {
    const order = old === null ? 1 : now === null ? -1 : compareBytes(old.key, now.key);
    yield { before: order <= 0 ? old : null, after: order >= 0 ? now : null };
    [old, now] = await Promise.all([
      order <= 0 ? nextOf(olds) : old,
      order >= 0 ? nextOf(news) : now,
    ]);
  }
}

async function nextOf<T>(all: AsyncIterator<T, void>): Promise<T | null> {
  const result = await all.next();
  return result.done ? null : result.value;
}
