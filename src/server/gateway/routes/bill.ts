import type { MemberRpc } from '../../../shared/api/call.ts';
import type { MemberHint } from '../../../shared/api/placement/member_hint.ts';
import { usageLimits } from '../../../shared/config/prices.ts';
import { within } from '../../../shared/lib/timers.ts';
import { renderBackups } from '../../../shared/metrics/backups.ts';
import { renderBill } from '../../../shared/metrics/deployment_bill.ts';
import { renderMembers } from '../../../shared/metrics/deployment_members.ts';
import { renderReplicas } from '../../../shared/metrics/deployment_replicas.ts';
import { renderReleases } from '../../../shared/metrics/releases.ts';
import type { MemberUsage } from '../../../shared/metrics/usage.ts';
import type { Cluster } from '../members/cluster_members.ts';

/**
 * The part of /metrics about the deployment: costs, places, and what keeps members awake. It has
 * every member and replica and their sum, or only the member that the client has named. The request
 * starts none that sleeps.
 */
export async function billOf(cluster: Cluster, endpoint: string | null): Promise<string> {
  const usages = new Map<string, MemberUsage | null>();
  const asked = new Set<string>();
  // A gateway that has just started knows only the founders.
  for (let names = endpoint === null ? cluster.names : [endpoint]; names.length > 0; ) {
    const replies = await Promise.all(names.map((name) => usageOf(cluster.object(name))));
    for (const [i, name] of names.entries()) {
      const { usage = null, successors } = replies[i] ?? {};
      const members = successors ?? usage?.members;
      asked.add(name);
      if (successors === undefined) usages.set(name, usage);
      if (members && endpoint === null) cluster.learn({ leader: null, members });
    }
    names = endpoint === null ? cluster.names.filter((name) => !asked.has(name)) : [];
  }
  const replicas = endpoint === null ? await cluster.replicas.list([...usages.values()]) : [];
  const bill = renderBill(usages, endpoint === null, replicas);
  const members = renderMembers(usages, (member) => cluster.placeOf(member));
  const backups = renderBackups([...usages.values()].flatMap((usage) => usage?.backups ?? []));
  return bill + members + backups + renderReleases(usages) + renderReplicas(replicas);
}

/** Has neither field if the member is unreachable, or of a release without this request. */
async function usageOf(
  member: MemberRpc,
): Promise<{ readonly usage?: MemberUsage; readonly successors?: readonly MemberHint[] }> {
  try {
    const reply = await within(usageLimits.replyMs, member.inspect('/usage', ''));
    if (reply === 'late') return {};
    if (reply.members !== undefined) return { successors: reply.members };
    return reply.status === 200 ? { usage: JSON.parse(reply.body) as MemberUsage } : {};
  } catch {
    return {};
  }
}
