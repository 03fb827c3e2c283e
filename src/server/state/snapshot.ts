import { limits } from '../../shared/config.ts';
import { assert } from '../../shared/lib/assert.ts';
import { BinaryReader, BinaryWriter } from '../../shared/lib/binary.ts';
import { crc32c } from '../../shared/lib/crc32c.ts';
import { schemaMismatch } from '../../shared/lib/schema.ts';
import { type RowConverter, StoredForm, type TableRows } from './mvcc/stored_form.ts';
import { STATE_SCHEMA_VERSION, UNINDEXED_VERSION } from './schema.ts';
import { type Row, TABLES, type TableName, type TableStore } from './store/table_store.ts';

/** The bytes are not a complete and valid snapshot. */
export class SnapshotError extends Error {
  override readonly name = 'SnapshotError';
}

/**
 * Kinds of records: the first, the last, and rows by table. New tables get new numbers at the end.
 */
const HEADER = 0;
const TRAILER = 1;
const FIRST_TABLE = 2;

/** The last entry in a snapshot. */
export interface SnapshotPlace {
  readonly index: number;
  readonly term: number;
}

/** Null: the reader has spent its budget, so the chunk ends, even if it is empty. */
export type SnapshotRow = readonly [TableName, Row] | null;

/** Writes a snapshot in chunks: a header, rows, and a trailer with their number and checksum. */
export class SnapshotWriter {
  readonly #place: SnapshotPlace;
  readonly #rows: Iterator<SnapshotRow>;
  readonly #version: number;
  #state: 'header' | 'rows' | 'done' = 'header';
  #rowCount = 0;
  #checksum = 0;

  constructor(place: SnapshotPlace, rows: Iterator<SnapshotRow>, version = STATE_SCHEMA_VERSION) {
    this.#version = version;
    this.#place = place;
    this.#rows = rows;
  }

  /** The next chunk, at most `limits.snapshotChunkBytes` and one row; null after the last. */
  next(): Uint8Array | null {
    if (this.#state === 'done') return null;
    const writer = new BinaryWriter(64 * 1024);
    if (this.#state === 'header') {
      const { index, term } = this.#place;
      writer.varint(HEADER).varint(this.#version).varint(index).varint(term);
      this.#state = 'rows';
    }
    while (writer.length < limits.snapshotChunkBytes) {
      const row = this.#rows.next();
      if (row.done) return this.#finish(writer);
      if (row.value === null) break;
      const [table, { key, value }] = row.value;
      writer
        .varint(FIRST_TABLE + TABLES.indexOf(table))
        .bytes(key)
        .bytes(value);
      this.#rowCount++;
    }
    const chunk = writer.finish();
    this.#checksum = crc32c(chunk, this.#checksum);
    return chunk;
  }

  #finish(writer: BinaryWriter): Uint8Array {
    this.#state = 'done';
    this.#checksum = crc32c(writer.finish(), this.#checksum);
    return writer.varint(TRAILER).varint(this.#rowCount).varint(this.#checksum).finish();
  }
}

/** Writes the chunks of a snapshot to the staging tables, in order. */
export class SnapshotReceiver {
  readonly #store: Pick<TableStore, 'stagePut'>;
  #place: SnapshotPlace | null = null;
  #rowCount = 0;
  #checksum = 0;
  #complete = false;
  readonly #converter: RowConverter;
  readonly #isReadable: (version: number) => boolean;

  /** @param isReadable which versions of rows are taken, to be migrated once they are installed */
  constructor(
    store: Pick<TableStore, 'stagePut'>,
    converter: RowConverter = new StoredForm(),
    isReadable: (version: number) => boolean = (version) => version === STATE_SCHEMA_VERSION,
  ) {
    this.#store = store;
    this.#converter = converter;
    this.#isReadable = isReadable;
  }

  /** Of the last entry in the snapshot; infinite before the first chunk. */
  get index(): number {
    return this.#place?.index ?? Number.POSITIVE_INFINITY;
  }

  /** @throws SnapshotError when the chunk does not continue the snapshot */
  write(chunk: Uint8Array): void {
    refuseIf(this.#complete, 'bytes after the end');
    const rows = new Map<TableName, Row[]>();
    let converted: TableRows[];
    try {
      this.#read(new BinaryReader(chunk), chunk, rows);
      converted = [...rows].flatMap(([table, list]) => this.#converter.convert(table, list));
      if (this.#complete) converted.push(...this.#converter.finish());
    } catch (error) {
      this.#complete = false;
      if (error instanceof SnapshotError) throw error;
      throw new SnapshotError(`malformed chunk: ${String(error)}`);
    }
    for (const [table, list] of converted) if (list.length > 0) this.#store.stagePut(table, list);
  }

  /** The last entry in the snapshot. @throws SnapshotError when the snapshot is incomplete */
  finish(): SnapshotPlace {
    if (!this.#complete || this.#place === null) throw new SnapshotError('snapshot is cut short');
    return this.#place;
  }

  #read(reader: BinaryReader, chunk: Uint8Array, rows: Map<TableName, Row[]>): void {
    while (!reader.done) {
      const start = reader.offset;
      const kind = reader.varint();
      if (kind === TRAILER) {
        this.#checksum = crc32c(chunk.subarray(0, start), this.#checksum);
        refuseIf(reader.varint() !== this.#rowCount, 'rows are missing');
        refuseIf(reader.varint() !== this.#checksum, 'checksum differs');
        refuseIf(!reader.done, 'bytes after the end');
        this.#complete = true;
        return;
      }
      refuseIf((kind === HEADER) !== (this.#place === null), 'out of order');
      if (kind === HEADER) {
        const version = reader.varint();
        const isReadable = version === UNINDEXED_VERSION || this.#isReadable(version);
        refuseIf(!isReadable, schemaMismatch(version, STATE_SCHEMA_VERSION) ?? '');
        this.#place = { index: reader.varint(), term: reader.varint() };
        continue;
      }
      const table = TABLES[kind - FIRST_TABLE];
      if (table === undefined) throw new SnapshotError(`no table ${kind}`);
      const list = rows.get(table) ?? [];
      rows.set(table, list);
      list.push({ key: reader.bytes().slice(), value: reader.bytes().slice() });
      this.#rowCount++;
    }
    this.#checksum = crc32c(chunk, this.#checksum);
  }
}

function refuseIf(when: boolean, message: string): void {
  if (when) throw new SnapshotError(message);
}

assert(limits.snapshotChunkBytes > 0, 'a chunk has room for something');
