import { limits } from '../../../shared/config.ts';
import { keyAfter } from './key_range.ts';
import { type KeyVersion, type Revision, sizeOf } from './key_version.ts';
import type { Mvcc } from './mvcc.ts';

/** SQLite's page. A row wastes less than one, and less than four times its own size. */
const PAGE_BYTES = 4_096;
const WASTE_FACTOR_MAX = 4;
/** The time and the user of a revision. */
const REVISION_INFO_BYTES = 32;

/** A bounded part of a measurement. */
export interface SizeSlice<Cursor> {
  readonly bytes: number;
  readonly next: Cursor;
  readonly isLast: boolean;
}

/** Estimates the shares of live keys and old versions: the platform tells only their sum. */
export class Sizes {
  readonly #mvcc: Mvcc;

  constructor(mvcc: Mvcc) {
    this.#mvcc = mvcc;
  }

  /** About what the keys from this one on would take without their history. */
  live(start: Uint8Array): SizeSlice<Uint8Array> {
    let [bytes, keys] = [0, 0];
    for (const version of this.#mvcc.heads({ start, end: null }, false, limits.scanPageRowsMax)) {
      // A small version is both in its key's row and in history.
      bytes += sizeOf(version) + (version.isApart ? 0 : version.payloadBytes);
      if (++keys >= limits.scanPageRowsMax || bytes >= limits.scanPageBytes) {
        return { bytes, next: keyAfter(version.key), isLast: false };
      }
    }
    return { bytes, next: start, isLast: true };
  }

  /** The deletions at the compact revision, which stay until a later one is compacted. */
  lastDeletions(): number {
    return this.#mvcc.history.deletionBytes(this.#mvcc.compactRevision);
  }

  /** The most that a compaction frees by passing the changes from this one on. */
  reclaimable(from: Revision): SizeSlice<Revision> {
    const { history } = this.#mvcc;
    let [bytes, readBytes, changes, next] = [0, 0, 0, from];
    for (const record of history.from(from.revision, from.sub)) {
      const version = history.versionOf(record, 'head');
      const replaced = history.before(version, 'head', 'later');
      if (replaced) bytes += storedBytesMax(replaced);
      if (version.deleted) bytes += 2 * storedBytesMax(version);
      if (record.sub === 0) bytes += REVISION_INFO_BYTES;
      readBytes += version.payloadBytes + (replaced?.payloadBytes ?? 0);
      next = { revision: record.revision, sub: record.sub + 1 };
      if (++changes >= limits.scanPageRowsMax || readBytes >= limits.scanPageBytes) {
        return { bytes, next, isLast: false };
      }
    }
    return { bytes, next, isLast: true };
  }
}

function storedBytesMax(version: KeyVersion): number {
  const bytes = sizeOf(version);
  // The table value fills at least half of each page.
  return bytes + Math.min(version.isApart ? bytes : WASTE_FACTOR_MAX * bytes, PAGE_BYTES);
}
