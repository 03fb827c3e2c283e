import { lowerBound } from './binary_search.ts';

/** Names from `start` up to but excluding `end`. */
export interface Gap {
  readonly start: string;
  readonly end: string;
}

/**
 * Ranges in which a scan has found only keys whose deletion is not flushed. Later scans jump over
 * them: a worker that takes the first job of a queue would otherwise pass all finished ones.
 */
export class Gaps {
  /** Sorted; the gaps do not overlap. */
  #starts: string[] = [];
  #ends: string[] = [];

  /** Records that no key is live from one name to the other. @returns the gap around them */
  add(one: string, other: string): Gap {
    let [start, end] = one < other ? [one, `${other}\0`] : [other, `${one}\0`];
    const from = lowerBound(this.#ends, start);
    const to = lowerBound(this.#starts, end);
    if (from < to) {
      const [first, last] = [this.#starts[from] as string, this.#ends[to - 1] as string];
      if (first < start) start = first;
      if (last > end) end = last;
    }
    this.#starts.splice(from, to - from, start);
    this.#ends.splice(from, to - from, end);
    return { start, end };
  }

  /** A key of that name is live now. */
  split(name: string): void {
    if (this.#starts.length === 0) return;
    const after = `${name}\0`;
    const at = lowerBound(this.#ends, after);
    const [start, end] = [this.#starts[at], this.#ends[at]];
    if (start === undefined || end === undefined || start > name) return;
    const left = [
      { start, end: name },
      { start: after, end },
    ].filter((gap) => gap.start < gap.end);
    this.#starts.splice(at, 1, ...left.map((gap) => gap.start));
    this.#ends.splice(at, 1, ...left.map((gap) => gap.end));
  }

  clear(): void {
    if (this.#starts.length === 0) return;
    this.#starts = [];
    this.#ends = [];
  }
}
