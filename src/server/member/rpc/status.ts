import { create, fromBinary, toBinary } from '@bufbuild/protobuf';
import { EtcdError } from '../../../shared/api/errors/error.ts';
import {
  type AlarmMember,
  AlarmMemberSchema,
  AlarmType,
  type StatusResponse,
  StatusResponseSchema,
} from '../../../shared/api/gen/rpc_pb.ts';
import { ETCD_VERSION } from '../../../shared/config/etcd_version.ts';
import { reportedVersion } from '../../state/cluster_version.ts';
import { idFromUint64, idToUint64 } from '../identity.ts';
import type { RunningMember } from '../running_member.ts';

/** The path of a peer's call for the status. A member serves it in every state. */
export const STATUS_PATH = 'etcdserverpb.Maintenance/Status';

/**
 * The status of any member, so that a client which reaches one member sees all of them.
 * @param memberId 0n: this member
 * @throws EtcdError
 */
export async function statusOf(member: RunningMember, memberId: bigint): Promise<StatusResponse> {
  const { environment, node } = member;
  const ownId = idToUint64(environment.identity.memberId);
  if (memberId === 0n || memberId === ownId) return ownStatus(member);
  if (!node.machine.membership.all.some((other) => other.id === memberId)) {
    throw EtcdError.of('memberNotFound');
  }
  const caller = { username: '', authRevision: 0 };
  const body = { kind: 'call', path: STATUS_PATH, request: new Uint8Array(0), caller } as const;
  const reply = await environment.links.request(idFromUint64(memberId), body).catch(() => null);
  // No response, or that of a member that is starting.
  if (!reply?.call) throw EtcdError.of('timeoutDueToConnectionLost');
  // The member runs, with a release that does not know this call.
  if ('code' in reply.call) throw EtcdError.of('unknownMethod');
  return fromBinary(StatusResponseSchema, reply.call.response);
}

/** The status of this member for another one. */
export function encodeStatus(member: RunningMember): Uint8Array {
  return toBinary(StatusResponseSchema, ownStatus(member));
}

function ownStatus(member: RunningMember): StatusResponse {
  const { raft } = member.node.status;
  const { dbSizeBytes, dbSizeInUseBytes } = member.machine.status;
  // The leader of a sleeping cluster may have been evicted, and leads again after the next write.
  const leader = raft.leader ?? (raft.quiescent ? raft.id : null);
  const errors = alarmsOf(member).map(({ memberID, alarm }) => {
    const name = memberID === 0n ? '' : `memberID:${memberID} `;
    return `${name}alarm:${AlarmType[alarm]} `;
  });
  if (leader === null) errors.push('etcdserver: no leader');
  const { version } = member.machine;
  const { downgradeTarget } = version;
  return create(StatusResponseSchema, {
    header: member.header(),
    version: ETCD_VERSION,
    dbSize: BigInt(dbSizeBytes),
    dbSizeInUse: BigInt(dbSizeInUseBytes),
    leader: leader === null ? 0n : idToUint64(leader),
    raftIndex: BigInt(raft.commit),
    raftTerm: BigInt(raft.term),
    raftAppliedIndex: BigInt(member.machine.appliedIndex),
    errors,
    isLearner: member.membership.isLearner,
    storageVersion: reportedVersion(version) ?? '',
    dbSizeQuota: BigInt(member.environment.config.quotaBackendBytes),
    downgradeInfo: { enabled: downgradeTarget !== null, targetVersion: downgradeTarget ?? '' },
  });
}

/**
 * The active alarms, and CORRUPT for each member that is known to have lost its data. The latter is
 * not in the log and does not stop writes: that member's votes and acknowledgements do not count,
 * and the others have all acknowledged writes. It ends when the member is removed.
 */
export function alarmsOf({ machine, membership }: RunningMember): readonly AlarmMember[] {
  const raised = machine.alarms();
  const lost = membership.directory.losses.map(({ id }) =>
    create(AlarmMemberSchema, { memberID: idToUint64(id), alarm: AlarmType.CORRUPT }),
  );
  const isRaised = ({ memberID }: AlarmMember) =>
    raised.some((one) => one.alarm === AlarmType.CORRUPT && one.memberID === memberID);
  return lost.length === 0 ? raised : [...raised, ...lost.filter((one) => !isRaised(one))];
}
