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
      await validate(member, version, context);
      break;
    case Action.ENABLE: {
      const target = await validate(member, version, context);
      await turnDeadlinesIntoLeases(member, context);
      // First, so that the operator can repeat the request if the directory does not respond.
      await member.environment.downgradeDirectory?.(target);
      await set(member, true, target, context);
      break;
    }
    case Action.CANCEL:
      await member.consensus.linearizable(context);
      // An earlier release may have ended the downgrade of this cluster alone.
      await member.environment.downgradeDirectory?.(null);
      if (member.machine.version.downgradeTarget === null)
        throw EtcdError.of('noInflightDowngrade');
      await set(member, false, '', context);
      break;
    default:
      throw new EtcdError(Code.unknown, 'etcdserver: unknown method');
  }
  const current = reportedVersion(member.machine.version) ?? '';
  return create(DowngradeResponseSchema, { header: member.header(), version: current });
}

/** Returns the target version. @throws EtcdError */
async function validate(
  member: RunningMember,
  version: string,
  context: CallContext,
): Promise<string> {
  const [, major, minor] = VERSION.exec(version) ?? [];
  if (major === undefined) throw EtcdError.of('wrongDowngradeVersionFormat');
  await member.consensus.linearizable(context);
  const { version: current, downgradeTarget } = member.machine.version;
  if (current === null) throw EtcdError.of('clusterVersionUnavailable');
  const target = `${Number(major)}.${Number(minor)}.0`;
  if (!DOWNGRADE_TARGETS.includes(target)) throw EtcdError.of('invalidDowngradeVersion');
  if (downgradeTarget !== null) throw EtcdError.of('downgradeInProgress');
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
