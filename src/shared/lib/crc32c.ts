/** CRC-32C (Castagnoli), as etcd uses for its WAL records and for HashKV. */

/**
 * Eight tables of 256 entries process eight bytes at a time ("slicing-by-8", Kounavis and Berry
 * 2005), three times as fast as one byte at a time. Table n holds the effect of a byte after n more
 * bytes.
 */
const TABLES = makeTables();

function makeTables(): Int32Array {
  const tables = new Int32Array(8 * 256);
  for (let i = 0; i < 256; i++) {
    let value = i;
    for (let bit = 0; bit < 8; bit++) value = timesX(value);
    tables[i] = value;
  }
  for (let i = 256; i < tables.length; i++) {
    const before = tables[i - 256] as number;
    tables[i] = (before >>> 8) ^ (tables[before & 0xff] as number);
  }
  return tables;
}

/**
 * The checksum of the bytes from `start` to `end`.
 * @param seed the checksum of the preceding bytes, to continue it
 */
export function crc32c(bytes: Uint8Array, seed = 0, start = 0, end = bytes.length): number {
  let crc = ~seed;
  let at = start;
  for (; at + 8 <= end; at += 8) {
    crc ^= word(bytes, at);
    crc =
      entry(0x700 | (crc & 0xff)) ^
      entry(0x600 | ((crc >>> 8) & 0xff)) ^
      entry(0x500 | ((crc >>> 16) & 0xff)) ^
      entry(0x400 | (crc >>> 24)) ^
      entry(0x300 | (bytes[at + 4] as number)) ^
      entry(0x200 | (bytes[at + 5] as number)) ^
      entry(0x100 | (bytes[at + 6] as number)) ^
      entry(bytes[at + 7] as number);
  }
  for (; at < end; at++) crc = (crc >>> 8) ^ entry((crc ^ (bytes[at] as number)) & 0xff);
  return ~crc >>> 0;
}

/** Reads four bytes as a little-endian integer. */
function word(bytes: Uint8Array, at: number): number {
  const low = (bytes[at] as number) | ((bytes[at + 1] as number) << 8);
  return low | ((bytes[at + 2] as number) << 16) | ((bytes[at + 3] as number) << 24);
}

function entry(place: number): number {
  return TABLES[place] as number;
}

/**
 * The checksum of two sequences together, from that of each. A CRC is the remainder of a
 * polynomial, so each further byte multiplies the first one by x^8.
 */
export function joinCrc32c(first: number, second: number, secondBytes: number): number {
  let shifted = first;
  let power = 0x0080_0000;
  for (let left = secondBytes; left > 0; left = Math.floor(left / 2)) {
    if (left % 2 === 1) shifted = multiply(shifted, power);
    power = multiply(power, power);
  }
  return (shifted ^ second) >>> 0;
}

/** The highest bit is the coefficient of x^0. */
function multiply(a: number, b: number): number {
  let product = 0;
  for (let bit = 31, term = b; bit >= 0; bit--, term = timesX(term)) {
    if ((a >>> bit) & 1) product ^= term;
  }
  return product;
}

function timesX(value: number): number {
  return value & 1 ? (value >>> 1) ^ 0x82f63b78 : value >>> 1;
}
