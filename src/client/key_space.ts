import { compareBytes, concatBytes, equalBytes, textOf, utf8 } from '../shared/lib/bytes.ts';

/** A key or a value. Text is encoded as UTF-8. */
export type Bytes = string | Uint8Array;

/** A value. A number becomes its decimal digits. */
export type Value = Bytes | number;

/** Copies the bytes, so the caller may reuse its buffer at once. @throws TypeError */
export function bytesOf(value: Value): Uint8Array {
  // Not instanceof: the bytes may come from another realm, as in some test runners.
  if (ArrayBuffer.isView(value)) {
    return new Uint8Array(value.buffer, value.byteOffset, value.byteLength).slice();
  }
  if (typeof value === 'object' || value === undefined) {
    throw new TypeError(
      'keys and values are text, a Uint8Array or a number; json() takes the rest',
    );
  }
  return utf8(String(value));
}

/** The keys from `start` up to, but not including, `end`. */
export interface KeyRange {
  /** The first key. It need not exist. */
  readonly start: Bytes;
  /** The end of the range (exclusive). */
  readonly end: Bytes;
}

/** The key range of a request. An empty end means the single key. */
export interface EncodedRange {
  readonly key: Uint8Array;
  readonly rangeEnd?: Uint8Array;
}

/** The range end by which etcd means "no upper bound". */
const UNBOUNDED = Uint8Array.of(0);

/** The first key after all keys with the prefix: etcd's range end for it. */
export function endOfPrefix(prefix: Uint8Array): Uint8Array {
  for (let i = prefix.length - 1; i >= 0; i--) {
    const byte = prefix[i] as number;
    if (byte === 0xff) continue;
    const end = prefix.slice(0, i + 1);
    end[i] = byte + 1;
    return end;
  }
  return UNBOUNDED;
}

/**
 * The keys that two selections have in common.
 * @throws TypeError if there are none, because the caller then meant the keys of both
 */
export function narrowed(earlier: EncodedRange | null, range: EncodedRange): EncodedRange {
  if (earlier === null) return range;
  const [first, last] =
    compareBytes(earlier.key, range.key) > 0 ? [range, earlier] : [earlier, range];
  if (!contains(first, last.key) || !contains(last, last.key)) {
    throw new TypeError('each of key(), prefix() and inRange() narrows the keys, and none is left');
  }
  if (!first.rangeEnd?.length) return first;
  return contains(last, first.rangeEnd) && !equalBytes(first.rangeEnd, UNBOUNDED)
    ? { key: last.key, rangeEnd: first.rangeEnd }
    : last;
}

export function contains({ key: start, rangeEnd: end }: EncodedRange, key: Uint8Array): boolean {
  if (!end?.length) return equalBytes(start, key);
  return (
    compareBytes(start, key) <= 0 && (equalBytes(end, UNBOUNDED) || compareBytes(key, end) < 0)
  );
}

/** The keys with a prefix. The caller uses their names without the prefix. */
export class KeySpace {
  readonly #prefix: Uint8Array;

  constructor(prefix: Uint8Array) {
    this.#prefix = prefix;
  }

  /** The key with the prefix of the space. */
  full(key: Bytes): Uint8Array {
    const bytes = bytesOf(key);
    return this.#prefix.length === 0 ? bytes : concatBytes([this.#prefix, bytes]);
  }

  /** The key without the prefix of the space. */
  local(key: Uint8Array): Uint8Array {
    return key.subarray(this.#prefix.length);
  }

  key(key: Bytes): EncodedRange {
    return { key: this.full(key) };
  }

  prefix(prefix: Bytes): EncodedRange {
    const full = this.full(prefix);
    if (full.length === 0) return { key: UNBOUNDED, rangeEnd: UNBOUNDED };
    return { key: full, rangeEnd: endOfPrefix(full) };
  }

  range({ start, end }: KeyRange): EncodedRange {
    return { key: this.full(start), rangeEnd: this.full(end) };
  }

  /** Every key of the space. */
  get all(): EncodedRange {
    return this.prefix('');
  }

  /** The keys of this space with a further prefix, as a space of their own. */
  within(prefix: Bytes): KeySpace {
    return new KeySpace(this.full(prefix));
  }

  toString(): string {
    return textOf(this.#prefix);
  }
}
