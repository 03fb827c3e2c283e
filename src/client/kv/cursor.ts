import { concatBytes, equalBytes } from '../../shared/lib/bytes.ts';
import { keyOfCursor, wrongCursor } from '../../shared/lib/cursor.ts';
import { contains, type EncodedRange, type KeySpace } from '../key_space.ts';

/** The keys after the cursor. No cursor leads out of the range. @throws TypeError */
export function restAfter(
  cursor: string,
  isReverse: boolean,
  range: EncodedRange,
  space: KeySpace,
): EncodedRange {
  const last = space.full(keyOfCursor(cursor, isReverse));
  if (!contains(range, last) || (isReverse && equalBytes(last, range.key))) throw wrongCursor();
  return isReverse
    ? { key: range.key, rangeEnd: last }
    : { ...range, key: concatBytes([last, Uint8Array.of(0)]) };
}
