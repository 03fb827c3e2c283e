import { bytesOfMapKey, mapKey } from '../../../shared/lib/bytes.ts';
import { intBetween, seededPrng } from '../../../shared/lib/prng.ts';
import { lowerBound } from '../store/binary_search.ts';
import type { PartialCount } from '../store/buffered_table.ts';
import type { KeyRange } from '../store/table_store.ts';

/** The memory of a fence, and of a remembered creation or deletion, besides the key. */
const FENCE_BYTES = 48;
const GROWTH_BYTES = 100;

/** To count fewer keys again costs less than to forget the count of the part around them. */
const FENCED_KEYS_MIN = 16;

/** The count of a part that nobody has counted. Sums and differences with it stay unknown. */
const UNKNOWN = Number.NaN;

/** A key was created or deleted. */
interface Growth {
  readonly revision: number;
  readonly name: string;
  readonly by: number;
}

/**
 * The number of live keys in any range. A list with a limit must return the count of all keys that
 * follow, and to count them in the store takes longer than to read the page.
 *
 * Fences divide the keys into parts, whose counts are maintained. There is one part at first. Each
 * count places fences at the bounds of its range, and counts in the store only what it does not
 * know between them. It never reads outside its range, so a part there may stay unknown.
 */
export class KeyCounts {
  /** Of all keys. */
  total: number;
  /** The first name of each part, sorted. */
  #fences: string[] = [''];
  #counts: number[];
  #fenceBytes = 0;
  readonly #prng = seededPrng(1);
  /** The latest creations and deletions, by which a count at an earlier revision differs. */
  #growths: Growth[] = [];
  #growthBytes = 0;
  /** Growths get two thirds of it, and fences the rest. */
  readonly #bytesMax: number;
  /** All growths of later revisions are remembered. */
  #knownSince: number;

  constructor(keyCount: number, revision: number, bytesMax: number) {
    this.#bytesMax = bytesMax;
    this.total = keyCount;
    this.#counts = [keyCount];
    this.#knownSince = revision;
  }

  /** @param countInStore counts the first keys of a range in the tables, with unflushed changes */
  count({ start, end }: KeyRange, countInStore: (range: KeyRange) => PartialCount): PartialCount {
    const from = mapKey(start);
    const to = end === null ? null : mapKey(end);
    // Clients name all keys like this. Only an import can have left a key before it, the empty one.
    if (from === '\0' && to === null) {
      return {
        count: this.total - this.#countInPart('', from, countInStore).count,
        next: null,
      };
    }
    let count = 0;
    let rest: Uint8Array | null = null;
    for (let low: string | null = from; low !== null && (to === null || low < to); ) {
      const next: string | null = this.#fences[this.#partOf(low) + 1] ?? null;
      const high: string | null = next === null || (to !== null && to < next) ? to : next;
      const part = this.#countInPart(low, high, countInStore);
      count += part.count;
      rest = part.next;
      low = rest === null ? high : null;
    }
    this.#thin();
    return { count, next: rest };
  }

  /** By how much the count of the range has grown since that revision; null if it is unknown. */
  growthSince(revision: number, range: KeyRange): number | null {
    return this.growthsSince(revision, range)?.reduce((sum, { by }) => sum + by, 0) ?? null;
  }

  /** The sorted names in the range that may have been deleted since; null if they are unknown. */
  deletedSince(revision: number, range: KeyRange): string[] | null {
    const deletions = this.growthsSince(revision, range)?.filter(({ by }) => by < 0);
    return deletions ? [...new Set(deletions.map(({ name }) => name))].sort() : null;
  }

  /** The creations and deletions in the range, also those taken back; null if they are unknown. */
  growthsSince(revision: number, { start, end }: KeyRange): Growth[] | null {
    if (revision < this.#knownSince) return null;
    const from = mapKey(start);
    const to = end === null ? null : mapKey(end);
    return this.#growths
      .slice(this.#growths.findLastIndex((growth) => growth.revision <= revision) + 1)
      .filter(({ name }) => name >= from && (to === null || name < to));
  }

  /** A command creates or deletes a key in that revision, or takes that back. */
  grow(revision: number, name: string, by: number): void {
    this.total += by;
    const part = this.#partOf(name);
    this.#counts[part] = (this.#counts[part] as number) + by;
    this.#growths.push({ revision, name, by });
    this.#growthBytes += GROWTH_BYTES + name.length;
    if (this.#growthBytes <= (2 / 3) * this.#bytesMax) return;
    const dropped = this.#growths.splice(0, Math.ceil(this.#growths.length / 2));
    for (const growth of dropped) {
      this.#growthBytes -= GROWTH_BYTES + growth.name.length;
      this.#knownSince = growth.revision;
    }
  }

  #partOf(name: string): number {
    const at = lowerBound(this.#fences, name);
    return this.#fences[at] === name ? at : at - 1;
  }

  /** Counts a range that lies within one part, and makes it a part of its own. */
  #countInPart(
    from: string,
    to: string | null,
    countInStore: (range: KeyRange) => PartialCount,
  ): PartialCount {
    const part = this.#partOf(from);
    const whole = this.#counts[part] as number;
    const left = from === this.#fences[part] ? [] : [from];
    const partEnd = this.#fences[part + 1] ?? null;
    const isKnown = left.length === 0 && to === partEnd && !Number.isNaN(whole);
    if (isKnown) return { count: whole, next: null };
    const end = to === null ? null : bytesOfMapKey(to);
    const counted = countInStore({ start: bytesOfMapKey(from), end });
    const { count: inside, next } = counted;
    const reached = next === null ? to : mapKey(next);
    const right = reached === null || reached === partEnd ? [] : [reached];
    const fences = [...left, ...right];
    if (fences.length === 2 && Math.max(inside, counted.passed ?? 0) < FENCED_KEYS_MIN)
      return counted;
    const outside = () => (fences.length === 2 ? UNKNOWN : whole - inside);
    this.#fences.splice(part + 1, 0, ...fences);
    this.#counts.splice(part, 1, ...left.map(outside), inside, ...right.map(outside));
    for (const name of fences) this.#fenceBytes += FENCE_BYTES + name.length;
    return counted;
  }

  /**
   * Drops random runs of fences until they fit. A range loses its count with either of its fences,
   * so to thin them evenly would lose the counts of all ranges.
   */
  #thin(): void {
    while (this.#fences.length > 1 && this.#fenceBytes > this.#bytesMax / 3) {
      const length = Math.ceil(this.#fences.length / 16);
      const at = intBetween(this.#prng, 1, this.#fences.length - length);
      const merged = this.#counts.slice(at - 1, at + length).reduce((sum, count) => sum + count);
      this.#counts.splice(at - 1, length + 1, merged);
      for (const name of this.#fences.splice(at, length))
        this.#fenceBytes -= FENCE_BYTES + name.length;
    }
  }
}
