import type { MemberRpc } from '../api/call.ts';
import { usageLimits } from '../config/prices.ts';
import { within } from '../lib/timers.ts';
import { renderBill } from '../metrics/deployment_bill.ts';
import { renderMembers } from '../metrics/deployment_members.ts';
import { renderReplicas } from '../metrics/deployment_replicas.ts';
import type { MemberUsage } from '../metrics/usage.ts';
import type { Cluster } from './cluster_members.ts';

/**
 * The part of /metrics about the deployment: costs, places, and what keeps members awake. It has
 * every member and replica and their sum, or only the member that the client has named. The request
 * starts none that sleeps.
 */
export async function billOf(cluster: Cluster, endpoint: string | null): Promise<string> {
  const usages = new Map<string, MemberUsage | null>();
  const ask = (names: readonly string[]) => {
    for (const name of names) usages.set(name, null);
    return Promise.all(
      names.map(async (name) => usages.set(name, await usageOf(cluster.stub(name)))),
    );
  };
  await ask(endpoint === null ? cluster.names : [endpoint]);
  if (endpoint === null) {
    // A gateway that has just started knows only the founders.
    for (const usage of usages.values()) {
      if (usage?.members) cluster.learn({ leader: null, members: usage.members });
    }
    await ask(cluster.names.filter((name) => !usages.has(name)));
  }
  const replicas = endpoint === null ? await cluster.replicas.list([...usages.values()]) : [];
  const bill = renderBill(usages, endpoint === null, replicas);
  const members = renderMembers(usages, (member) => cluster.placeOf(member));
  return bill + members + renderReplicas(replicas);
}

/** Returns null if the member is unreachable, or of a release without this request. */
async function usageOf(member: MemberRpc): Promise<MemberUsage | null> {
  try {
    const reply = await within(usageLimits.replyMs, member.inspect('/usage', ''));
    return reply !== 'late' && reply.status === 200
      ? (JSON.parse(reply.body) as MemberUsage)
      : null;
  } catch {
    return null;
  }
}
