import { SEQUENCE_BITS } from '../../../shared/api/deadline.ts';
import { BinaryReader, BinaryWriter } from '../../../shared/lib/binary.ts';

/** The time at which one key expires. To clients it is a lease with that key. */
export interface Deadline {
  /** The lease id: 42 bits for `atMs`, and 21 that distinguish the keys of one millisecond. */
  readonly id: bigint;
  /** In milliseconds since 1970. From this time on, the key is overdue. */
  readonly atMs: number;
  /** The time that the key had when it got the deadline. A renewal grants it again. */
  readonly ttlSeconds: number;
  readonly key: Uint8Array;
}

const SEQUENCES = 2 ** Number(SEQUENCE_BITS);

export const LAST_ID = 2n ** 63n - 1n;

export function idAt(atMs: number, sequence: number): bigint {
  return (BigInt(atMs) << SEQUENCE_BITS) | BigInt(sequence % SEQUENCES);
}

/** The key of a row is the highest id that it may have, in big-endian order. */
export function pageKey(bound: bigint): Uint8Array {
  const key = new Uint8Array(8);
  const [high, low] = [Number(bound >> 32n), Number(bound & 0xffff_ffffn)];
  for (let i = 0; i < 4; i++) {
    key[3 - i] = high >> (8 * i);
    key[7 - i] = low >> (8 * i);
  }
  return key;
}

export function boundOf(key: Uint8Array): bigint {
  return new DataView(key.buffer, key.byteOffset).getBigInt64(0);
}

/** Each deadline has the time since the one before, the rest of its id, its TTL and its key. */
export function encodePage(deadlines: readonly Deadline[]): Uint8Array {
  const writer = new BinaryWriter(deadlines.reduce((sum, { key }) => sum + key.length + 12, 8));
  let lastMs = 0;
  for (const { id, atMs, ttlSeconds, key } of deadlines) {
    const sequence = Number(BigInt.asUintN(Number(SEQUENCE_BITS), id));
    writer
      .varint(atMs - lastMs)
      .varint(sequence)
      .varint(ttlSeconds)
      .bytes(key);
    lastMs = atMs;
  }
  return writer.finish();
}

/** The keys are views of the row. */
export function decodePage(row: Uint8Array): Deadline[] {
  const deadlines: Deadline[] = [];
  let atMs = 0;
  for (const reader = new BinaryReader(row); !reader.done; ) {
    atMs += reader.varint();
    const id = idAt(atMs, reader.varint());
    deadlines.push({ id, atMs, ttlSeconds: reader.varint(), key: reader.bytes() });
  }
  return deadlines;
}
