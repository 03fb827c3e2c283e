import { limits } from '../../../../shared/config.ts';
import { BinaryReader, BinaryWriter } from '../../../../shared/lib/binary.ts';
import { mapKey } from '../../../../shared/lib/bytes.ts';
import { Cache } from '../../../../shared/lib/lru_cache.ts';
import type { Budget } from '../../store/budget.ts';
import type { Row } from '../../store/table_store.ts';
import { compareRevisions, firstFrom, type HistoryRecord, type Revision } from '../key_version.ts';
import { type Foresight, numberOf } from './foresight.ts';

/** The memory of a record besides its bytes, in a row and in a selection. */
const RECORD_BYTES = 64;
/** A selection takes this share of the cache from the rows. */
const SELECTED_SHARE = 7 / 8;
/** Its estimates are rough, and a full selection misses records. */
const FILLED_SHARE = 7 / 8;
/** A selection begins once so many rows were read again, and this share of all that were read. */
const REPEATS_MIN = 4;
const REPEATED_SHARE = 1 / 8;

/**
 * The records of history that readers look up by their places. It keeps the latest rows. That fails
 * if a reader jumps between more rows than fit, as it does for keys that were written in no order:
 * each version would cost a row. The cache then asks the reader what it needs next, and selects
 * those records from each row that it reads. So one pass over the rows serves as many versions as
 * fit in memory.
 */
export class HistoryCache {
  readonly #budget: Budget;
  readonly #bytesMax: number;
  #rows: Cache<IndexedRow>;
  /** The row of the last lookup, which a small cache may be unable to hold. */
  #lastRow: IndexedRow | null = null;
  #selection: Selection | null = null;
  /** The rows that were read since the selection began, and their memory. */
  readonly #read = new Set<number>();
  #readBytes = 0;
  #repeats = 0;

  constructor(budget: Budget, bytesMax: number) {
    this.#budget = budget;
    this.#bytesMax = bytesMax;
    this.#rows = new Cache(limits.historyCacheRowsMax, bytesMax);
  }

  /** @returns null if history has no such record; undefined if the cache does not know */
  find(place: Revision): HistoryRecord | null | undefined {
    if (this.#lastRow?.spans(place)) return this.#lastRow.find(place);
    const selected = this.#selection?.find(place);
    if (selected) return selected;
    for (const [name, row] of this.#rows) {
      if (!row.spans(place)) continue;
      this.#lastRow = this.#rows.get(name) ?? row;
      return row.find(place);
    }
    return undefined;
  }

  /** Takes the row that was read for a lookup. @returns the record at the place, or null */
  add({ key, value }: Row, place: Revision, foresight?: Foresight): HistoryRecord | null {
    const row = new IndexedRow(value);
    this.#budget.chargeObjects(row.length / (this.#selection ? 1 : 4));
    this.#count(row);
    const isThrashing = this.#repeats >= Math.max(REPEATS_MIN, REPEATED_SHARE * this.#read.size);
    if (isThrashing && foresight) this.#select(row, foresight);
    this.#selection?.takeFrom(row);
    this.#rows.set(mapKey(key), row, row.bytes);
    this.#lastRow = row;
    return row.find(place);
  }

  /** The row of that key has grown. */
  forgetRow(key: Uint8Array): void {
    this.#rows.delete(mapKey(key));
  }

  clear(): void {
    this.#rows = new Cache(limits.historyCacheRowsMax, this.#bytesMax);
    this.#lastRow = null;
    this.#selection = null;
    this.#countAnew();
  }

  #count(row: IndexedRow): void {
    if (this.#read.size * RECORD_BYTES > this.#bytesMax / 8) this.#countAnew();
    const { size } = this.#read;
    if (this.#read.add(row.number).size === size) this.#repeats++;
    else this.#readBytes += row.bytes;
  }

  #countAnew(): void {
    this.#read.clear();
    this.#readBytes = 0;
    this.#repeats = 0;
  }

  #select(row: IndexedRow, foresight: Foresight): void {
    const bytesMax = SELECTED_SHARE * this.#bytesMax;
    const room = FILLED_SHARE * bytesMax;
    const last = this.#selection;
    const share = Math.min(room / this.#readBytes, last?.isFull ? last.share / 2 : 1);
    const recordsMax = (room * row.length) / row.bytes;
    this.#selection = new Selection(
      foresight({ sample: row.records, recordsMax, share }),
      share,
      bytesMax,
    );
    this.#rows = new Cache(limits.historyCacheRowsMax, this.#bytesMax - bytesMax);
    this.#countAnew();
    this.#count(row);
  }
}

/** Copies of the records that a reader has foreseen. */
class Selection {
  readonly share: number;
  readonly #isWanted: (record: HistoryRecord) => boolean;
  /** For each record, those that were taken from the same row. */
  readonly #parts = new Map<number, IndexedRow>();
  #room: number;

  constructor(isWanted: (record: HistoryRecord) => boolean, share: number, bytesMax: number) {
    this.#isWanted = isWanted;
    this.share = share;
    this.#room = bytesMax;
  }

  get isFull(): boolean {
    return this.#room < 0;
  }

  find(place: Revision): HistoryRecord | null {
    return this.#parts.get(numberOf(place))?.find(place) ?? null;
  }

  takeFrom(row: IndexedRow): void {
    if (this.isFull) return;
    const records = row.records.filter(
      (each) => this.#isWanted(each) && !this.#parts.has(numberOf(each)),
    );
    if (records.length === 0) return;
    const writer = new BinaryWriter(records.reduce((sum, { body }) => sum + body.length + 24, 0));
    for (const { revision, sub, body } of records) writer.varint(revision).varint(sub).bytes(body);
    const part = new IndexedRow(writer.finish().slice());
    this.#room -= part.bytes;
    if (!this.isFull) for (const record of records) this.#parts.set(numberOf(record), part);
  }
}

/** A row with the offsets of its records, so that a single record can be decoded. */
class IndexedRow {
  readonly #row: Uint8Array;
  readonly #offsets: number[] = [];
  readonly #first: Revision;
  readonly #last: Revision;

  constructor(row: Uint8Array) {
    this.#row = row;
    for (const reader = new BinaryReader(row); !reader.done; reader.skip()) {
      this.#offsets.push(reader.offset);
      reader.varint();
      reader.varint();
    }
    this.#first = this.#placeAt(0);
    this.#last = this.#placeAt(this.length - 1);
  }

  get length(): number {
    return this.#offsets.length;
  }

  get number(): number {
    return numberOf(this.#first);
  }

  get bytes(): number {
    return this.#row.length + RECORD_BYTES * (this.length + 4);
  }

  get records(): HistoryRecord[] {
    return this.#offsets.map((_, at) => this.#recordAt(at));
  }

  spans(place: Revision): boolean {
    return compareRevisions(this.#first, place) <= 0 && compareRevisions(this.#last, place) >= 0;
  }

  find(place: Revision): HistoryRecord | null {
    if (!this.spans(place)) return null;
    const record = this.#recordAt(firstFrom(place, this.length, (at) => this.#placeAt(at)));
    return compareRevisions(record, place) === 0 ? record : null;
  }

  #placeAt(at: number): Revision {
    const reader = new BinaryReader(this.#row, this.#offsets[at]);
    return { revision: reader.varint(), sub: reader.varint() };
  }

  #recordAt(at: number): HistoryRecord {
    const reader = new BinaryReader(this.#row, this.#offsets[at]);
    return { revision: reader.varint(), sub: reader.varint(), body: reader.bytes() };
  }
}
