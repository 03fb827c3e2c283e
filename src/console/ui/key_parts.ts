/** Explains the keys of the adapters and of `edgetcd/records`, going by their names. */
import { type IndexPart, indexKeyOf } from '../../browse/collections/layout.ts';
import { concatBytes, textOrNull, utf8 } from '../../shared/lib/bytes.ts';
import { NOT_TEXT, ownerOf } from '../../shared/records/second_key.ts';

/** A piece of a key, and what to say in front of it. */
export interface KeyPart {
  readonly note?: string;
  /** What the bytes encode, if they are a part of an index key. */
  readonly value?: IndexPart['value'];
  readonly bytes: Uint8Array;
}

/** @param from the bytes before it are a folder that the page shows elsewhere */
export function partsOf(key: Uint8Array, from = 0): KeyPart[] {
  const text = textOrNull(key);
  if (text === null) return [besideAKey(key.subarray(from))];
  const parts: KeyPart[] = [];
  const bytesBefore = (at: number) => Math.max(from, utf8(text.slice(0, at)).length);
  let done = from;
  for (const { value, start, end } of indexKeyOf(key)?.parts ?? []) {
    const [first, behind] = [bytesBefore(start), bytesBefore(end)];
    if (behind === from) continue;
    parts.push({ bytes: key.subarray(done, first) }, { value, bytes: key.subarray(first, behind) });
    done = behind;
  }
  return [...parts, { bytes: key.subarray(done) }];
}

/** Metadata has the byte 0xff before the name of its key, and the mark of a move has it twice. */
function besideAKey(key: Uint8Array): KeyPart {
  const at = key.indexOf(NOT_TEXT[0] as number);
  const isMark = at >= 0 && key[at + 1] === key[at];
  const owner = ownerOf(isMark ? concatBytes([key.subarray(0, at), key.subarray(at + 1)]) : key);
  return owner ? { note: isMark ? 'mark of' : 'metadata of', bytes: owner } : { bytes: key };
}
