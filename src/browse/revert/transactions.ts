import { operationCount, sizeOf } from '../../shared/records/record.ts';
import { BYTES_MAX, fitsWhole, OPERATIONS_MAX } from '../writer.ts';
import type { Step } from './plan.ts';

/** Divides steps into transactions. It divides neither a plan nor a group that fits into one. */
export function* transactionsOf(steps: Iterable<Step>): Generator<Step[], void> {
  const held: Step[] = [];
  let [operations, bytes] = [0, 0];
  for (const step of steps) {
    held.push(step);
    operations += operationCount(step);
    bytes += sizeOf(step);
    while (held.length > 1 && !fitsWhole(operations, bytes)) {
      const taken = held.splice(0, firstCut(held));
      for (const each of taken) operations -= operationCount(each);
      for (const each of taken) bytes -= sizeOf(each);
      yield taken;
    }
  }
  if (held.length > 0) yield held;
}

/** The last end of a group within the usual size, or else the end of the first group. */
function firstCut(steps: readonly Step[]): number {
  let [operations, bytes, groupEnd, usualEnd] = [0, 0, 0, 1];
  for (const [at, step] of steps.entries()) {
    operations += operationCount(step);
    bytes += sizeOf(step);
    const isUsual = operations <= OPERATIONS_MAX && bytes <= BYTES_MAX;
    if (!fitsWhole(operations, bytes) || (!isUsual && groupEnd > 0)) break;
    if (isUsual) usualEnd = at + 1;
    if (!step.link || step.link.group !== steps[at + 1]?.link?.group) groupEnd = at + 1;
  }
  return groupEnd || usualEnd;
}
