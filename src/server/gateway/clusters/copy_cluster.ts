import { AS_ROOT } from '../../../shared/api/auth/admission.ts';
import type { MemberRpc } from '../../../shared/api/call.ts';
import type { ClusterLimits } from '../../../shared/api/clusters/definition.ts';
import type { CopyPlan } from '../../../shared/api/clusters/request.ts';
import { Code, EtcdError } from '../../../shared/api/errors/error.ts';
import { limits } from '../../../shared/config.ts';
import { utf8 } from '../../../shared/lib/bytes.ts';
import type { Cluster } from '../members/cluster_members.ts';
import { ANYWHERE, callWithFailover } from '../members/member_call.ts';
import { ask, failed } from './named_clusters.ts';

interface RangeReply {
  readonly header: { readonly cluster_id: string; readonly revision: string };
  readonly code?: number;
  readonly message?: string;
}

/**
 * Determines what a copy of the cluster gets. It has the same users, so a client that may copy a
 * cluster cannot read more in the copy.
 * @param revision null: the current one
 * @throws EtcdError, also for a revision that the cluster does not have
 */
export async function planCopy(
  name: string,
  cluster: Cluster,
  revision: string | null,
): Promise<{ readonly copy: CopyPlan; readonly limits: ClusterLimits }> {
  const range = JSON.stringify({ key: 'AA==', count_only: true, revision: revision ?? '0' });
  const read = async (member: MemberRpc) => {
    // First, because a source that is a copy itself must have had all keys before the read.
    const described = await member.cluster({ kind: 'describe' });
    const reply = await member.call('/v3/kv/range', range, AS_ROOT);
    // After a linearizable read, this member knows the current users.
    const users = reply.status === 200 ? await ask(member, { kind: 'users' }) : null;
    return { ...reply, described, users };
  };
  const destination = { ...ANYWHERE, read: true, mustExist: true };
  const { body, described, users } = await callWithFailover(cluster, destination, read);
  const { header, code = Code.unknown, message = body } = JSON.parse(body) as RangeReply;
  if (users === null) throw EtcdError.reported(code, message);
  if (described.outcome !== 'described') throw failed(name, described);
  if (described.description.isIncomplete) throw EtcdError.of('incompleteCopy');
  if (users.outcome !== 'users') throw failed(name, users);
  if (utf8(JSON.stringify(users.auth)).length > limits.copyAuthBytesMax) {
    const reason = `the users and roles of ${name} are too large for a copy: restore a snapshot`;
    throw new EtcdError(Code.failedPrecondition, `edgetcd: ${reason}`);
  }
  const at = { clusterId: header.cluster_id, revision: revision ?? header.revision };
  const copy = {
    source: { name, ...at, isPast: revision !== null, members: cluster.names },
    auth: users.auth,
  };
  return { copy, limits: described.description.limits };
}
