/** SQLite's page, and what its header leaves of a leaf and of an overflow page. */
export const PAGE_BYTES = 4_096;
const LEAF_BYTES = PAGE_BYTES - 8;
const OVERFLOW_BYTES = PAGE_BYTES - 4;
/** A leaf holds a record up to this size completely, and at least that much of a larger one. */
const LOCAL_BYTES_MAX = PAGE_BYTES - 35;
const LOCAL_BYTES_MIN = 489;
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

/** The pages for the part of a record that its leaf does not keep. */
export function overflowBytes(record: number): number {
  return Math.ceil((record - localBytes(record)) / OVERFLOW_BYTES) * PAGE_BYTES;
}

/** The leaf keeps the part of a large record that would not fill an overflow page, if it fits. */
export function localBytes(record: number): number {
  if (record <= LOCAL_BYTES_MAX) return record;
  const rest = LOCAL_BYTES_MIN + ((record - LOCAL_BYTES_MIN) % OVERFLOW_BYTES);
  return rest <= LOCAL_BYTES_MAX ? rest : LOCAL_BYTES_MIN;
}

function varintBytes(value: number): number {
  let bytes = 1;
  for (let rest = value; rest >= 128; rest /= 128) bytes++;
  return bytes;
}
