import type { Etcd } from '../client/index.ts';
import { importLimits } from '../shared/config/import.ts';
import { type Losses, noLosses, withKnownEnds } from '../shared/records/ended_leases.ts';
import { type Change, copyOf, differs } from '../shared/records/record.ts';
import { type KeyInBoth, RecordReader, type Source } from '../shared/records/record_reader.ts';
import { type Progress, sideBySide } from './changes.ts';
import { currentRevision, type Keys, keysAt, PAGE_KEYS } from './keys.ts';
import { sourceOf } from './records.ts';
import type { OnConflict, Parts } from './writer.ts';

/**
 * A way to give keys what they had. The caller keeps all changes before it writes one, because a
 * cluster compacts its history when writes need the room.
 */
export interface Reversion {
  changes(): AsyncIterable<readonly Change[]>;
  /** Passes the kept changes on to the writer, less the conflicts that it could not notice. */
  checked(parts: Parts<Change>): Parts<Change>;
}

export interface ReversionOptions {
  readonly losses: Losses;
  readonly onConflict: OnConflict;
  /** Gets the number of versions that were read. */
  readonly progress: Progress;
  /** For keys that would be left out because their end is unknown. 0: they never end. */
  readonly ttlMs?: number | undefined;
}

/** Gives all keys of a range what they had at a revision. */
export function restoreOf(
  etcd: Etcd,
  keys: Keys,
  revision: number,
  options: ReversionOptions,
): Reversion {
  async function* changes(): AsyncGenerator<Change[], void> {
    const source = sourceOf(etcd);
    const now = await currentRevision(etcd, keys);
    const at = (of: number) => keysAt(etcd, { ...keys, withDeadlines: true }, of);
    const page: KeyInBoth[] = [];
    let [read, bytes] = [0, 0];
    for await (const pair of sideBySide(at(revision), at(now))) {
      if (++read % PAGE_KEYS === 0) options.progress(read);
      if (pair.before?.modRevision === pair.after?.modRevision) continue;
      bytes += bytesOf(pair);
      if (page.push(pair) < PAGE_KEYS && bytes < importLimits.pageBytes) continue;
      yield await revert(source, page.splice(0), [revision, now], options);
      bytes = 0;
    }
    yield await revert(source, page, [revision, now], options);
  }
  return { changes, checked: (parts) => parts };
}

export function bytesOf({ before, after }: KeyInBoth): number {
  return [before, after].reduce((sum, kv) => sum + (kv ? kv.key.length + kv.value.length : 0), 0);
}

/** What takes back the changes of keys between two revisions. */
export async function revert(
  source: Source,
  changed: readonly KeyInBoth[],
  [earlier, later]: readonly [number, number],
  { losses, ttlMs }: ReversionOptions,
): Promise<Change[]> {
  const pairs = await new RecordReader(source, earlier).compare(
    new RecordReader(source, later),
    changed,
  );
  const unknown = noLosses();
  const known = await withKnownEnds(
    source,
    pairs.map(({ before }) => before),
    unknown,
    true,
  );
  losses.guessed += unknown.guessed;
  if (ttlMs === undefined) losses.ended += unknown.ended;
  const nowMs = Date.now();
  const changes = pairs.flatMap(({ before: past, after: before }, at): Change | [] => {
    if (past === null) return before ? { key: before.key, before, after: null } : [];
    const { key, value: after, metadata } = past;
    if (known[at]) return { ...copyOf(key, known[at], nowMs), before };
    if (ttlMs === undefined) return [];
    return { key, before, after, metadata, ...(ttlMs > 0 ? { expiry: { ttlMs } } : { lease: 0n }) };
  });
  return changes.filter(differs);
}
