import { idempotencyLimits } from '../../../shared/config/idempotency.ts';
import { must } from '../../../shared/lib/assert.ts';
import { BinaryReader, BinaryWriter } from '../../../shared/lib/binary.ts';
import { prefixRange } from '../mvcc/key_range.ts';
import type { Row, TableStore } from '../store/table_store.ts';

/** The length of the digest of a user and an idempotency key. */
export const DIGEST_BYTES = 12;

/** When a write was applied; for several writes, the latest time and the highest revision. */
export interface Moment {
  /** By the clock of the member that proposed it. */
  readonly timeMs: number;
  readonly revision: number;
}

export const NEVER: Moment = { timeMs: 0, revision: 0 };

export function later(a: Moment, b: Moment): Moment {
  return { timeMs: Math.max(a.timeMs, b.timeMs), revision: Math.max(a.revision, b.revision) };
}

export interface LogItem extends Moment {
  /** A view of the log. */
  readonly body: Uint8Array;
}

/** The items of one row. */
interface Segment {
  writer: BinaryWriter;
  newest: Moment;
}

/** A log has at least this many rows when it is full, so that it drops little at once. */
const ROWS_MIN = 8;
const SLOTS_MIN = 64;

/**
 * Items by digest, in the order of their arrival, hundreds to a row. The log drops whole rows from
 * its start. All of it is in memory, with a hash table of 4 bytes a slot: a Map would take more
 * than twice the memory of the items.
 */
export class PackedLog {
  readonly #id: number;
  readonly #segments: Segment[] = [];
  /** The number of the first segment, which is also the key of its row. */
  #first = 0;
  #bytes = 0;
  /** The rows that the store has, and the first segment that has changed since. */
  #storedFirst = 0;
  #storedEnd = 0;
  #firstChanged = Number.POSITIVE_INFINITY;
  /**
   * Open addressing. A slot is 0, or 1 plus the place of an item, counted from the segment `#base`.
   * The slots of dropped items stay until the table is built again.
   */
  #slots = new Uint32Array(SLOTS_MIN);
  #usedSlots = 0;
  #base = 0;

  /** @param id the first byte of the keys of its rows @param store null for a log without rows */
  constructor(id: number, store: TableStore | null) {
    this.#id = id;
    const range = prefixRange(Uint8Array.of(id));
    for (const { key, value } of store?.scan('idempotency', range, 2 ** 31) ?? []) {
      if (this.#segments.length === 0) this.#first = numberOf(key);
      const segment = { writer: new BinaryWriter(value.length).raw(value), newest: NEVER };
      for (const offset of offsetsOf(segment)) {
        segment.newest = later(segment.newest, itemAt(segment, offset));
      }
      this.#segments.push(segment);
      this.#bytes += value.length;
    }
    this.#storedFirst = this.#first;
    this.#storedEnd = this.#end;
    this.#buildTable();
  }

  get bytes(): number {
    return this.#bytes;
  }

  get newest(): Moment {
    return this.#segments.reduce((moment, { newest }) => later(moment, newest), NEVER);
  }

  /** The highest revision of the rows whose items are all from that time or before; or 0. */
  revisionAt(timeMs: number): number {
    return this.#segments.findLast(({ newest }) => newest.timeMs <= timeMs)?.newest.revision ?? 0;
  }

  /** Whether the log could drop a row and keep all items from that time on. */
  hasRowBefore(timeMs: number): boolean {
    return this.#segments.length > 1 && (this.#segments[0] as Segment).newest.timeMs < timeMs;
  }

  /** The newest item with this digest. */
  get(digest: Uint8Array): LogItem | null {
    const place = (this.#slots[this.#slotOf(digest, 0)] as number) - 1;
    if (place < 0) return null;
    return itemAt(must(this.#segmentAt(place), 'a found item'), place % idempotencyLimits.rowBytes);
  }

  /** @param bytesMax of the whole log @returns the size of the item */
  add(digest: Uint8Array, item: LogItem, bytesMax: number): number {
    let segment = this.#segments.at(-1);
    const rowBytes = Math.min(idempotencyLimits.rowBytes, bytesMax / ROWS_MIN);
    if (segment === undefined || segment.writer.length >= rowBytes) {
      // The writer of a full row has room that it will not use.
      if (segment) segment.writer = new BinaryWriter(0).raw(segment.writer.written);
      segment = { writer: new BinaryWriter(256), newest: NEVER };
      this.#segments.push(segment);
    }
    const { writer } = segment;
    const offset = writer.length;
    writer.raw(digest).varint(item.timeMs).varint(item.revision).bytes(item.body);
    segment.newest = later(segment.newest, item);
    this.#bytes += writer.length - offset;
    this.#firstChanged = Math.min(this.#firstChanged, this.#end - 1);
    this.#index(this.#end - 1, writer.buffer, offset);
    if (2 * this.#usedSlots > this.#slots.length) this.#buildTable();
    return writer.length - offset;
  }

  /**
   * Drops the oldest rows, but never the last, while the log is too large or they have expired.
   * @param keptMs items from this time on stay, however large the log is
   * @returns the newest of the dropped items, or null
   */
  trim(bytesMax: number, expiredMs: number, keptMs = Number.POSITIVE_INFINITY): Moment | null {
    let dropped: Moment | null = null;
    while (this.hasRowBefore(this.#bytes > bytesMax ? keptMs : expiredMs)) {
      const { writer, newest } = this.#segments.shift() as Segment;
      this.#first++;
      this.#bytes -= writer.length;
      dropped = later(dropped ?? NEVER, newest);
    }
    return dropped;
  }

  /** The current rows, from that segment on. Later items do not change them. */
  rows(from = 0): Row[] {
    const rows: Row[] = [];
    for (let number = Math.max(from, this.#first); number < this.#end; number++) {
      const { writer } = this.#segments[number - this.#first] as Segment;
      rows.push({ key: this.#keyOf(number), value: writer.written });
    }
    return rows;
  }

  flush(store: TableStore): void {
    const length = Math.min(this.#first, this.#storedEnd) - this.#storedFirst;
    const gone = Array.from({ length }, (_, at) => this.#keyOf(this.#storedFirst + at));
    if (gone.length > 0) store.delete('idempotency', gone);
    const changed = this.rows(this.#firstChanged);
    if (changed.length > 0) store.put('idempotency', changed);
    this.#storedFirst = this.#first;
    this.#storedEnd = this.#end;
    this.#firstChanged = Number.POSITIVE_INFINITY;
  }

  get #end(): number {
    return this.#first + this.#segments.length;
  }

  #keyOf(number: number): Uint8Array {
    const key = new Uint8Array(9);
    key[0] = this.#id;
    new DataView(key.buffer).setBigUint64(1, BigInt(number));
    return key;
  }

  /** Undefined if the segment was dropped. */
  #segmentAt(place: number): Segment | undefined {
    const position = this.#base + Math.floor(place / idempotencyLimits.rowBytes) - this.#first;
    return position < 0 ? undefined : this.#segments[position];
  }

  /** The slot of the digest that begins at `start`, or the free one where it belongs. */
  #slotOf(bytes: Uint8Array, start: number): number {
    const mask = this.#slots.length - 1;
    let hash = 0;
    for (let i = 0; i < 4; i++) hash = (hash << 8) | (bytes[start + i] as number);
    for (let slot = hash & mask; ; slot = (slot + 1) & mask) {
      const place = (this.#slots[slot] as number) - 1;
      if (place < 0) return slot;
      const other = this.#segmentAt(place)?.writer.buffer;
      if (other && isSameDigest(bytes, start, other, place % idempotencyLimits.rowBytes))
        return slot;
    }
  }

  #index(number: number, bytes: Uint8Array, offset: number): void {
    const place = (number - this.#base) * idempotencyLimits.rowBytes + offset;
    this.#slots[this.#slotOf(bytes, offset)] = 1 + place;
    this.#usedSlots++;
  }

  /** Builds a table that is at most a third full. */
  #buildTable(): void {
    const offsets = this.#segments.map(offsetsOf);
    const count = offsets.reduce((sum, { length }) => sum + length, 0);
    this.#slots = new Uint32Array(Math.max(SLOTS_MIN, 2 ** Math.ceil(Math.log2(3 * count))));
    this.#usedSlots = 0;
    this.#base = this.#first;
    this.#segments.forEach(({ writer }, at) => {
      for (const offset of offsets[at] ?? []) this.#index(this.#first + at, writer.buffer, offset);
    });
  }
}

function numberOf(key: Uint8Array): number {
  return Number(new DataView(key.buffer, key.byteOffset).getBigUint64(1));
}

function isSameDigest(a: Uint8Array, atA: number, b: Uint8Array, atB: number): boolean {
  for (let i = 0; i < DIGEST_BYTES; i++) if (a[atA + i] !== b[atB + i]) return false;
  return true;
}

function itemAt({ writer }: Segment, offset: number): LogItem {
  const reader = new BinaryReader(writer.buffer, offset + DIGEST_BYTES);
  return { timeMs: reader.varint(), revision: reader.varint(), body: reader.bytes() };
}

function offsetsOf({ writer: { written } }: Segment): number[] {
  const offsets: number[] = [];
  for (let offset = 0; offset < written.length; ) {
    offsets.push(offset);
    const reader = new BinaryReader(written, offset + DIGEST_BYTES);
    reader.varint();
    reader.varint();
    reader.skip();
    offset = reader.offset;
  }
  return offsets;
}

/** The time of a command as a varint can hold it. Only a wrong clock shows another. */
export function timeOf({ timeMs }: { readonly timeMs: bigint }): number {
  return Math.min(Math.max(Number(timeMs), 0), Number.MAX_SAFE_INTEGER);
}
