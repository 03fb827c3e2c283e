import { limits } from '../../shared/config.ts';
import { assert } from '../../shared/lib/assert.ts';
import { compareBytes, concatBytes, EMPTY_BYTES } from '../../shared/lib/bytes.ts';
import { ALL_KEYS, keyAfter, prefixRange } from './mvcc/key_range.ts';
import type { BufferedTable } from './store/buffered_table.ts';
import type { KeyRange, Row, TableName, TableStore } from './store/table_store.ts';

/** The first page is small, because its rows may be large. */
const FIRST_PAGE_ROWS = 16;

/** The first byte of a saved row: whether the original row existed. */
const ABSENT = Uint8Array.of(0);
const PRESENT = 1;

interface Open {
  readonly number: number;
  /** All rows up to this key have been read. */
  readUpTo: Uint8Array | null;
}

/** All rows of the table as of the time when the snapshot was opened. */
export interface SnapshotOverlay {
  rows(): Generator<readonly [TableName, Row]>;
  close(): void;
}

/**
 * Snapshots of a table that may be larger than memory and keeps no old versions. A snapshot is read
 * page by page while flushes continue. Before a flush changes a row that is still to be read, the
 * row is saved in a second table, which overlays the current rows.
 */
export class SnapshotOverlays {
  readonly #store: TableStore;
  readonly #table: TableName;
  readonly #kept: TableName;
  readonly #open = new Set<Open>();
  #number = 0;

  constructor(store: TableStore, table: 'v2' | 'deadline') {
    this.#store = store;
    this.#table = table;
    this.#kept = `${table}_kept`;
  }

  /** Opens a snapshot of the current rows. Everything must be flushed. */
  open(): SnapshotOverlay {
    // An earlier instance may have left rows that no snapshot needs.
    this.#forgetKept();
    const snapshot: Open = { number: ++this.#number, readUpTo: null };
    this.#open.add(snapshot);
    return {
      rows: () => this.#rows(snapshot),
      close: () => {
        this.#open.delete(snapshot);
        this.#forgetKept();
      },
    };
  }

  /** Saves the rows that the next flush of the table will change. */
  keep(table: BufferedTable<Uint8Array>): void {
    if (this.#open.size === 0) return;
    for (const key of table.dirtyKeys()) {
      for (const snapshot of this.#open) this.#keepRow(snapshot, key);
    }
  }

  #forgetKept(): void {
    if (this.#open.size > 0 || this.#store.scan(this.#kept, ALL_KEYS, 1).length === 0) return;
    this.#store.clear(this.#kept);
  }

  #keepRow({ number, readUpTo }: Open, key: Uint8Array): void {
    if (readUpTo !== null && compareBytes(key, readUpTo) <= 0) return;
    const name = keptKey(number, key);
    if (this.#store.get(this.#kept, name) !== null) return;
    const row = this.#store.get(this.#table, key);
    const value = row === null ? ABSENT : concatBytes([Uint8Array.of(PRESENT), row]);
    this.#store.put(this.#kept, [{ key: name, value }]);
  }

  *#rows(snapshot: Open): Generator<readonly [TableName, Row]> {
    const prefix = keptKey(snapshot.number, EMPTY_BYTES);
    let pageRows = Math.min(FIRST_PAGE_ROWS, limits.scanPageRowsMax);
    for (;;) {
      const { readUpTo } = snapshot;
      const start = readUpTo === null ? EMPTY_BYTES : keyAfter(readUpTo);
      const now = this.#store.scan(this.#table, { start, end: null }, pageRows);
      const range: KeyRange = { start: concatBytes([prefix, start]), end: prefixRange(prefix).end };
      const kept = this.#store.scan(this.#kept, range, pageRows).map(({ key, value }) => {
        return { key: key.slice(prefix.length), value };
      });
      const ends = [now, kept].flatMap((page) => (page.length < pageRows ? [] : page.slice(-1)));
      const last = ends.map(({ key }) => key).sort(compareBytes)[0] ?? null;
      const rows = merged(now, kept).filter(
        ({ key }) => last === null || compareBytes(key, last) <= 0,
      );
      if (last !== null) snapshot.readUpTo = last;
      else assert(this.#open.delete(snapshot), 'a snapshot is read after it was closed');
      for (const row of rows) yield [this.#table, row];
      if (last === null) return;
      pageRows = nextPageRows([...now, ...kept], pageRows);
    }
  }
}

/** Merges the rows: a saved row replaces the current one. */
function merged(now: readonly Row[], kept: readonly Row[]): Row[] {
  const rows: Row[] = [];
  let at = 0;
  for (const row of now) {
    for (; at < kept.length; at++) {
      const old = kept[at];
      if (old === undefined || compareBytes(old.key, row.key) >= 0) break;
      addOld(rows, old);
    }
    const old = kept[at];
    if (old !== undefined && compareBytes(old.key, row.key) === 0) {
      addOld(rows, old);
      at++;
    } else rows.push(row);
  }
  for (const old of kept.slice(at)) addOld(rows, old);
  return rows;
}

function addOld(rows: Row[], { key, value }: Row): void {
  if (value[0] === PRESENT) rows.push({ key, value: value.slice(1) });
}

/** The number of rows that fit in the bytes of a page, judging by the previous page. */
function nextPageRows(page: readonly Row[], pageRows: number): number {
  let bytes = 0;
  for (const { key, value } of page) bytes += key.length + value.length;
  const fitting = Math.floor((limits.scanPageBytes * page.length) / Math.max(bytes, 1));
  return Math.max(1, Math.min(4 * pageRows, fitting, limits.scanPageRowsMax));
}

function keptKey(number: number, key: Uint8Array): Uint8Array {
  const head = new Uint8Array(4);
  new DataView(head.buffer).setUint32(0, number);
  return concatBytes([head, key]);
}
