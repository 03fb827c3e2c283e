import { SEQUENCE_BITS, timeOfId } from '../../../shared/api/deadline.ts';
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
  for (const deadline of deadlines) {
    writeDeadline(writer, deadline, lastMs);
    lastMs = deadline.atMs;
  }
  return writer.finish();
}

function writeDeadline(writer: BinaryWriter, deadline: Deadline, lastMs: number): void {
  const { id, atMs, ttlSeconds, key } = deadline;
  writer
    .varint(atMs - lastMs)
    .varint(sequenceOf(id))
    .varint(ttlSeconds)
    .bytes(key);
}

function sequenceOf(id: bigint): number {
  return Number(BigInt.asUintN(Number(SEQUENCE_BITS), id));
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

// A renewal changes one deadline in each of two pages. To decode and encode the others would cost
// more than the rest of its put, so the following functions work on the bytes of a row.

/** The place of an id in a row. */
interface Place {
  /** The bytes of its deadline. If the row has none, both are the offset at which it belongs. */
  readonly start: number;
  readonly end: number;
  /** The time of the deadline before it, or 0. */
  readonly lastMs: number;
}

function placeOf(row: Uint8Array, id: bigint): Place {
  const [wantedMs, wantedSequence] = [timeOfId(id), sequenceOf(id)];
  const reader = new BinaryReader(row);
  let lastMs = 0;
  while (!reader.done) {
    const start = reader.offset;
    const atMs = lastMs + reader.varint();
    const sequence = reader.varint();
    const order = atMs - wantedMs || sequence - wantedSequence;
    if (order > 0) return { start, end: start, lastMs };
    reader.varint();
    reader.skip();
    if (order === 0) return { start, end: reader.offset, lastMs };
    lastMs = atMs;
  }
  return { start: row.length, end: row.length, lastMs };
}

/** The row must not be empty. */
export function firstIdIn(row: Uint8Array): bigint {
  const reader = new BinaryReader(row);
  return idAt(reader.varint(), reader.varint());
}

/** The key is a view of the row. */
export function deadlineIn(row: Uint8Array, id: bigint): Deadline | null {
  const { start, end } = placeOf(row, id);
  if (start === end) return null;
  const reader = new BinaryReader(row, start);
  reader.varint();
  reader.varint();
  return { id, atMs: timeOfId(id), ttlSeconds: reader.varint(), key: reader.bytes() };
}

/**
 * The row with this deadline under the id, or with none.
 * @returns the same row if it neither has nor gets one
 */
export function replacedIn(row: Uint8Array, id: bigint, deadline: Deadline | null): Uint8Array {
  const { start, end, lastMs } = placeOf(row, id);
  if (start === end && deadline === null) return row;
  const writer = new BinaryWriter(row.length + (deadline?.key.length ?? 0) + 32);
  writer.raw(row.subarray(0, start));
  if (deadline !== null) writeDeadline(writer, deadline, lastMs);
  if (end === row.length) return writer.finish();
  // The next deadline counts its time from another one now.
  const rest = new BinaryReader(row, end);
  const nextMs = (start === end ? lastMs : timeOfId(id)) + rest.varint();
  writer.varint(nextMs - (deadline?.atMs ?? lastMs));
  return writer.raw(row.subarray(rest.offset)).finish();
}
