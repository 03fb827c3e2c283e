import { limits } from '../../../../shared/config.ts';
import { bytesOfMapKey, equalBytes } from '../../../../shared/lib/bytes.ts';
import type { Sliced } from '../../../../shared/lib/sliced.ts';
import type { KeyRange } from '../../store/table_store.ts';
import { keyAfter } from '../key_range.ts';
import type { KeyVersion } from '../key_version.ts';
import type { Mvcc } from '../mvcc.ts';
import type { Past } from './past_versions.ts';
import { TombstoneSearch } from './tombstone_search.ts';
import { mergeByKey } from './version_batches.ts';

/** A row of the table dead takes as long to read as so many bytes of history. */
const TOMBSTONE_BYTES = 1_024;

/** The beginning of a range. Its versions are valid until the next pause. */
export interface Part {
  readonly versions: Iterable<KeyVersion>;
  /** The key behind which the range continues; null if the part has all of it. */
  readonly lastKey: Uint8Array | null;
}

/**
 * Where a scan at a revision begins each key: at its live version, or at a deletion since. The
 * table dead also has all older deletions until they are compacted, which may be far more. So the
 * scan takes the recent ones from memory if it can. Otherwise two searches take turns: in that
 * table, and in the history since the revision.
 */
export class NewestVersions {
  readonly #mvcc: Mvcc;
  readonly #past: Past;
  #search: TombstoneSearch | null = null;
  /** A search for all deletions that has not reached the end of history. */
  #rival: TombstoneSearch | null = null;
  /** The older tombstones that the scan has passed since the last turn of the rival. */
  #passed = 0;

  constructor(mvcc: Mvcc, past: Past) {
    this.#mvcc = mvcc;
    this.#past = past;
  }

  /** @param wanted see `BufferedTable.scan` */
  *open(rest: KeyRange, wanted?: number): Sliced<Part> {
    if (!this.#search?.covers(rest)) {
      const isNeeded = this.#lacksTombstones(rest);
      this.#search = isNeeded ? new TombstoneSearch(this.#mvcc, rest, this.#past, false) : null;
    }
    const { reverse } = this.#past;
    const search = this.#search;
    const found = search && (yield* search.find(rest));
    const range = search?.range ?? rest;
    const live = this.#mvcc.kv.scan(range, reverse, wanted);
    const dead = search?.findsAll ? null : this.#tombstones(range, wanted);
    const indexed = dead ? mergeByKey(dead, live, reverse) : live;
    const versions = found ? mergeByKey(found.values(), indexed, reverse) : indexed;
    return { versions, lastKey: search?.lastKey ?? null };
  }

  /** Call it after each batch. @returns whether to open the rest again, in a cheaper way */
  hasPassed(batch: readonly KeyVersion[], rest: KeyRange): boolean {
    const { revision, withTombstones } = this.#past;
    if (withTombstones) return false;
    for (const { deleted, modRevision } of batch)
      if (deleted && modRevision <= revision) this.#passed++;
    const bytes = this.#passed * TOMBSTONE_BYTES;
    if (bytes < limits.historyRowBytes) return false;
    this.#passed = 0;
    if (!this.#rival?.covers(rest))
      this.#rival = new TombstoneSearch(this.#mvcc, rest, this.#past, true);
    if (!this.#rival.read(rest, bytes)) return false;
    this.#search = this.#rival;
    this.#rival = null;
    return true;
  }

  /** At least those that the table has of the deletions since the revision; null for none. */
  #tombstones(range: KeyRange, wanted?: number): Iterator<KeyVersion> | null {
    const { tombstones, counts, currentRevision } = this.#mvcc;
    const { revision, reverse, withTombstones } = this.#past;
    if (revision >= currentRevision && !withTombstones) return null;
    const names = withTombstones ? null : counts.deletedSince(revision, range);
    if (names === null) return tombstones.scan(range, reverse, wanted);
    return names.length === 0 ? null : this.#named(reverse ? names.reverse() : names);
  }

  *#named(names: readonly string[]): Generator<KeyVersion> {
    for (const name of names) {
      const tombstone = this.#mvcc.tombstones.get(bytesOfMapKey(name), name);
      if (tombstone !== null) yield tombstone;
    }
  }

  /** Whether the scan may need a tombstone that only history has. */
  #lacksTombstones(range: KeyRange): boolean {
    const mvcc = this.#mvcc;
    const { revision } = this.#past;
    if (revision >= mvcc.unindexedRevision) return false;
    const isOneKey = range.end !== null && equalBytes(range.end, keyAfter(range.start));
    const live = isOneKey ? mvcc.summary(range.start) : null;
    if (live !== null && live.createRevision <= revision) return false;
    return mvcc.counts.deletedSince(revision, range)?.length !== 0;
  }
}
