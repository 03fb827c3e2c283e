/** Reads the keys of `edgetcd/records`, going by their names: see docs/reference/records.md. */
import { INDEX_KEY_BYTES_MAX } from '../../shared/config/records.ts';
import { concatBytes, textOrNull, utf8 } from '../../shared/lib/bytes.ts';

/** A value in an index key, and the characters of the key that encode it. */
export interface IndexPart {
  readonly value: string | number | boolean;
  readonly start: number;
  readonly end: number;
}

export interface IndexKey {
  /** The collection's folder, such as `tenant/users/`. */
  readonly collection: string;
  readonly index: string;
  readonly parts: readonly IndexPart[];
}

const PART = String.raw`(?:#[\da-f]{16}|\?true|\?false|=.*? !)(?=/|$)`;
const INDEX = new RegExp(String.raw`(?<=[\w.-]/)by-([\w.-]+)/(?=${PART})`, 's');

/** Null for any other key. A folder of an index counts once it has a whole part. */
export function indexKeyOf(key: Uint8Array): IndexKey | null {
  // The limit does not include the namespace.
  const text = (key.length <= 2 * INDEX_KEY_BYTES_MAX && textOrNull(key)) || '';
  const found = INDEX.exec(text);
  if (found === null) return null;
  const next = new RegExp(`(${PART})/?`, 'gsy');
  next.lastIndex = found.index + found[0].length;
  const parts = Array.from(text.matchAll(next), ({ 1: part = '', index: start }) => ({
    value: decoded(part),
    start,
    end: start + part.length,
  }));
  return { collection: text.slice(0, found.index), index: found[1] ?? '', parts };
}

/** @param id the value of an index key */
export function recordKeyIn(collection: string, id: Uint8Array): Uint8Array {
  return concatBytes([utf8(`${collection}id/`), id]);
}

function decoded(part: string): IndexPart['value'] {
  if (part.startsWith('?')) return part === '?true';
  if (part.startsWith('=')) {
    const unescaped = (_: string, hex: string) => String.fromCharCode(Number.parseInt(hex, 16));
    return part.slice(1, -2).replace(/ !([\da-f]{2})/g, unescaped);
  }
  const bits = BigInt(`0x${part.slice(1)}`);
  const double = bits ^ (bits < 2n ** 63n ? 2n ** 64n - 1n : 2n ** 63n);
  return new Float64Array(BigUint64Array.of(double).buffer)[0] as number;
}
