import type { KeyValue } from '../../../shared/api/gen/kv_pb.ts';
import {
  type RangeRequest,
  RangeRequest_SortOrder as SortOrder,
  RangeRequest_SortTarget as SortTarget,
} from '../../../shared/api/gen/rpc_pb.ts';
import { responseLimits } from '../../../shared/config/memory.ts';
import { compareBytes } from '../../../shared/lib/bytes.ts';
import { type KeyVersion, type Revision, revisionOf, toKeyValue } from './key_version.ts';
import { Packer, payloadBytes } from './packed_key_values.ts';
import { KEY_VALUE_BYTES_MIN, type ResponseRoom } from './response_room.ts';

/** A key and what it is sorted by. */
interface Candidate {
  kv: KeyValue;
  /** Null: by the value that the response has. */
  readonly by: number | Uint8Array | null;
  /** The version's place in history, if `by` is at most the beginning of its value. */
  readonly cutFrom: Revision | null;
}

/** So many more than the limit are kept before they are sorted and the last ones dropped. */
const SPARE = 64;

/** What is kept of a value that only decides the order, once such values have filled the room. */
const BEGINNING_BYTES = 128;
/** The memory of such a value besides its bytes. */
const COMPARED_BYTES_MIN = 128;
/**
 * The member refuses to sort more of these, which it may have to read again for each comparison.
 * The idempotency record keeps no response of half as many keys, so no state depends on this.
 */
const BEGINNINGS_MAX = 65_536;

/**
 * The first keys of a range in another order than that of the keys. It keeps only those that may
 * still be in the response: up to the limit, and up to the first that exceeds the room. Ties stay
 * in the order in which they were added.
 */
export class Ranking {
  readonly #request: RangeRequest;
  readonly #limit: number;
  readonly #room: ResponseRoom;
  readonly #packer = new Packer();
  readonly #readValue: (key: Uint8Array, place: Revision) => Uint8Array;
  #candidates: Candidate[] = [];
  /** Of the keys and values of the candidates. */
  #bytes = 0;
  /** Of the values that were kept only to be compared. */
  #comparedBytes = 0;
  #beginnings = 0;

  /** @param readValue reads a value again */
  constructor(
    request: RangeRequest,
    limit: number,
    room: ResponseRoom,
    readValue: (key: Uint8Array, place: Revision) => Uint8Array,
  ) {
    this.#request = request;
    this.#limit = limit;
    this.#room = room;
    this.#readValue = readValue;
  }

  /** Whether the response is too large, whichever keys follow. */
  get isHopeless(): boolean {
    if (this.#beginnings > BEGINNINGS_MAX) return true;
    if (Math.min(this.#limit, this.#candidates.length) > responseLimits.keysMax) return true;
    return this.#limit === Number.POSITIVE_INFINITY && this.#bytes > this.#room.bytesMax;
  }

  add(version: KeyVersion): void {
    this.#keep(this.#candidate(version));
    const spare = Math.min(this.#limit, responseLimits.keysMax / 8) + SPARE;
    const areTooMany = this.#candidates.length >= this.#limit + spare;
    if (areTooMany || this.#bytes > 1.25 * this.#room.bytesMax) this.#dropLast();
  }

  /** The keys of the response, which take their room. */
  result(): KeyValue[] {
    if (!this.isHopeless) this.#dropLast();
    this.#room.add(this.#bytes, this.#candidates.length);
    if (this.isHopeless && !this.#room.isExceeded) this.#room.exceed();
    return this.#candidates.map(({ kv }) => kv);
  }

  #candidate(version: KeyVersion): Candidate {
    const { keysOnly, sortTarget, withDeadlines } = this.#request;
    const kv = this.#packed(toKeyValue(version, keysOnly, withDeadlines));
    const by = sortValue(version, sortTarget);
    if (typeof by === 'number') return { kv, by, cutFrom: null };
    if (!keysOnly) return { kv, by: null, cutFrom: null };
    if (this.#comparedBytes <= this.#room.bytesMax) return { kv, by, cutFrom: null };
    return { kv, by: by.slice(0, BEGINNING_BYTES), cutFrom: revisionOf(version) };
  }

  #packed(kv: KeyValue): KeyValue {
    return this.#candidates.length < responseLimits.unpackedKeysMax ? kv : this.#packer.pack(kv);
  }

  #keep(candidate: Candidate): void {
    const { kv, by, cutFrom } = candidate;
    this.#candidates.push(candidate);
    this.#bytes += KEY_VALUE_BYTES_MIN + payloadBytes(kv);
    if (cutFrom) this.#beginnings++;
    else if (by instanceof Uint8Array) this.#comparedBytes += COMPARED_BYTES_MIN + by.length;
  }

  #dropLast(): void {
    const sign = this.#request.sortOrder === SortOrder.DESCEND ? -1 : 1;
    const sorted = this.#candidates.sort((a, b) => sign * this.#compare(a, b));
    const dropsSome = sorted.length > this.#limit || this.#bytes > this.#room.bytesMax;
    if (!dropsSome) return;
    const arePacked = sorted.length > responseLimits.unpackedKeysMax;
    this.#candidates = [];
    [this.#bytes, this.#comparedBytes, this.#beginnings] = [0, 0, 0];
    for (const candidate of sorted) {
      if (this.#candidates.length === this.#limit || this.#bytes > this.#room.bytesMax) break;
      // Or it would keep its block in memory, with all the dropped keys in it.
      if (arePacked) candidate.kv = this.#packer.pack(candidate.kv);
      this.#keep(candidate);
    }
  }

  #compare(a: Candidate, b: Candidate): number {
    const [first, second] = [a.by ?? a.kv.value, b.by ?? b.kv.value];
    if (typeof first === 'number' || typeof second === 'number') return +first - +second;
    if (!a.cutFrom && !b.cutFrom) return compareBytes(first, second);
    const whole = ({ cutFrom, kv }: Candidate, kept: Uint8Array) =>
      cutFrom && kept.length === BEGINNING_BYTES ? this.#readValue(kv.key, cutFrom) : kept;
    return (
      compareBytes(first.subarray(0, BEGINNING_BYTES), second.subarray(0, BEGINNING_BYTES)) ||
      compareBytes(whole(a, first), whole(b, second))
    );
  }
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
