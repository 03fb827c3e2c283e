import { limits } from '../../../../shared/config.ts';
import { compareBytes, mapKey } from '../../../../shared/lib/bytes.ts';
import type { Sliced } from '../../../../shared/lib/sliced.ts';
import type { KeyRange } from '../../store/table_store.ts';
import { intersection, isEmptyRange, isInRange, keyAfter } from '../key_range.ts';
import { detached, type KeyVersion, type Revision } from '../key_version.ts';
import type { Mvcc } from '../mvcc.ts';
import { decodeRecord } from '../version_codec.ts';
import type { Past } from './past_versions.ts';

/** A tombstone with its buffers and its entry in a map, without the two copies of its key. */
const TOMBSTONE_BYTES = 400;
/** A record, its version, and the view of its key. */
const OBJECTS_PER_RECORD = 3;

/**
 * Finds in history the first deletion of each key after a revision, which leads back to the key's
 * version at that revision. A full member has dropped those from the table dead, and elsewhere they
 * may be few among the older ones there. It keeps as many keys as fit in memory, so a scan of more
 * needs another search behind them.
 */
export class TombstoneSearch {
  readonly #mvcc: Mvcc;
  readonly #reverse: boolean;
  readonly #bytesMax: number;
  #found = new Map<string, KeyVersion>();
  #bytes = 0;
  /** The first record that was not read. */
  #next: Revision;
  /** The keys that the search covers. */
  range: KeyRange;
  /** The last of them, if memory has no room for the rest of the scan's range. */
  lastKey: Uint8Array | null = null;
  /** Whether it finds all deletions, and not only those that the table lacks. */
  readonly findsAll: boolean;

  constructor(mvcc: Mvcc, range: KeyRange, { revision, reverse = false }: Past, findsAll: boolean) {
    this.findsAll = findsAll;
    this.#mvcc = mvcc;
    this.#bytesMax = mvcc.options.memory.tombstoneSearchBytesMax;
    this.#reverse = reverse;
    this.#next = { revision: revision + 1, sub: 0 };
    this.range = range;
  }

  /**
   * Call it after each pause of the scan, in which the member may have dropped further tombstones.
   * @param rest the keys that the scan has not passed @returns their tombstones, in its order
   */
  *find(rest: KeyRange): Sliced<KeyVersion[]> {
    while (!this.read(rest)) yield;
    return this.#trim();
  }

  covers(rest: KeyRange): boolean {
    return !isEmptyRange(intersection(this.range, rest));
  }

  /** Reads history for a slice, or about so many bytes of it. @returns whether it is at its end */
  read(rest: KeyRange, bytesMax = Number.POSITIVE_INFINITY): boolean {
    this.range = intersection(this.range, rest);
    const { history, budget, unindexedRevision } = this.#mvcc;
    let bytes = 0;
    for (const record of history.from(this.#next.revision, this.#next.sub)) {
      if (record.revision > unindexedRevision && !this.findsAll) break;
      const version = decodeRecord(record);
      if (version.deleted && isInRange(version.key, this.range)) this.#add(version);
      this.#next = { revision: record.revision, sub: record.sub + 1 };
      budget.chargeObjects(OBJECTS_PER_RECORD);
      bytes += record.body.length;
      // The next slice reads the current row again, so each one passes at least a row.
      if ((budget.isSpent || bytes >= bytesMax) && bytes >= limits.historyRowBytes) return false;
    }
    return true;
  }

  #add(tombstone: KeyVersion): void {
    const name = mapKey(tombstone.key);
    if (this.#found.has(name)) return;
    this.#found.set(name, detached(tombstone));
    this.#bytes += memoryOf(name);
    if (this.#bytes > this.#bytesMax) this.#trim();
  }

  /** Keeps the first tombstones of the range, and ends the range where memory is full. */
  #trim(): KeyVersion[] {
    const sign = this.#reverse ? -1 : 1;
    const sorted = [...this.#found].sort(([, a], [, b]) => sign * compareBytes(a.key, b.key));
    this.#found = new Map();
    this.#bytes = 0;
    for (const [name, tombstone] of sorted) {
      if (!isInRange(tombstone.key, this.range)) continue;
      this.#found.set(name, tombstone);
      this.#bytes += memoryOf(name);
      if (this.#bytes >= this.#bytesMax / 2) this.#endAt(tombstone.key);
    }
    return [...this.#found.values()];
  }

  #endAt(key: Uint8Array): void {
    const { start, end } = this.range;
    this.range = this.#reverse ? { start: key, end } : { start, end: keyAfter(key) };
    this.lastKey = key;
  }
}

function memoryOf(name: string): number {
  return TOMBSTONE_BYTES + 2 * name.length;
}
