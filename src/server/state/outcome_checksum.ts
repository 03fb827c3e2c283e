import { joinCrc32c } from '../../shared/lib/crc32c.ts';
import type { CommandResult } from './commands.ts';
import { CHECKSUM_DEFINITION, type ChangesDigest, type ChecksumAt } from './meta.ts';
import type { Change } from './mvcc/change.ts';

/** How many recent checksums are kept: a power of two, about a second at the highest write rate. */
const RECENT = 16_384;
/** Most members apply few entries before they are evicted. */
const RECENT_AT_FIRST = 64;

/** Whether the two must be equal on healthy members. */
export function isComparable(a: ChecksumAt, b: ChecksumAt): boolean {
  return a.definition === b.definition && a.base === b.base;
}

/**
 * A checksum over the outcome of every command since `base`: equal on all members at the same
 * applied index. Recent values are kept, so that members can compare an index that all have passed.
 *
 * A release with another definition cannot continue an older sum. It starts again with a base of
 * its own, until an entry resets the base on all members.
 */
export class OutcomeChecksum {
  #value: number;
  #base: number;
  /** This instance knows the checksums from this index on. */
  readonly #firstIndex: number;
  #lastIndex: number;
  /** By the last bits of the index. */
  #recent: Uint32Array<ArrayBuffer>;
  readonly #recentMax: number;

  constructor(sum: ChecksumAt, appliedIndex: number, recent = RECENT) {
    const isOurs = sum.definition === CHECKSUM_DEFINITION;
    this.#value = isOurs ? sum.value : 0;
    this.#base = isOurs ? sum.base : appliedIndex;
    this.#firstIndex = appliedIndex;
    this.#lastIndex = appliedIndex;
    this.#recent = new Uint32Array(Math.min(recent, RECENT_AT_FIRST));
    this.#recentMax = recent;
  }

  get sum(): ChecksumAt {
    return { definition: CHECKSUM_DEFINITION, base: this.#base, value: this.#value };
  }

  /** Starts again after the last applied entry. */
  resetBase(): void {
    this.#base = this.#lastIndex;
    this.#value = 0;
  }

  /** Call it before an entry is applied: the current value belongs to the entry before. */
  next(index: number): void {
    const isFull = index - this.#firstIndex > this.#recent.length;
    if (isFull && this.#recent.length < this.#recentMax) this.#grow();
    this.#recent[(index - 1) & (this.#recent.length - 1)] = this.#value;
    this.#lastIndex = index;
  }

  extend(revision: number, authRevision: number, outcome: CommandResult): void {
    const { error, changes, v2, earlier = NO_DIGEST } = outcome;
    // This runs for every command on every member, so it allocates nothing.
    let chain = mix(this.#value, this.#lastIndex);
    chain = mix(chain, revision);
    chain = mix(chain, authRevision);
    chain = mix(chain, error?.code ?? 0);
    chain = mix(chain, earlier.count + changes.length);
    if (earlier.count > 0) chain = joinCrc32c(chain, earlier.crc, earlier.bytes);
    for (const { version } of changes) chain = version.checksum(chain);
    if (v2 !== null) chain = mix(chain, v2.digest);
    this.#value = chain >>> 0;
  }

  #grow(): void {
    const old = this.#recent;
    this.#recent = new Uint32Array(2 * old.length);
    for (let index = this.#lastIndex - old.length; index < this.#lastIndex; index++) {
      this.#recent[index & (this.#recent.length - 1)] = old[index & (old.length - 1)] as number;
    }
  }

  /** The checksum after that entry; null if it is not applied yet, or too old. */
  at(index: number): ChecksumAt | null {
    const { sum } = this;
    if (index === this.#lastIndex) return sum;
    const remembered = this.#lastIndex - this.#recent.length;
    const oldest = Math.max(this.#firstIndex, this.#base, remembered);
    if (index > this.#lastIndex || index < oldest) return null;
    return { ...sum, value: this.#recent[index & (this.#recent.length - 1)] ?? 0 };
  }
}

export const NO_DIGEST: ChangesDigest = { count: 0, crc: 0, bytes: 0 };

/** Adds the changes of a slice to the digest of those before. */
export function digestOf(changes: readonly Change[], before: ChangesDigest): ChangesDigest {
  let { crc, bytes } = before;
  for (const { version } of changes) {
    crc = version.checksum(crc);
    bytes += version.checksumBytes;
  }
  return { count: before.count + changes.length, crc, bytes };
}

function mix(chain: number, word: number): number {
  return Math.imul(chain ^ word, 0x85ebca6b) ^ (chain >>> 15);
}
