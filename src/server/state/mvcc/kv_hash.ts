import { limits } from '../../../shared/config.ts';
import { BinaryWriter } from '../../../shared/lib/binary.ts';
import { crc32c } from '../../../shared/lib/crc32c.ts';
import type { KeyRange } from '../store/table_store.ts';
import { ALL_KEYS, keyAfter } from './key_range.ts';
import { type KeyVersion, sizeOf } from './key_version.ts';
import type { Mvcc } from './mvcc.ts';

export interface KvHash {
  readonly hash: number;
  readonly compactRevision: number;
  readonly hashRevision: number;
}

/**
 * A checksum over the live keys at a revision, in key order, with everything that a read returns.
 * It does not depend on compaction or on the layout of rows, so all members get the same.
 *
 * It is computed in slices, between which commands run: for a key that has changed since, the
 * version of that time is read from history. Compaction must therefore pause (see
 * StateMachine.openHash).
 */
export class KvHasher {
  readonly #mvcc: Mvcc;
  readonly #revision: number;
  readonly #compactRevision: number;
  #rest: KeyRange | null = ALL_KEYS;
  #hash = 0;

  /** @param revision 0 for the latest. @throws EtcdError for a revision that cannot be read */
  constructor(mvcc: Mvcc, revision: number) {
    this.#mvcc = mvcc;
    this.#revision = revision > 0 ? revision : mvcc.revision;
    this.#compactRevision = mvcc.compactRevision;
    mvcc.checkReadable(this.#revision);
  }

  /** Hashes a bounded number of keys. @returns null while some are left */
  next(): KvHash | null {
    if (this.#rest !== null) this.#rest = this.#slice(this.#rest);
    if (this.#rest !== null) return null;
    const hashRevision = this.#revision;
    return { hash: this.#hash, compactRevision: this.#compactRevision, hashRevision };
  }

  /** Returns the rest of the range. */
  #slice(range: KeyRange): KeyRange | null {
    const page: KeyVersion[] = [];
    let bytes = 0;
    for (const newest of this.#mvcc.newestOfAll(range)) {
      page.push(newest);
      bytes += sizeOf(newest);
      if (page.length >= limits.hashSliceKeysMax || bytes >= limits.scanPageBytes) break;
    }
    for (const version of this.#mvcc.versionsAt(page, this.#revision)) {
      if (version !== null && !version.deleted) this.#add(version);
    }
    const last = page.at(-1);
    const isEnd = page.length < limits.hashSliceKeysMax && bytes < limits.scanPageBytes;
    return isEnd || last === undefined ? null : { start: keyAfter(last.key), end: null };
  }

  #add(version: KeyVersion): void {
    const record = new BinaryWriter(64 + version.key.length + version.value.length)
      .bytes(version.key)
      .varint(version.createRevision)
      .varint(version.modRevision)
      .varint(version.sub)
      .varint(version.version)
      .int64(version.lease)
      .bytes(version.value);
    this.#hash = crc32c(record.finish(), this.#hash);
  }
}
