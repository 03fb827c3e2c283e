import { assert, InvariantError } from './assert.ts';
import { textOf, utf8, withRoom } from './bytes.ts';
import { crc32c } from './crc32c.ts';

/**
 * A compact binary record: unsigned varints (LEB128, up to 2^53), 64-bit integers as 8 bytes
 * little-endian, and length-prefixed byte strings.
 */
export class BinaryWriter {
  #bytes: Uint8Array;
  #length = 0;

  constructor(sizeHint = 64) {
    this.#bytes = new Uint8Array(sizeHint);
  }

  get length(): number {
    return this.#length;
  }

  /** The bytes that fit before the writer moves to a larger buffer. */
  get capacity(): number {
    return this.#bytes.length;
  }

  /** The underlying buffer, valid only up to `length`. */
  get buffer(): Uint8Array {
    return this.#bytes;
  }

  /** A view of the bytes written so far. Later writes change it only after a `rewind`. */
  get written(): Uint8Array {
    return this.#bytes.subarray(0, this.#length);
  }

  /** Discards the bytes from that offset on. */
  rewind(length: number): void {
    assert(length <= this.#length, 'a writer goes back only');
    this.#length = length;
  }

  /** A non-negative integer up to 2^53 - 1. */
  varint(value: number): this {
    if (!Number.isSafeInteger(value) || value < 0) assert(false, `not a varint: ${value}`);
    this.#reserve(8);
    // The loop of wire.ts once more, because a record of eight numbers takes 52 ns by its own
    // loop and 68 ns by a shared function.
    const bytes = this.#bytes;
    let at = this.#length;
    let rest = value;
    // Shifts cost a tenth of divisions, but work only for 32-bit numbers.
    while (rest >= 0x80) {
      bytes[at++] = (rest & 0x7f) | 0x80;
      rest = rest <= 0xffff_ffff ? rest >>> 7 : Math.floor(rest / 0x80);
    }
    bytes[at++] = rest;
    this.#length = at;
    return this;
  }

  /** Appends the CRC-32C of all bytes written so far, in four bytes. */
  checksum(seed: number): this {
    const value = crc32c(this.#bytes, seed, 0, this.#length);
    this.#reserve(4);
    for (let shift = 0; shift < 32; shift += 8) this.#bytes[this.#length++] = value >>> shift;
    return this;
  }

  /** A signed 64-bit integer. */
  int64(value: bigint): this {
    this.#reserve(8);
    new DataView(this.#bytes.buffer).setBigInt64(this.#length, value, true);
    this.#length += 8;
    return this;
  }

  bytes(value: Uint8Array): this {
    return this.varint(value.length).raw(value);
  }

  /** The bytes without their length, which the reader must know. */
  raw(value: Uint8Array): this {
    this.#reserve(value.length);
    this.#bytes.set(value, this.#length);
    this.#length += value.length;
    return this;
  }

  /** The bytes of a {@link mapKey} without their length. */
  mapKey(name: string): this {
    this.#reserve(name.length);
    for (let i = 0; i < name.length; i++) this.#bytes[this.#length++] = name.charCodeAt(i);
    return this;
  }

  text(value: string): this {
    return this.bytes(utf8(value));
  }

  /**
   * Returns the bytes written; nothing may be written afterwards. They are copied to a buffer of
   * their own unless the current one is mostly full.
   */
  finish(): Uint8Array {
    const { written } = this;
    return isMostOfBuffer(written) ? written : written.slice();
  }

  #reserve(more: number): void {
    const needed = this.#length + more;
    if (needed > this.#bytes.length) this.#bytes = withRoom(this.#bytes, this.#length, needed);
  }
}

/** Whether the buffer holds little else, so that it can stay in memory instead of a copy. */
export function isMostOfBuffer({ length, buffer }: Uint8Array): boolean {
  return length * 8 >= buffer.byteLength * 7;
}

/** The bytes are not a valid record. If they come from a database row, the row is damaged. */
export class MalformedError extends InvariantError {
  override readonly name = 'MalformedError';
}

/** Reads what {@link BinaryWriter} wrote. @throws MalformedError past the end */
export class BinaryReader {
  readonly #bytes: Uint8Array;
  #offset: number;

  constructor(bytes: Uint8Array, offset = 0) {
    this.#bytes = bytes;
    this.#offset = offset;
  }

  get offset(): number {
    return this.#offset;
  }

  get done(): boolean {
    return this.#offset >= this.#bytes.length;
  }

  varint(): number {
    let value = 0;
    let scale = 1;
    for (let i = 0; i < 8; i++) {
      if (this.#offset >= this.#bytes.length) throw new MalformedError('a record is cut short');
      const byte = this.#bytes[this.#offset++] as number;
      value += (byte & 0x7f) * scale;
      if (byte < 0x80) {
        if (value > Number.MAX_SAFE_INTEGER) throw new MalformedError('a varint is too large');
        return value;
      }
      scale *= 0x80;
    }
    throw new MalformedError('a varint is too long');
  }

  int64(): bigint {
    const offset = this.#take(8);
    return new DataView(this.#bytes.buffer, this.#bytes.byteOffset).getBigInt64(offset, true);
  }

  /** A view of the record, not a copy. */
  bytes(): Uint8Array {
    const length = this.varint();
    const offset = this.#take(length);
    return this.#bytes.subarray(offset, offset + length);
  }

  text(): string {
    return textOf(this.bytes());
  }

  /** Skips a byte string. */
  skip(): void {
    this.#take(this.varint());
  }

  #take(length: number): number {
    const offset = this.#offset;
    if (offset + length > this.#bytes.length) throw new MalformedError('a record is cut short');
    this.#offset = offset + length;
    return offset;
  }
}
