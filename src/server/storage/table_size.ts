import { localBytes, overflowBytes, PAGE_BYTES } from '../../shared/lib/sqlite_pages.ts';

/** What its header leaves of a leaf. */
const LEAF_BYTES = PAGE_BYTES - 8;
/** The pointer to a leaf in the page above it. */
const POINTER_BYTES = 10;

/** The size of a table with an integer key and a blob, whose rows are added in key order. */
export interface TableSize {
  rows: number;
  bytes: number;
  /** The room in the last leaf. */
  freeBytes: number;
}

/** A table without rows has one page. */
export function emptyTableSize(): TableSize {
  return { rows: 0, bytes: PAGE_BYTES, freeBytes: LEAF_BYTES };
}

/**
 * Counts a row as SQLite stores it (sqlite.org/fileformat.html, "B-tree Pages"). The platform tells
 * only the size of the whole database, and asking it for each row would slow down every write.
 */
export function addRow(size: TableSize, key: number, blobBytes: number): void {
  const record = 2 + varintBytes(2 * blobBytes + 12) + blobBytes;
  const local = localBytes(record);
  const cell = 2 + varintBytes(record) + varintBytes(key) + local + (local < record ? 4 : 0);
  if (cell > size.freeBytes) {
    size.bytes += PAGE_BYTES + POINTER_BYTES;
    size.freeBytes = LEAF_BYTES;
  }
  size.freeBytes -= cell;
  size.bytes += overflowBytes(record);
  size.rows++;
}

function varintBytes(value: number): number {
  let bytes = 1;
  for (let rest = value; rest >= 128; rest /= 128) bytes++;
  return bytes;
}
