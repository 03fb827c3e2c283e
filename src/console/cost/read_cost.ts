import { type Cost, readCost } from '../../browse/cost.ts';
import { type NamedCost, namedCost } from '../../browse/named_cost.ts';
import type { Etcd } from '../../client/index.ts';
import { clusterName, FIRST_READ_MS, identity, serverUrl } from '../connection.ts';

/** The cost of this cluster, and for the default cluster that of the named ones. */
export async function costsOf(
  etcd: Etcd,
  signal: AbortSignal,
): Promise<{ readonly own: Cost; readonly named: NamedCost | null }> {
  const own = await costOf(etcd, signal);
  const isMain = clusterName.value === null && own.members.length > 0;
  return { own, named: isMain ? await namedCost(etcd) : null };
}

/**
 * Reads the costs from /metrics, which neither wakes a sleeping cluster nor keeps it awake.
 * @throws if the user may not read them
 */
async function costOf(etcd: Etcd, signal: AbortSignal): Promise<Cost> {
  const cluster = clusterName.value;
  const folder = cluster === null ? '' : `clusters/${encodeURIComponent(cluster)}/`;
  const token = identity.value?.token;
  const headers = token === undefined ? {} : { authorization: `Bearer ${token}` };
  const response = await fetch(new URL(`${folder}metrics`, serverUrl), { headers, signal });
  const text = await response.text();
  if (response.ok) return readCost(text);
  if (response.status === 403) throw new Error('Only a user with the role root may see the cost.');
  // A method of etcd says whether the user must log in, or why the deployment is closed.
  await etcd.call('/v3/maintenance/status', {}, { signal, timeoutMs: FIRST_READ_MS });
  throw new Error(`/metrics responds with ${response.status}: ${text.slice(0, 300)}`);
}
