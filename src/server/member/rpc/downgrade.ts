import { create } from '@bufbuild/protobuf';
import type { CallContext } from '../../../shared/api/call.ts';
import { Code, EtcdError } from '../../../shared/api/errors/error.ts';
import {
  DowngradeRequest_DowngradeAction as Action,
  type DowngradeRequest,
  type DowngradeResponse,
  DowngradeResponseSchema,
} from '../../../shared/api/gen/rpc_pb.ts';
import { DOWNGRADE_TARGETS } from '../../../shared/config/etcd_version.ts';
import { limits } from '../../../shared/config.ts';
import { messageOf } from '../../../shared/lib/error.ts';
import { reportedVersion } from '../../state/cluster_version.ts';
import type { RunningMember } from './running_member.ts';

/** etcd's format: major, minor, and an optional patch with a suffix, both of which are ignored. */
const VERSION = /^(\d+)\.(\d+)(?:\.\d+(?:[-+][\w.+-]*)?)?$/;

/**
 * Handles an operator's downgrade request. As in etcd, the cluster stores the target until the
 * operator cancels it. Until then the members use only features of the previous release.
 */
export async function downgrade(
  member: RunningMember,
  { action, version }: DowngradeRequest,
  context: CallContext,
): Promise<DowngradeResponse> {
  switch (action) {
    case Action.VALIDATE:
      await targetOf(member, version, context);
      if (member.machine.version.downgradeTarget !== null)
        throw EtcdError.of('downgradeInProgress');
      break;
    case Action.ENABLE:
      await enable(member, await targetOf(member, version, context), context);
      break;
    case Action.CANCEL:
      await cancel(member, context);
      break;
    default:
      throw new EtcdError(Code.unknown, 'etcdserver: unknown method');
  }
  const current = reportedVersion(member.machine.version) ?? '';
  return create(DowngradeResponseSchema, { header: member.header(), version: current });
}

/**
 * The directory follows the cluster. A rollback without it would lock named clusters out, so its
 * failure is the operator's, and a repeat of the request reaches it again. @throws EtcdError
 */
async function enable(member: RunningMember, target: string, context: CallContext): Promise<void> {
  const announced = member.machine.version.downgradeTarget;
  if (announced === null) {
    await turnDeadlinesIntoLeases(member, context);
    await set(member, true, target, context);
  }
  await member.environment.downgradeDirectory?.(announced ?? target);
  if (announced !== null) throw EtcdError.of('downgradeInProgress');
}

/** A directory that misses this only delays the features of new clusters. @throws EtcdError */
async function cancel(member: RunningMember, context: CallContext): Promise<void> {
  const { environment } = member;
  await member.consensus.linearizable(context);
  if (member.machine.version.downgradeTarget === null) {
    // An earlier request or release may have ended the downgrade of this cluster alone.
    await environment.downgradeDirectory?.(null);
    throw EtcdError.of('noInflightDowngrade');
  }
  await set(member, false, '', context);
  await environment.downgradeDirectory?.(null).catch((error) => {
    environment.log('warn', messageOf(error));
  });
}

/** @throws EtcdError */
async function targetOf(
  member: RunningMember,
  version: string,
  context: CallContext,
): Promise<string> {
  const [, major, minor] = VERSION.exec(version) ?? [];
  if (major === undefined) throw EtcdError.of('wrongDowngradeVersionFormat');
  await member.consensus.linearizable(context);
  if (member.machine.version.version === null) throw EtcdError.of('clusterVersionUnavailable');
  const target = `${Number(major)}.${Number(minor)}.0`;
  if (!DOWNGRADE_TARGETS.includes(target)) throw EtcdError.of('invalidDowngradeVersion');
  return target;
}

/**
 * The previous release knows no deadlines. One command for all of them would need too much memory,
 * so the downgrade itself takes only the last few. @throws EtcdError
 */
async function turnDeadlinesIntoLeases(member: RunningMember, context: CallContext): Promise<void> {
  member.machine.authorizer.checkAdmin(member.caller(context));
  for (;;) {
    const { deadlines, leaseCount } = member.machine;
    if (deadlines.count + leaseCount > limits.leasesMax) {
      throw EtcdError.of('deadlinesBeforeDowngrade');
    }
    if (deadlines.count <= limits.expiriesPerCommand / 2) return;
    const leaseIds: bigint[] = [];
    for (const { id } of deadlines.upTo(Infinity)) {
      if (leaseIds.push(id) === limits.expiriesPerCommand) break;
    }
    const value = { $typeName: 'edgetcd.DeadlinesToLeases', leaseIds, isRenewal: false } as const;
    await member.consensus.proposeOwn({ case: 'deadlinesToLeases', value }, context);
  }
}

async function set(
  member: RunningMember,
  enabled: boolean,
  targetVersion: string,
  context: CallContext,
): Promise<void> {
  const value = { $typeName: 'edgetcd.DowngradeInfoSet', enabled, targetVersion } as const;
  await member.consensus.propose({ case: 'downgradeInfoSet', value }, context);
}
