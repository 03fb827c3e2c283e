import { Budget as Unchecked } from '../../../src/server/state/store/budget.ts';
import { limits } from '../../../src/shared/config.ts';
import { budgetCheck, EVENT_SLICES_MAX } from '../event_budget.ts';

/** Replaces state/store/budget.ts in the clusters that our tests run in their own process. */

export { COUNTED_PER_ROW } from '../../../src/server/state/store/budget.ts';

// Each instance of an object runs this module anew, but all instances of a bundle share `limits`.
const defaults = budgetCheck.defaults.get(limits) ?? { ...limits };
budgetCheck.defaults.set(limits, defaults);
Object.assign(limits, defaults, budgetCheck.limits);

/** The work of this instance since it last returned to its caller. */
let slices = 0;

export class Budget extends Unchecked {
  #checked = 0;

  override chargeRows(rows: number, bytes?: number): void {
    super.chargeRows(rows, bytes);
    this.#check();
  }

  override chargeObjects(objects: number): void {
    super.chargeObjects(objects);
    this.#check();
  }

  #check(): void {
    const before = slices;
    slices += this.total - this.#checked;
    this.#checked = this.total;
    if (before === 0) queueMicrotask(endEvent);
    if (before > EVENT_SLICES_MAX || slices <= EVENT_SLICES_MAX) return;
    budgetCheck.overruns.push(new Error(`P6: an event takes more than ${EVENT_SLICES_MAX} slices`));
  }
}

function endEvent(): void {
  slices = 0;
}
