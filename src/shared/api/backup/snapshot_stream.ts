import { sha256 } from '@noble/hashes/sha2.js';
import { limits } from '../../config.ts';
import { concatBytes, EMPTY_BYTES, equalBytes } from '../../lib/bytes.ts';
import {
  CHUNK_PREFIX_BYTES,
  chunkLength,
  readSnapshotHead,
  SNAPSHOT_HASH_BYTES,
  SNAPSHOT_HEAD_BYTES_MAX,
  SnapshotFileError,
  type SnapshotInfo,
} from './snapshot_file.ts';

/** A full chunk and one more row, whose key and value each fit into a row of the database. */
const CHUNK_BYTES_MAX = limits.snapshotChunkBytes + 2 * limits.rowBytesMax;

/** Parses a snapshot file while it arrives. */
export class SnapshotStream {
  readonly #hash = sha256.create();
  #info: SnapshotInfo | null = null;
  /** Received bytes that are not parsed yet. */
  #rest: Uint8Array = EMPTY_BYTES;

  /** Null until enough bytes have arrived. */
  get info(): SnapshotInfo | null {
    return this.#info;
  }

  /** Adds bytes of the file. @returns the chunks that they complete @throws SnapshotFileError */
  push(bytes: Uint8Array): Uint8Array[] {
    this.#rest = concatBytes([this.#rest, bytes]);
    // The last bytes may be the hash, which is not a chunk.
    return this.#info === null && this.#bodyBytes < SNAPSHOT_HEAD_BYTES_MAX ? [] : this.#chunks();
  }

  /** Ends the file. @returns the last chunks @throws SnapshotFileError if the file is incomplete */
  finish(): Uint8Array[] {
    const chunks = this.#chunks();
    const isWhole = equalBytes(this.#hash.digest(), this.#rest);
    if (!isWhole) throw new SnapshotFileError('the snapshot is not whole: its hash differs');
    return chunks;
  }

  get #bodyBytes(): number {
    return this.#rest.length - SNAPSHOT_HASH_BYTES;
  }

  #chunks(): Uint8Array[] {
    if (this.#info === null) {
      const { info, headBytes } = readSnapshotHead(this.#rest);
      this.#take(headBytes);
      this.#info = info;
    }
    const chunks: Uint8Array[] = [];
    while (this.#bodyBytes >= CHUNK_PREFIX_BYTES) {
      const end = CHUNK_PREFIX_BYTES + chunkLength(this.#rest);
      // A damaged length must not make the receiver keep the rest of the file in memory.
      if (end > CHUNK_BYTES_MAX) throw new SnapshotFileError('the snapshot is damaged');
      if (this.#bodyBytes < end) break;
      chunks.push(this.#rest.subarray(CHUNK_PREFIX_BYTES, end));
      this.#take(end);
    }
    return chunks;
  }

  #take(length: number): void {
    this.#hash.update(this.#rest.subarray(0, length));
    this.#rest = this.#rest.subarray(length);
  }
}
