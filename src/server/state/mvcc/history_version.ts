import { EMPTY_BYTES } from '../../../shared/lib/bytes.ts';
import { crc32c } from '../../../shared/lib/crc32c.ts';
import type { HistoryRecord, KeyVersion, Revision } from './key_version.ts';

/** The offsets of a record's parts in its row. */
export interface RecordLayout {
  /** The start of the record, including its revision. */
  readonly start: number;
  /** The start of the part that stays the same when the record moves to another row. */
  readonly body: number;
  /** The end of the key. */
  readonly content: number;
  /** The end of the value, where the previous revision follows. */
  readonly previous: number;
  readonly end: number;
}

/**
 * A version in its row of history. Key and value are views that are created on demand: most
 * versions are only replaced, and a view costs as much time and memory as the rest of a version.
 */
export class HistoryVersion implements KeyVersion {
  readonly deleted: boolean;
  readonly createRevision: number;
  readonly modRevision: number;
  readonly sub: number;
  readonly version: number;
  readonly lease: bigint;
  readonly hasDeadline: boolean;
  readonly isApart: boolean;
  readonly #previousRevision: number;
  readonly #previousSub: number;
  readonly #row: Uint8Array;
  // Separate fields instead of a layout object: there are many versions, and each saves an object.
  readonly #start: number;
  readonly #body: number;
  readonly #content: number;
  readonly #previous: number;
  readonly #end: number;
  readonly #keyBytes: number;
  readonly #valueBytes: number;

  /** @param draft the source of the record; no part of it is kept */
  constructor(draft: KeyVersion, row: Uint8Array, layout: RecordLayout) {
    this.deleted = draft.deleted;
    this.createRevision = draft.createRevision;
    this.modRevision = draft.modRevision;
    this.sub = draft.sub;
    this.version = draft.version;
    this.lease = draft.lease;
    this.hasDeadline = draft.hasDeadline;
    this.isApart = draft.isApart;
    this.#previousRevision = draft.previous?.revision ?? 0;
    this.#previousSub = draft.previous?.sub ?? 0;
    this.#row = row;
    this.#start = layout.start;
    this.#body = layout.body;
    this.#content = layout.content;
    this.#previous = layout.previous;
    this.#end = layout.end;
    this.#keyBytes = draft.key.length;
    this.#valueBytes = draft.value.length;
  }

  get key(): Uint8Array {
    const end = this.#content;
    return this.#row.subarray(end - this.#keyBytes, end);
  }

  get value(): Uint8Array {
    if (this.#valueBytes === 0) return EMPTY_BYTES;
    const end = this.#previous;
    return this.#row.subarray(end - this.#valueBytes, end);
  }

  get previous(): Revision | null {
    if (this.#previousRevision === 0) return null;
    return { revision: this.#previousRevision, sub: this.#previousSub };
  }

  get payloadBytes(): number {
    return this.#keyBytes + this.#valueBytes;
  }

  /** Where the record starts in its row. */
  get start(): number {
    return this.#start;
  }

  get bodyBytes(): number {
    return this.#end - this.#body;
  }

  get record(): HistoryRecord {
    const body = this.#row.subarray(this.#body, this.#end);
    return { revision: this.modRevision, sub: this.sub, body };
  }

  /** Everything after the key, which is also the format of the tables kv and dead. */
  get contentAndPrevious(): Uint8Array {
    return this.#row.subarray(this.#content, this.#end);
  }

  /**
   * Adds the record to a CRC-32C, except for the previous revision, which depends on what a member
   * has compacted.
   */
  checksum(seed: number): number {
    return crc32c(this.#row, seed, this.#body, this.#previous);
  }

  get checksumBytes(): number {
    return this.#previous - this.#body;
  }
}
