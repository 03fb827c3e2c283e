import { limits } from '../../../shared/config.ts';
import { runWhole, type Sliced } from '../../../shared/lib/sliced.ts';

/** SQLite counts this many rows in the time in which the member reads one. */
export const COUNTED_PER_ROW = 16;

/**
 * The work that one slice may do. The platform's clock stands still while code runs, so the store
 * counts rows and bytes instead of time, and its readers add the objects that they make of them.
 *
 * A loop over anything that grows with the store pauses once the budget is spent. It first takes at
 * least one step, so that it ends under any budget. No result may depend on where it pauses.
 */
export class Budget {
  #total = 0;
  #renewedAt = 0;

  /** All work so far, in slices. */
  get total(): number {
    return this.#total;
  }

  get isSpent(): boolean {
    return this.#total - this.#renewedAt >= 1;
  }

  /** The work of this slice, in rows. */
  get spentRows(): number {
    return Math.floor((this.#total - this.#renewedAt) * limits.sliceRows);
  }

  /** The rows that the rest of the slice can count; at least a few. */
  get countableRows(): number {
    const left = 1 - (this.#total - this.#renewedAt);
    return COUNTED_PER_ROW * Math.max(1, Math.ceil(left * limits.sliceRows));
  }

  /** For a caller that cannot wait, and knows that the work is small. */
  runWhole<T>(work: Sliced<T>): T {
    return runWhole(work, () => this.renew());
  }

  /** A slice begins. @param usedSlices what its event has already used of it */
  renew(usedSlices = 0): void {
    this.#renewedAt = this.#total - usedSlices;
  }

  chargeRows(rows: number, bytes = 0): void {
    this.#total += rows / limits.sliceRows + bytes / limits.sliceBytes;
  }

  chargeObjects(objects: number): void {
    this.#total += objects / limits.sliceObjects;
  }
}
