import { assert } from '../../lib/assert.ts';
import { withRoom } from '../../lib/bytes.ts';

/**
 * The wire format of protobuf, for code where the generic codec is too slow. A tag is the number of
 * a field times eight plus its wire type.
 */

/** The size of a varint below 2^53. */
export function varintSize(value: number): number {
  if (value < 0x80) return 1;
  if (value < 0x4000) return 2;
  if (value < 0x20_0000) return 3;
  if (value < 0x1000_0000) return 4;
  let size = 5;
  for (let rest = Math.floor(value / 0x8_0000_0000); rest > 0; rest = Math.floor(rest / 0x80)) {
    size++;
  }
  return size;
}

/** Writes a varint below 2^53. @returns the offset after it */
function writeVarint(bytes: Uint8Array, offset: number, value: number): number {
  let at = offset;
  let rest = value;
  // Shifts cost a tenth of divisions, but work only for 32-bit numbers.
  while (rest >= 0x80) {
    bytes[at++] = (rest & 0x7f) | 0x80;
    rest = rest < 0x8000_0000 ? rest >>> 7 : Math.floor(rest / 0x80);
  }
  bytes[at++] = rest;
  return at;
}

/** The size of a 64-bit integer. Negative ones take ten bytes, as two's complement. */
export function varint64Size(value: bigint): number {
  if (value >= 0n && value <= SAFE_MAX) return varintSize(Number(value));
  // Larger values take eight to ten bytes. The lower 49 bits fill seven of them, so only the upper
  // bits decide.
  const upper = Number(BigInt.asUintN(64, value) >> 49n);
  return 7 + varintSize(upper);
}

const SAFE_MAX = BigInt(Number.MAX_SAFE_INTEGER);
/** The bits in the first seven bytes of a varint. */
const LOWER_BITS = (1n << 49n) - 1n;

/** @returns the offset after the written bytes */
function writeVarint64(bytes: Uint8Array, offset: number, value: bigint): number {
  if (value >= 0n && value <= SAFE_MAX) return writeVarint(bytes, offset, Number(value));
  // In two halves, because arithmetic with bigints costs ten times as much.
  const bits = BigInt.asUintN(64, value);
  let lower = Number(bits & LOWER_BITS);
  for (let at = offset; at < offset + 7; at++) {
    bytes[at] = (lower % 0x80) | 0x80;
    lower = Math.floor(lower / 0x80);
  }
  return writeVarint(bytes, offset + 7, Number(bits >> 49n));
}

/** Writes a tag of any size. @returns the offset after it */
function writeTag(bytes: Uint8Array, offset: number, tag: number): number {
  if (tag >= 0x80) return writeVarint(bytes, offset, tag);
  bytes[offset] = tag;
  return offset + 1;
}

/**
 * Functions for a buffer of the right size and fields below 16, whose tags take one byte. Each
 * returns the offset after the field.
 */

/** Writes the tag and size of a field that is a message, or a byte string; its content follows. */
export function writeHead(bytes: Uint8Array, offset: number, tag: number, size: number): number {
  bytes[offset] = tag;
  return writeVarint(bytes, offset + 1, size);
}

/** Omits zero. */
export function writeInteger(bytes: Uint8Array, at: number, tag: number, value: bigint): number {
  if (value === 0n) return at;
  bytes[at] = tag;
  return writeVarint64(bytes, at + 1, value);
}

/** Omits false. */
export function writeFlag(bytes: Uint8Array, at: number, tag: number, value: boolean): number {
  if (!value) return at;
  bytes[at] = tag;
  bytes[at + 1] = 1;
  return at + 2;
}

/** Omits an empty byte string. */
export function writeBytes(bytes: Uint8Array, at: number, tag: number, value: Uint8Array): number {
  if (value.length === 0) return at;
  const start = writeHead(bytes, at, tag, value.length);
  bytes.set(value, start);
  return start + value.length;
}

/** The size of what {@link WireWriter.number} writes. */
export function numberSize(value: number): number {
  return value === 0 ? 0 : 1 + varintSize(value);
}

/** The size of what {@link WireWriter.integer} writes. */
export function integerSize(value: bigint): number {
  return value === 0n ? 0 : 1 + varint64Size(value);
}

/** The size of what {@link WireWriter.bytes} writes for that length. */
export function bytesSize(length: number): number {
  return length === 0 ? 0 : 1 + varintSize(length) + length;
}

/** The size of what {@link WireWriter.message} writes for that length. */
export function messageSize(length: number): number {
  return 1 + varintSize(length) + length;
}

/** The initial size of a buffer, in which most frames fit. */
const START_BYTES = 1_024;

/**
 * Writes the fields of a message in sequence. Fields with their default value are omitted, except
 * by `head`, `varint` and `message`.
 *
 * A field is written before its size is checked, because to compute the size first costs more: the
 * platform ignores bytes beyond the end of a buffer. If the field did not fit, it is written again.
 */
export class WireWriter {
  #bytes: Uint8Array;
  #length = 0;

  /** @param size that of the message, if it is known: `written` then returns the whole buffer */
  constructor(size = START_BYTES) {
    this.#bytes = new Uint8Array(size);
  }

  get length(): number {
    return this.#length;
  }

  /** The written bytes, as a view of the buffer. */
  get written(): Uint8Array {
    const bytes = this.#bytes;
    // A view costs as much as some fields.
    return this.#length === bytes.length ? bytes : bytes.subarray(0, this.#length);
  }

  /**
   * Returns the written bytes and starts again with a new buffer, so that the caller owns the
   * bytes.
   */
  take(): Uint8Array {
    const { written } = this;
    // The next frame is likely to have a similar size.
    this.#bytes = new Uint8Array(Math.max(START_BYTES, this.#length));
    this.#length = 0;
    return written;
  }

  /** Returns a copy of the written bytes without spare room. */
  copy(): Uint8Array {
    return this.#bytes.slice(0, this.#length);
  }

  /** Starts again in the same buffer. */
  clear(): void {
    this.#length = 0;
  }

  /** Writes the tag and size of a field that is a message; its fields follow. */
  head(tag: number, size: number): void {
    const bytes = this.#bytes;
    const end = writeVarint(bytes, writeTag(bytes, this.#length, tag), size);
    if (end > bytes.length) {
      this.#grow(end);
      return this.head(tag, size);
    }
    this.#length = end;
  }

  number(tag: number, value: number): void {
    if (value !== 0) this.head(tag, value);
  }

  integer(tag: number, value: bigint): void {
    if (value !== 0n) this.varint(tag, value);
  }

  varint(tag: number, value: bigint): void {
    const bytes = this.#bytes;
    const end = writeVarint64(bytes, writeTag(bytes, this.#length, tag), value);
    if (end > bytes.length) {
      this.#grow(end);
      return this.varint(tag, value);
    }
    this.#length = end;
  }

  flag(tag: number, value: boolean): void {
    if (value) this.head(tag, 1);
  }

  bytes(tag: number, value: Uint8Array): void {
    if (value.length > 0) this.message(tag, value);
  }

  /** Writes an encoded message, or a byte string. */
  message(tag: number, value: Uint8Array): void {
    this.head(tag, value.length);
    this.raw(value);
  }

  /** Writes encoded fields. */
  raw(value: Uint8Array): void {
    const end = this.#length + value.length;
    if (end > this.#bytes.length) this.#grow(end);
    this.#bytes.set(value, this.#length);
    this.#length = end;
  }

  #grow(needed: number): void {
    this.#bytes = withRoom(this.#bytes, this.#length, needed);
  }
}

/** Reads the fields that it supports and reports anything else to the caller. */
export class WireReader {
  readonly bytes: Uint8Array;
  offset: number;
  readonly end: number;

  constructor(bytes: Uint8Array, offset = 0, end = bytes.length) {
    assert(end <= bytes.length, 'a reader stays within its bytes');
    this.bytes = bytes;
    this.offset = offset;
    this.end = end;
  }

  get done(): boolean {
    return this.offset === this.end;
  }

  /** A varint below 2^49; -1 if it is larger or truncated. */
  varint(): number {
    let value = 0;
    let scale = 1;
    for (let i = 0; i < 7 && this.offset < this.end; i++) {
      const byte = this.bytes[this.offset++] as number;
      value += (byte & 0x7f) * scale;
      if (byte < 0x80) return value;
      scale *= 0x80;
    }
    return -1;
  }

  /** A 64-bit integer as its unsigned value; null if it is too long or truncated. */
  varint64(): bigint | null {
    const start = this.offset;
    const small = this.varint();
    if (small >= 0) return BigInt(small);
    this.offset = start;
    let value = 0n;
    for (let shift = 0n; shift < 70n && this.offset < this.end; shift += 7n) {
      const byte = this.bytes[this.offset++] as number;
      value |= BigInt(byte & 0x7f) << shift;
      if (byte < 0x80) return BigInt.asUintN(64, value);
    }
    return null;
  }

  /** A length-prefixed field, as a view; null if it is truncated. */
  view(): Uint8Array | null {
    const end = this.lengthEnd();
    if (end < 0) return null;
    const view = this.bytes.subarray(this.offset, end);
    this.offset = end;
    return view;
  }

  /** Whether the bytes up to `end` are that ASCII text. */
  isAscii(text: string, end: number): boolean {
    if (text.length !== end - this.offset) return false;
    for (let i = 0; i < text.length; i++) {
      if (text.charCodeAt(i) !== this.bytes[this.offset + i]) return false;
    }
    return true;
  }

  /**
   * The end of a length-prefixed field, whose first byte is then at `offset`; -1 if it is
   * truncated.
   */
  lengthEnd(): number {
    const length = this.varint();
    const end = this.offset + length;
    return length < 0 || end > this.end ? -1 : end;
  }
}
