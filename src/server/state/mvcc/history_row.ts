import { limits } from '../../../shared/config.ts';
import { assert } from '../../../shared/lib/assert.ts';
import { BinaryWriter } from '../../../shared/lib/binary.ts';
import type { Row } from '../store/table_store.ts';
import type { HistoryVersion } from './history_version.ts';
import { type KeyVersion, type Revision, revisionOf } from './key_version.ts';
import { historyKey, writeKeyRecord, writeRecord } from './version_codec.ts';

/**
 * A row of history that is still being filled. Versions are encoded into it once, and never copied
 * again on their way to the store; many of them share one buffer.
 */
export class HistoryRow {
  readonly #first: Revision;
  readonly #writer: BinaryWriter;

  /**
   * @param first the first version of the row
   * @param firstBytes what its record may take
   * @param bytes the size of the row, unless the first version is large
   */
  constructor(first: KeyVersion, firstBytes: number, bytes: number) {
    this.#first = revisionOf(first);
    this.#writer = new BinaryWriter(capacityFor(firstBytes, bytes));
  }

  get length(): number {
    return this.#writer.length;
  }

  fits(recordBytes: number): boolean {
    return this.length + recordBytes <= this.#writer.capacity;
  }

  /** Encodes the version, which must fit, and returns the stored one. */
  add(draft: KeyVersion): HistoryVersion {
    return this.#filled(() => writeRecord(this.#writer, draft));
  }

  /** Adds a record that refers to the table value. @returns its start */
  addKey(draft: KeyVersion): number {
    return this.#filled(() => writeKeyRecord(this.#writer, draft));
  }

  /** Removes the records from that start on. */
  rewind(start: number): void {
    this.#writer.rewind(start);
  }

  /** The current row. It does not include later versions. */
  get row(): Row {
    assert(this.length <= limits.rowBytesMax, `history row of ${this.length} bytes`);
    return { key: historyKey(this.#first), value: this.#writer.written };
  }

  #filled<T>(write: () => T): T {
    const { capacity } = this.#writer;
    const written = write();
    assert(this.#writer.capacity === capacity, 'a record that did not fit');
    return written;
  }
}

/** A version that takes more than half of a row gets its own, which would stay mostly empty. */
function capacityFor(firstBytes: number, rowBytes: number): number {
  return firstBytes > rowBytes / 2 ? firstBytes : rowBytes;
}
