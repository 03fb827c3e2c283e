import type { KeyValue } from '../../../shared/api/gen/kv_pb.ts';
import {
  type RangeRequest,
  RangeRequest_SortOrder as SortOrder,
  RangeRequest_SortTarget as SortTarget,
} from '../../../shared/api/gen/rpc_pb.ts';
import { compareBytes } from '../../../shared/lib/bytes.ts';
import { type KeyVersion, toKeyValue } from './key_version.ts';

/** A key and what it is sorted by. */
interface Candidate {
  readonly kv: KeyValue;
  readonly by: number | Uint8Array;
  /** `by` is only the beginning of the value. */
  readonly isCut: boolean;
}

/** So many more than the limit are kept before they are sorted and the last ones dropped. */
const SPARE = 64;

/** What is kept of a value that only decides the order, once such values have filled the room. */
const BEGINNING_BYTES = 128;

/**
 * The first keys of a range in another order than that of the keys. It keeps only those that may
 * still be in the response: up to the limit, and up to the first that exceeds the room. Ties stay
 * in the order in which they were added.
 */
export class Ranking {
  readonly #request: RangeRequest;
  readonly #limit: number;
  readonly #roomBytes: number;
  readonly #readValue: (key: Uint8Array) => Uint8Array;
  #candidates: Candidate[] = [];
  /** Of the keys and values of the candidates. */
  #bytes = 0;
  /** Of the values that were kept only to be compared. */
  #comparedBytes = 0;

  /** @param readValue reads a value again */
  constructor(
    request: RangeRequest,
    limit: number,
    roomBytes: number,
    readValue: (key: Uint8Array) => Uint8Array,
  ) {
    this.#request = request;
    this.#limit = limit;
    this.#roomBytes = roomBytes;
    this.#readValue = readValue;
  }

  /** Whether the response is too large, whichever keys follow. */
  get isHopeless(): boolean {
    return this.#limit === Number.POSITIVE_INFINITY && this.#bytes > this.#roomBytes;
  }

  add(version: KeyVersion): void {
    const candidate = this.#candidate(version);
    this.#candidates.push(candidate);
    this.#bytes += payloadBytes(candidate.kv);
    const areTooMany = this.#candidates.length >= 2 * this.#limit + SPARE;
    if (areTooMany || this.#bytes > 1.25 * this.#roomBytes) this.#dropLast();
  }

  result(): KeyValue[] {
    this.#dropLast();
    return this.#candidates.map(({ kv }) => kv);
  }

  #candidate(version: KeyVersion): Candidate {
    const { keysOnly, sortTarget, withDeadlines } = this.#request;
    const kv = toKeyValue(version, keysOnly, withDeadlines);
    const by = sortValue(version, sortTarget);
    if (typeof by === 'number' || !keysOnly) return { kv, by, isCut: false };
    this.#comparedBytes += by.length;
    const isCut = this.#comparedBytes > this.#roomBytes && by.length > BEGINNING_BYTES;
    return { kv, by: isCut ? by.slice(0, BEGINNING_BYTES) : by, isCut };
  }

  #dropLast(): void {
    const sign = this.#request.sortOrder === SortOrder.DESCEND ? -1 : 1;
    this.#candidates.sort((a, b) => sign * this.#compare(a, b));
    let count = 0;
    this.#bytes = 0;
    for (const { kv } of this.#candidates) {
      if (count === this.#limit || this.#bytes > this.#roomBytes) break;
      this.#bytes += payloadBytes(kv);
      count++;
    }
    this.#candidates.length = count;
  }

  #compare(a: Candidate, b: Candidate): number {
    if (typeof a.by === 'number' || typeof b.by === 'number') return Number(a.by) - Number(b.by);
    if (!a.isCut && !b.isCut) return compareBytes(a.by, b.by);
    return (
      compareBytes(a.by.subarray(0, BEGINNING_BYTES), b.by.subarray(0, BEGINNING_BYTES)) ||
      compareBytes(
        a.isCut ? this.#readValue(a.kv.key) : a.by,
        b.isCut ? this.#readValue(b.kv.key) : b.by,
      )
    );
  }
}

/** What a key takes of the room of a response. */
export function payloadBytes({ key, value }: KeyValue): number {
  return key.length + value.length;
}

function sortValue(version: KeyVersion, target: SortTarget): number | Uint8Array {
  switch (target) {
    case SortTarget.VERSION:
      return version.version;
    case SortTarget.CREATE:
      return version.createRevision;
    case SortTarget.MOD:
      return version.modRevision;
    case SortTarget.VALUE:
      return version.value;
    case SortTarget.KEY:
      return version.key;
  }
}
