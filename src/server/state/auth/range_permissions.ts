import { bytesOfMapKey, compareBytes, mapKey } from '../../../shared/lib/bytes.ts';
import { isEmptyRange } from '../mvcc/key_range.ts';
import type { KeyRange } from '../store/table_store.ts';

/**
 * A set of keys as sorted, disjoint ranges. Adjacent ranges are merged: [a, b) and [b, c) hold [a,
 * c).
 */
export class RangePermissions {
  /**
   * The starts and ends in order, as one text, so that large roles fit in a small cache. A last
   * range without an end has none.
   */
  readonly #bounds: string;
  /** Where each bound ends in that text. */
  readonly #ends: readonly number[];

  constructor(ranges: readonly KeyRange[]) {
    const bounds = merged(ranges).flatMap(({ start, end }) => (end ? [start, end] : [start]));
    let length = 0;
    this.#bounds = bounds.map((bound) => mapKey(bound)).join('');
    this.#ends = bounds.map((bound) => {
      length += bound.length;
      return length;
    });
  }

  /** About its memory. */
  get bytes(): number {
    return 100 + this.#bounds.length + 8 * this.#ends.length;
  }

  /** Whether the set contains every possible key of the range. False for an empty range. */
  covers(range: KeyRange): boolean {
    if (isEmptyRange(range)) return false;
    const next = this.#countTo(range.start);
    if (next % 2 === 0) return false;
    const end = this.#bound(next);
    return end === null || (range.end !== null && mapKey(range.end) <= end);
  }

  /** The first range outside the set, from this key on; null if the set has all further keys. */
  gapFrom(key: Uint8Array): KeyRange | null {
    const next = this.#countTo(key);
    const isInside = next % 2 === 1;
    const start = isInside ? this.#bound(next) : mapKey(key);
    const end = this.#bound(isInside ? next + 1 : next);
    if (start === null) return null;
    return { start: bytesOfMapKey(start), end: end === null ? null : bytesOfMapKey(end) };
  }

  #bound(at: number): string | null {
    const end = this.#ends[at];
    return end === undefined ? null : this.#bounds.slice(this.#ends[at - 1] ?? 0, end);
  }

  /** The number of bounds at or before the key, which is odd inside a range. */
  #countTo(key: Uint8Array): number {
    const name = mapKey(key);
    let low = 0;
    let high = this.#ends.length;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if ((this.#bound(middle) as string) <= name) low = middle + 1;
      else high = middle;
    }
    return low;
  }
}

function merged(ranges: readonly KeyRange[]): KeyRange[] {
  const sorted = ranges
    .filter((range) => !isEmptyRange(range))
    .sort((a, b) => compareBytes(a.start, b.start));
  const whole: KeyRange[] = [];
  for (const range of sorted) {
    const last = whole.at(-1);
    if (last === undefined || (last.end !== null && compareBytes(last.end, range.start) < 0)) {
      whole.push(range);
    } else if (last.end !== null && isBeyond(range.end, last.end)) {
      whole[whole.length - 1] = { start: last.start, end: range.end };
    }
  }
  return whole;
}

function isBeyond(end: Uint8Array | null, other: Uint8Array): boolean {
  return end === null || compareBytes(end, other) > 0;
}
