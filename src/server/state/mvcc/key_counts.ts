import { bytesOfMapKey, mapKey } from '../../../shared/lib/bytes.ts';
import { lowerBound } from '../store/binary_search.ts';
import type { KeyRange } from '../store/table_store.ts';

/** Beyond this many fences, or characters in them, every second one is dropped. */
const FENCES_MAX = 1_024;
const FENCE_CHARS_MAX = 256 * 1024;
/** Creations and deletions that are remembered, at 100 bytes and a key each. */
const GROWTHS_MAX = 2_048;
const GROWTH_CHARS_MAX = 256 * 1024;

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
 * count places fences at the bounds of its range, so it counts a part of a part in the store, and
 * later counts of nearby ranges find smaller parts.
 */
export class KeyCounts {
  /** Of all keys. */
  total: number;
  /** The first name of each part, sorted. */
  #fences: string[] = [''];
  #counts: number[];
  #fenceChars = 0;
  /** The latest creations and deletions, by which a count at an earlier revision differs. */
  #growths: Growth[] = [];
  #growthChars = 0;
  /** All growths of later revisions are remembered. */
  #knownSince: number;

  constructor(keyCount: number, revision: number) {
    this.total = keyCount;
    this.#counts = [keyCount];
    this.#knownSince = revision;
  }

  /** @param countInStore counts the keys of a range in the tables, with unflushed changes */
  count({ start, end }: KeyRange, countInStore: (range: KeyRange) => number): number {
    const from = mapKey(start);
    const to = end === null ? null : mapKey(end);
    if (to !== null && to <= from) return 0;
    this.#fence(from, countInStore);
    if (to !== null) this.#fence(to, countInStore);
    const last = to === null ? this.#fences.length : lowerBound(this.#fences, to);
    let count = 0;
    for (let at = lowerBound(this.#fences, from); at < last; at++) {
      count += this.#counts[at] as number;
    }
    this.#thin();
    return count;
  }

  /** By how much the count of the range has grown since that revision; null if it is unknown. */
  growthSince(revision: number, { start, end }: KeyRange): number | null {
    if (revision < this.#knownSince) return null;
    const from = mapKey(start);
    const to = end === null ? null : mapKey(end);
    let growth = 0;
    for (let at = this.#growths.length - 1; at >= 0; at--) {
      const { name, by, revision: changed } = this.#growths[at] as Growth;
      if (changed <= revision) break;
      if (name >= from && (to === null || name < to)) growth += by;
    }
    return growth;
  }

  /** A command creates or deletes a key in that revision, or takes that back. */
  grow(revision: number, name: string, by: number): void {
    this.total += by;
    const part = this.#partOf(name);
    this.#counts[part] = (this.#counts[part] as number) + by;
    this.#growths.push({ revision, name, by });
    this.#growthChars += name.length;
    if (this.#growths.length <= GROWTHS_MAX && this.#growthChars <= GROWTH_CHARS_MAX) return;
    const dropped = this.#growths.splice(0, Math.ceil(this.#growths.length / 2));
    for (const growth of dropped) {
      this.#growthChars -= growth.name.length;
      this.#knownSince = growth.revision;
    }
  }

  #partOf(name: string): number {
    const at = lowerBound(this.#fences, name);
    return this.#fences[at] === name ? at : at - 1;
  }

  /** Divides the part with this name there. */
  #fence(name: string, countInStore: (range: KeyRange) => number): void {
    const part = this.#partOf(name);
    const first = this.#fences[part] as string;
    if (first === name) return;
    const before = countInStore({ start: bytesOfMapKey(first), end: bytesOfMapKey(name) });
    const whole = this.#counts[part] as number;
    this.#fences.splice(part + 1, 0, name);
    this.#counts.splice(part, 1, before, whole - before);
    this.#fenceChars += name.length;
  }

  #thin(): void {
    while (this.#fences.length > FENCES_MAX || this.#fenceChars > FENCE_CHARS_MAX) {
      const counts: number[] = [];
      for (const [at, count] of this.#counts.entries()) {
        if (at % 2 === 0) counts.push(count);
        else counts.push((counts.pop() as number) + count);
      }
      this.#counts = counts;
      this.#fences = this.#fences.filter((_, at) => at % 2 === 0);
      this.#fenceChars = this.#fences.reduce((chars, name) => chars + name.length, 0);
    }
  }
}
