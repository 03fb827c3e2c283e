import { limits } from '../../../../shared/config.ts';
import { BinaryReader } from '../../../../shared/lib/binary.ts';
import { compareBytes } from '../../../../shared/lib/bytes.ts';
import type { HistoryRecord, Revision } from '../key_version.ts';
import { decodeRecord } from '../version_codec.ts';

/** What the cache of history knows when it asks a reader about its next lookups. */
export interface Outlook {
  /** The records of the row that the reader has just needed. */
  readonly sample: readonly HistoryRecord[];
  /** The cache has room for about so many records. */
  readonly recordsMax: number;
  /** That is this share of the records in all rows that the reader needs. */
  readonly share: number;
}

/** Says which records a reader will look up soon. A wrong guess costs only time. */
export type Foresight = (outlook: Outlook) => (record: HistoryRecord) => boolean;

/**
 * For a reader in key order: the versions of the keys from this one on. If keys were written in no
 * order, each row is a sample of all of them, and so shows up to which key the cache has room.
 */
export function keysFrom(first: Uint8Array, reverse: boolean): Foresight {
  const order = (a: Uint8Array, b: Uint8Array) =>
    reverse ? compareBytes(b, a) : compareBytes(a, b);
  return ({ sample, share }) => {
    const ahead = sample.map(keyOf).filter((key) => order(key, first) >= 0);
    const end = ahead.sort(order)[Math.max(1, Math.floor(share * sample.length))]?.slice();
    const start = first.slice();
    return (record) => {
      const key = keyOf(record);
      return order(key, start) >= 0 && (end === undefined || order(key, end) < 0);
    };
  };
}

/** For a reader of changes with their previous versions: those that the next changes replace. */
export function replacedBy(changes: () => Iterable<HistoryRecord>): Foresight {
  return ({ recordsMax }) => {
    const places = new Set<number>();
    let bytes = 0;
    for (const record of changes()) {
      const { previous } = decodeRecord(record);
      if (previous !== null) places.add(numberOf(previous));
      bytes += record.body.length + RECORD_BYTES;
      if (places.size >= recordsMax || bytes >= limits.sliceBytes) break;
    }
    return (record) => places.has(numberOf(record));
  };
}

/** To decode a record takes as long as to read so many bytes. */
const RECORD_BYTES = 64;

/** A small integer that few places share. */
export function numberOf({ revision, sub }: Revision): number {
  return (Math.imul(revision, 0x9e37_79b1) + sub) >> 0;
}

function keyOf({ body }: HistoryRecord): Uint8Array {
  return new BinaryReader(body).bytes();
}
