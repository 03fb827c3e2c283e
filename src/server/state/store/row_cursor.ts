import { limits } from '../../../shared/config.ts';
import { must } from '../../../shared/lib/assert.ts';
import { compareBytes } from '../../../shared/lib/bytes.ts';
import { intersection, isEmptyRange, rangeBehind } from '../mvcc/key_range.ts';
import {
  bytesOf,
  type KeyRange,
  type Row,
  type TableName,
  type TableStore,
} from './table_store.ts';

/** Most readers that name no number want few rows. */
export const FIRST_PAGE_ROWS = 16;

/** The first rows of a range. */
export interface Page {
  readonly rows: readonly Row[];
  /** The key of the last row, if more rows may follow. */
  readonly cutAt: Uint8Array | null;
  /** How many rows to ask for next. Pages grow while rows are small. */
  readonly nextRows: number;
}

/** Reads up to so many rows, within the limits of a page on rows and bytes. */
export function readPage(
  store: Pick<TableStore, 'scan'>,
  table: TableName,
  range: KeyRange,
  rowsMax: number,
  reverse = false,
): Page {
  const limit = Math.max(1, Math.min(rowsMax, limits.scanPageRowsMax));
  const rows = store.scan(table, range, limit, reverse, limits.scanPageBytes);
  const bytes = bytesOf(rows);
  const isCut = rows.length === limit || bytes >= limits.scanPageBytes;
  // Half a page, because a row that takes more than its share of the page costs a statement.
  const fitting = Math.floor((limits.scanPageBytes * rows.length) / Math.max(2 * bytes, 1));
  const cutAt = (isCut && rows.at(-1)?.key) || null;
  return { rows, cutAt, nextRows: Math.min(4 * limit, fitting) };
}

/** The rows of a range one by one. It reads a page when the caller needs its first row. */
export class RowCursor {
  readonly #store: Pick<TableStore, 'scan'>;
  readonly #table: TableName;
  readonly #reverse: boolean;
  /** The keys behind the page; null if there are none. */
  #rest: KeyRange | null;
  #rows: readonly Row[] = [];
  #at = 0;
  #nextRows = FIRST_PAGE_ROWS;
  /** The rows that the caller still wants; below zero once it has taken more than it said. */
  #left: number;

  /** @param wanted the approximate number of rows that the caller will take */
  constructor(
    store: Pick<TableStore, 'scan'>,
    table: TableName,
    range: KeyRange,
    reverse: boolean,
    wanted: number,
  ) {
    this.#store = store;
    this.#table = table;
    this.#rest = range;
    this.#reverse = reverse;
    this.#left = wanted;
  }

  /** The next row; undefined at the end. */
  peek(): Row | undefined {
    if (this.#at === this.#rows.length && this.#rest !== null) this.#read(this.#rest);
    return this.#rows[this.#at];
  }

  take(): Row {
    const row = must(this.peek(), 'a row is left');
    this.#at++;
    return row;
  }

  /** Passes the rows before the end of these keys, and reads none of them. */
  skip({ start, end }: { readonly start: Uint8Array; readonly end: Uint8Array }): void {
    const isPassed = ({ key }: Row) =>
      this.#reverse ? compareBytes(key, start) >= 0 : compareBytes(key, end) < 0;
    while (this.#at < this.#rows.length && isPassed(this.#rows[this.#at] as Row)) this.#at++;
    if (this.#rest === null) return;
    const behind = this.#reverse ? { ...this.#rest, end: start } : { start: end, end: null };
    this.#rest = intersection(this.#rest, behind);
  }

  #read(range: KeyRange): void {
    this.#rest = null;
    if (isEmptyRange(range)) return;
    const wanted = this.#left > 0 ? this.#left : 4 - this.#left;
    const rowsMax = Math.min(this.#nextRows, wanted);
    const { rows, cutAt, nextRows } = readPage(
      this.#store,
      this.#table,
      range,
      rowsMax,
      this.#reverse,
    );
    this.#rows = rows;
    this.#at = 0;
    this.#nextRows = nextRows;
    this.#left -= rows.length;
    this.#rest = cutAt && rangeBehind(cutAt, range, this.#reverse);
  }
}
