/** SQLite's page, and what its header leaves of an overflow page. */
export const PAGE_BYTES = 4_096;
const OVERFLOW_BYTES = PAGE_BYTES - 4;
/** A leaf holds a record up to this size completely, and at least that much of a larger one. */
const LOCAL_BYTES_MAX = PAGE_BYTES - 35;
const LOCAL_BYTES_MIN = 489;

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
