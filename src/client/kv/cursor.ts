import { decodeCanonical, encodeBase64 } from '../../shared/api/base64.ts';
import { concatBytes, equalBytes } from '../../shared/lib/bytes.ts';
import { contains, type EncodedRange, type KeySpace } from '../key_space.ts';

/**
 * The direction and the last key of a page, safe in a URL. It has no revision: apps hand cursors to
 * their users, who could then read deleted keys, and a compaction would end the list.
 */
export function cursorAfter(key: Uint8Array, isReverse: boolean): string {
  const text = encodeBase64(concatBytes([Uint8Array.of(Number(isReverse)), key]));
  return text.replaceAll('+', '-').replaceAll('/', '_').replaceAll('=', '');
}

/** The keys after the cursor. No cursor leads out of the range. @throws TypeError */
export function restAfter(
  cursor: string,
  isReverse: boolean,
  range: EncodedRange,
  space: KeySpace,
): EncodedRange {
  const text = cursor.replaceAll('-', '+').replaceAll('_', '/');
  const bytes = decodeCanonical(text.padEnd(4 * Math.ceil(text.length / 4), '='));
  const last = bytes?.[0] === Number(isReverse) ? space.full(bytes.subarray(1)) : null;
  if (last === null || !contains(range, last) || (isReverse && equalBytes(last, range.key))) {
    throw new TypeError('the cursor is not for these keys and this order');
  }
  return isReverse
    ? { key: range.key, rangeEnd: last }
    : { ...range, key: concatBytes([last, Uint8Array.of(0)]) };
}
