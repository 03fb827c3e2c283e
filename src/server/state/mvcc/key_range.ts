import { compareBytes, EMPTY_BYTES } from '../../../shared/lib/bytes.ts';
import type { KeyRange } from '../store/table_store.ts';

export const ALL_KEYS: KeyRange = { start: EMPTY_BYTES, end: null };

/** The smallest key after this one. */
export function keyAfter(key: Uint8Array): Uint8Array {
  const next = new Uint8Array(key.length + 1);
  next.set(key);
  return next;
}

/** The range of a request: a single key without an end; an end of one zero byte means no end. */
export function keyRangeOf(key: Uint8Array, rangeEnd: Uint8Array): KeyRange {
  if (rangeEnd.length === 0) return { start: key, end: keyAfter(key) };
  if (isOpenEnd(rangeEnd)) return { start: key, end: null };
  return { start: key, end: rangeEnd };
}

export function isOpenEnd(rangeEnd: Uint8Array): boolean {
  return rangeEnd.length === 1 && rangeEnd[0] === 0;
}

export function isEmptyRange({ start, end }: KeyRange): boolean {
  return end !== null && compareBytes(start, end) >= 0;
}

/** All keys with the prefix. */
export function prefixRange(prefix: Uint8Array): KeyRange {
  for (let i = prefix.length - 1; i >= 0; i--) {
    const byte = prefix[i] as number;
    if (byte === 0xff) continue;
    const end = prefix.slice(0, i + 1);
    end[i] = byte + 1;
    return { start: prefix, end };
  }
  return { start: prefix, end: null };
}

export function hasPrefix(key: Uint8Array, prefix: Uint8Array): boolean {
  if (key.length < prefix.length) return false;
  for (let i = 0; i < prefix.length; i++) if (key[i] !== prefix[i]) return false;
  return true;
}

/** Whether the outer range has all keys of the inner one. */
export function isWithin(inner: KeyRange, outer: KeyRange): boolean {
  if (compareBytes(inner.start, outer.start) < 0) return false;
  return outer.end === null || (inner.end !== null && compareBytes(inner.end, outer.end) <= 0);
}

export function isInRange(key: Uint8Array, { start, end }: KeyRange): boolean {
  return compareBytes(key, start) >= 0 && (end === null || compareBytes(key, end) < 0);
}

/** The keys of the range that a scan in that direction meets after this one. */
export function rangeBehind(key: Uint8Array, { start, end }: KeyRange, reverse = false): KeyRange {
  return reverse ? { start, end: key } : { start: keyAfter(key), end };
}

/** The keys that are in both ranges, which may be none. */
export function intersection(a: KeyRange, b: KeyRange): KeyRange {
  const endsFirst = a.end !== null && (b.end === null || compareBytes(a.end, b.end) < 0);
  const start = compareBytes(a.start, b.start) > 0 ? a.start : b.start;
  return { start, end: endsFirst ? a.end : b.end };
}
