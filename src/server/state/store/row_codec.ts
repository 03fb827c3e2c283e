import type { BinaryWriter } from '../../../shared/lib/binary.ts';

/** The encoding of a table's rows. */
export interface RowCodec<T> {
  write(writer: BinaryWriter, value: T): void;
  decode(key: Uint8Array, row: Uint8Array): T;
  /** Reads what another table has of the value of one key. Absent if rows are always complete. */
  readonly complete?: (value: T) => T;
  /** Reads a complete value from the other table alone; null if that needs the row. */
  find?(key: Uint8Array): T | null;
  /** The approximate size in memory. */
  sizeOf(value: T): number;
  /** The most that `write` writes, if that is less. */
  rowSizeOf?(value: T): number;
  /** A copy that shares no buffer. Absent if values never share one. */
  detach?(value: T): T;
}

/** For tables whose values are bytes. */
export const BYTES_CODEC: RowCodec<Uint8Array> = {
  write: (writer, value) => writer.raw(value),
  decode: (_key, row) => row,
  sizeOf: (value) => value.length,
};
