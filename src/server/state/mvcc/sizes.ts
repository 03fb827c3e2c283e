import { limits } from '../../../shared/config.ts';
import { hasPrevious } from './event.ts';
import { keyAfter } from './key_range.ts';
import { type KeyVersion, type Revision, sizeOf } from './key_version.ts';
import type { Mvcc } from './mvcc.ts';

/** SQLite's page. A row wastes less than one, and less than four times its own size. */
const PAGE_BYTES = 4_096;
const WASTE_FACTOR_MAX = 4;
/** The time and the user of a revision. */
const REVISION_INFO_BYTES = 32;

/** A record, and two versions with the views of their keys and values. */
const OBJECTS_PER_CHANGE = 8;

/** A bounded part of a measurement. */
export interface SizeSlice<Cursor> {
  readonly bytes: number;
  readonly next: Cursor;
  readonly isLast: boolean;
}

/** Estimates the shares of live keys and old versions: the platform tells only their sum. */
export class Sizes {
  readonly #mvcc: Mvcc;
  #stuck = { revision: 0, bytes: 0 };

  constructor(mvcc: Mvcc) {
    this.#mvcc = mvcc;
  }

  /**
   * The bytes of a key with its value; 0 if it is missing.
   * @param willRead the caller needs the value next, so even a large one goes into the cache
   */
  ofKey(key: Uint8Array, willRead: boolean): number {
    return (willRead ? this.#mvcc.newest(key) : this.#mvcc.head(key))?.payloadBytes ?? 0;
  }

  /** About what the keys from this one on would take without their history. */
  live(start: Uint8Array): SizeSlice<Uint8Array> {
    const { budget } = this.#mvcc;
    let bytes = 0;
    budget.renew();
    for (const version of this.#mvcc.heads({ start, end: null }, false, limits.scanPageRowsMax)) {
      // A small version is both in its key's row and in history.
      bytes += sizeOf(version) + (version.isApart ? 0 : version.payloadBytes);
      // The next slice reads the rest of this page again.
      if (budget.isSpent) return { bytes, next: keyAfter(version.key), isLast: false };
    }
    return { bytes, next: start, isLast: true };
  }

  /** Whether no compaction can remove anything. */
  get isCompacted(): boolean {
    return this.#mvcc.compactedRevision === this.#mvcc.revision;
  }

  /** Deletions at the latest revision stay until the next write, and must not keep that out. */
  readonly stuckBytes = (): number => {
    if (!this.isCompacted) return 0;
    const { revision, history } = this.#mvcc;
    if (this.#stuck.revision !== revision) {
      this.#stuck = { revision, bytes: history.deletionBytes(revision) };
    }
    return this.#stuck.bytes;
  };

  /** The most that a compaction frees by passing the changes from this one on, for a slice. */
  reclaimable(from: Revision): SizeSlice<Revision> {
    const { history, budget, compactRevision } = this.#mvcc;
    let [bytes, next] = [0, from];
    budget.renew();
    for (const record of history.from(from.revision, from.sub)) {
      const version = history.versionOf(record, 'head');
      // What a change at the compact revision has replaced is gone, and each search reads a row.
      const isKept = hasPrevious(version) && record.revision > compactRevision;
      const replaced = isKept && history.before(version, 'head', 'later');
      if (replaced) bytes += storedBytesMax(replaced);
      if (version.deleted) bytes += 2 * storedBytesMax(version);
      if (record.sub === 0) bytes += REVISION_INFO_BYTES;
      next = { revision: record.revision, sub: record.sub + 1 };
      budget.chargeObjects(OBJECTS_PER_CHANGE);
      if (budget.isSpent) return { bytes, next, isLast: false };
    }
    return { bytes, next, isLast: true };
  }
}

function storedBytesMax(version: KeyVersion): number {
  const bytes = sizeOf(version);
  // The table value fills at least half of each page.
  return bytes + Math.min(version.isApart ? bytes : WASTE_FACTOR_MAX * bytes, PAGE_BYTES);
}
