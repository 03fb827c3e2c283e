import { textOrNull } from '../../shared/lib/bytes.ts';
import { hexText, Text } from '../ui/text.tsx';
import type { Place } from './lease_book.ts';

/** More of a value would not fit. */
const SHOWN_CHARACTERS = 120;

/** Who has a place in a queue: what it proclaims, or else its lease. */
export function Holder({ place }: { readonly place: Place }) {
  const { value, lease } = place;
  if (value.length === 0) return <>lease {lease.toString(16)}</>;
  const text = textOrNull(value);
  return text === null ? (
    <span class="hex">{hexText(value.subarray(0, SHOWN_CHARACTERS / 2))}</span>
  ) : (
    <Text text={text.slice(0, SHOWN_CHARACTERS)} />
  );
}
