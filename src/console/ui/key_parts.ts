/** Explains the keys of the adapters and of `edgetcd/records`, going by their names. */
import { INDEX_KEY_BYTES_MAX } from '../../shared/config/records.ts';
import { concatBytes, textOrNull, utf8 } from '../../shared/lib/bytes.ts';
import { NOT_TEXT, ownerOf } from '../../shared/records/second_key.ts';

/** A piece of a key, and what to say in front of it. */
export interface KeyPart {
  readonly note?: string;
  readonly bytes: Uint8Array;
}

/** A number in an index: see docs/reference/records.md. */
const NUMBER = /(?<=\/by-[\w.-]+\/(?:.*\/)?)#[\da-f]{16}(?=\/|$)/gs;

/** @param from the bytes before it are a folder that the page shows elsewhere */
export function partsOf(key: Uint8Array, from = 0): KeyPart[] {
  const text = textOrNull(key);
  if (text === null) return [besideAKey(key.subarray(from))];
  const parts: KeyPart[] = [];
  let [start, noted] = [from, {}];
  for (const { 0: digits, index } of text.slice(0, INDEX_KEY_BYTES_MAX).matchAll(NUMBER)) {
    const at = utf8(text.slice(0, index)).length;
    if (at < from) continue;
    parts.push({ ...noted, bytes: key.subarray(start, at) });
    [start, noted] = [at, { note: String(numberOf(digits)) }];
  }
  return [...parts, { ...noted, bytes: key.subarray(start) }];
}

function numberOf(part: string): number | undefined {
  const bits = BigInt(`0x${part.slice(1)}`);
  const double = bits ^ (bits < 2n ** 63n ? 2n ** 64n - 1n : 2n ** 63n);
  return new Float64Array(BigUint64Array.of(double).buffer)[0];
}

/** Metadata has the byte 0xff before the name of its key, and the mark of a move has it twice. */
function besideAKey(key: Uint8Array): KeyPart {
  const at = key.indexOf(NOT_TEXT[0] as number);
  const isMark = at >= 0 && key[at + 1] === key[at];
  const owner = ownerOf(isMark ? concatBytes([key.subarray(0, at), key.subarray(at + 1)]) : key);
  return owner ? { note: isMark ? 'mark of' : 'metadata of', bytes: owner } : { bytes: key };
}
