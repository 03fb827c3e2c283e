import type { messages } from '../client/index.ts';
import { compareBytes, equalBytes, mapKey } from '../shared/lib/bytes.ts';
import { type Change, deadlineOf, differs, type Wanted } from '../shared/records/record.ts';
import { type KeyInBoth, RecordReader, type Source } from '../shared/records/record_reader.ts';
import { PAGE_KEYS } from './keys.ts';

/** Differences between two states of keys. */

/** What turns the first state into the second one, in the order of the keys. */
export async function differences(
  before: AsyncIterable<messages.KeyValue>,
  after: AsyncIterable<messages.KeyValue>,
): Promise<Change[]> {
  const old = new Map<string, messages.KeyValue>();
  for await (const kv of before) old.set(mapKey(kv.key), kv);
  const found: [name: string, change: Change][] = [];
  for await (const { key, value } of after) {
    const name = mapKey(key);
    const known = old.get(name) ?? null;
    old.delete(name);
    if (known !== null && equalBytes(known.value, value)) continue;
    found.push([name, { key, before: known, after: value }]);
  }
  for (const [name, kv] of old) found.push([name, { key: kv.key, before: kv, after: null }]);
  return found.sort(([a], [b]) => (a < b ? -1 : 1)).map(([, change]) => change);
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

/** What gives keys what is wanted. Keys that have it already are left out. */
export async function changesTo<T extends Wanted>(
  source: Source,
  all: readonly T[],
  { isWhole, needsMetadata, progress }: Comparing,
): Promise<(T & Change)[]> {
  const changes: (T & Change)[] = [];
  // A transaction may write a key only once.
  const wanted = [...new Map(all.map((each) => [mapKey(each.key), each])).values()];
  const reader = new RecordReader(source, 0);
  for (let done = 0; done < wanted.length; ) {
    const part = wanted.slice(done, done + PAGE_KEYS);
    const kvs = await reader.versions(part.map(({ key }) => key));
    const records = await reader.describe(
      part.map((each, at) => {
        const kv = kvs[at] ?? null;
        const isSame = kv !== null && each.after !== null && equalBytes(kv.value, each.after);
        return (isWhole && isSame) || needsMetadata?.(each) ? kv : null;
      }),
    );
    for (const [at, each] of part.entries()) {
      const before = records[at] ?? kvs[at] ?? null;
      const losesDeadline = isWhole && before !== null && deadlineOf(before) !== undefined;
      const change = { ...each, before, lease: each.lease ?? (losesDeadline ? 0n : undefined) };
      if (differs(change)) changes.push(change);
    }
    done += part.length;
    progress?.(done);
  }
  return changes;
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
