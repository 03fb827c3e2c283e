import { compareBytes } from '../../../shared/lib/bytes.ts';
import { isEmptyRange } from '../mvcc/key_range.ts';
import type { KeyRange } from '../store/table_store.ts';

/**
 * A set of keys as sorted, disjoint ranges. Adjacent ranges are merged: [a, b) and [b, c) hold [a,
 * c).
 */
export class RangePermissions {
  readonly #ranges: readonly KeyRange[];

  constructor(ranges: readonly KeyRange[]) {
    this.#ranges = merged(ranges);
  }

  /** Whether the set contains every possible key of the range. False for an empty range. */
  covers(range: KeyRange): boolean {
    if (isEmptyRange(range)) return false;
    const at = this.#ranges[this.#countTo(range.start) - 1];
    if (at === undefined) return false;
    if (at.end === null) return true;
    return range.end !== null && compareBytes(range.end, at.end) <= 0;
  }

  /** The first range outside the set, from this key on; null if the set has all further keys. */
  gapFrom(key: Uint8Array): KeyRange | null {
    const next = this.#countTo(key);
    const { end = key } = this.#ranges[next - 1] ?? {};
    if (end === null) return null;
    return { start: isBeyond(end, key) ? end : key, end: this.#ranges[next]?.start ?? null };
  }

  /** The number of ranges that start at or before the key. */
  #countTo(key: Uint8Array): number {
    let low = 0;
    let high = this.#ranges.length;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (compareBytes((this.#ranges[middle] as KeyRange).start, key) <= 0) low = middle + 1;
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
