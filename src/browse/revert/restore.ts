import type { Etcd } from '../../client/index.ts';
import { changedRecords } from '../changes.ts';
import { type Keys, revisionAfterExpiry } from '../keys.ts';
import { sourceOf } from '../records.ts';
import { type Plan, Planner, type PlanOptions } from './plan.ts';

/** Plans to give all keys of a range what they had at a revision. */
export async function planRestore(
  etcd: Etcd,
  keys: Keys,
  past: number,
  options: PlanOptions,
): Promise<Plan> {
  const planner = new Planner(sourceOf(etcd), options);
  const revision = await revisionAfterExpiry(etcd, keys);
  for await (const pairs of changedRecords(etcd, keys, [past, revision], options.progress)) {
    planner.add(await planner.revert(pairs));
  }
  return planner.finish({ keys, past, revision, keyCounts: new Map() });
}
