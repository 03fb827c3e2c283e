import { changedKeys } from '../../browse/history.ts';
import { currentHeader } from '../../browse/keys.ts';
import type { Plan } from '../../browse/revert/plan.ts';
import type { messages } from '../../client/index.ts';
import { mapKey } from '../../shared/lib/bytes.ts';
import type { Task } from '../task.ts';

/**
 * Where and how a plan was made. The id of a cluster derives from its settings, so two deployments
 * often have the same, and so has a new cluster at the address of a lost one.
 */
export interface Origin {
  readonly urls: readonly string[];
  readonly clusterId: bigint | undefined;
  /** A change from the history of the cluster, which another one has not made at that time. */
  readonly witness: messages.KeyChange | undefined;
  /** The flags that decide what is written. */
  readonly flags: string;
  readonly timeMs: number;
}

export async function originOf(
  task: Task,
  { keys, past, revision }: Plan,
  flags: string,
): Promise<Origin> {
  const etcd = await task.etcd();
  const { clusterId } = (await currentHeader(etcd, { key: keys.key })) ?? {};
  let witness: messages.KeyChange | undefined;
  for await (const { changes } of changedKeys(etcd, keys, past + 1, revision)) {
    [witness] = changes;
    if (witness) break;
  }
  return { urls: task.target.urls, clusterId, witness, flags, timeMs: Date.now() };
}

/**
 * Why a plan is not for this run, or null.
 * @param reached the newest revision that the plan has seen
 */
export async function mismatchOf(
  task: Task,
  { origin, plan }: { readonly origin: Origin; readonly plan: Plan },
  reached: number,
  flags: string,
): Promise<string | null> {
  const { urls, clusterId, witness } = origin;
  if (!task.target.urls.some((url) => urls.includes(url))) {
    return `it is for ${urls}; if that is this cluster, add its address to --endpoints`;
  }
  if (flags !== origin.flags)
    return `it was made ${origin.flags ? `with ${origin.flags}` : `without ${flags}`}`;
  const etcd = await task.etcd();
  const header = await currentHeader(etcd, { key: plan.keys.key });
  const other = 'it is for another cluster that had this address';
  if (header?.clusterId !== clusterId || (header?.revision ?? 0) < reached) return other;
  if (witness?.kv === undefined) return null;
  const { key, modRevision } = witness.kv;
  for await (const page of changedKeys(etcd, { key }, modRevision, modRevision)) {
    if (page.compactRevision >= modRevision) return null;
    if (page.changes.some((change) => textOf(change) === textOf(witness))) return null;
  }
  return other;
}

function textOf({ type, timeMs, kv }: messages.KeyChange): string {
  return [type, timeMs, kv?.version, kv && mapKey(kv.value)].join();
}
