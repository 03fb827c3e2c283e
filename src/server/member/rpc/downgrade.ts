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
import { FEATURE_LEVEL, isEnabled } from '../../../shared/config/features.ts';
import { limits } from '../../../shared/config.ts';
import { messageOf } from '../../../shared/lib/error.ts';
import { downgradedLevel, reportedVersion } from '../../state/cluster_version.ts';
import { versionCommand } from '../../state/level_change.ts';
import { otherMembers } from '../maintenance/own_commands.ts';
import { levelsOf } from '../maintenance/version_monitor.ts';
import type { RunningMember } from '../running_member.ts';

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
  if (announced === null) await announce(member, target, context);
  await member.environment.downgradeDirectory?.(announced ?? target);
  if (announced !== null) throw EtcdError.of('downgradeInProgress');
}

/** @throws EtcdError */
async function announce(member: RunningMember, target: string, context: CallContext) {
  const { authorizer, version } = member.machine;
  authorizer.checkAdmin(member.caller(context));
  if (version.featureLevel < FEATURE_LEVEL) return holdLevel(member, target, context);
  if (!isEnabled('deadlines', downgradedLevel(version)))
    await turnDeadlinesIntoLeases(member, context);
  await set(member, true, target, context);
}

/**
 * Keeps a cluster at the level of the previous release, which it still has. A member of that
 * release would not record the downgrade, and disagree about its end. @throws EtcdError
 */
async function holdLevel(member: RunningMember, heldTarget: string, context: CallContext) {
  const { environment, node } = member;
  const heldLevel = member.machine.version.featureLevel;
  const others = otherMembers(environment, node);
  const levels = await Promise.all(others.map((other) => levelsOf(environment, other)));
  const earlier = others.find((_, at) => !isEnabled('heldLevel', levels[at]?.known ?? 0));
  if (earlier !== undefined) {
    throw new EtcdError(
      Code.failedPrecondition,
      `edgetcd: member ${earlier} runs an earlier release or does not respond. The cluster ` +
        'has not turned on the features of this release: roll back without an announcement',
    );
  }
  await member.consensus.proposeOwn(versionCommand({ heldTarget, heldLevel }), context);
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
 * For a release that knows no deadlines. One command for all of them would need too much memory,
 * so the downgrade itself takes only the last few. @throws EtcdError
 */
async function turnDeadlinesIntoLeases(member: RunningMember, context: CallContext): Promise<void> {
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
