import { Code, EtcdError } from '../../../shared/api/errors/error.ts';
import {
  AlarmRequest_AlarmAction,
  AlarmType,
  Maintenance,
} from '../../../shared/api/gen/rpc_pb.ts';
import { limits } from '../../../shared/config.ts';
import { isNoAlarm } from '../../state/validate.ts';
import { idFromUint64 } from '../identity.ts';
import { SnapshotStream } from '../maintenance/snapshot_rpc.ts';
import { hashKeys, hashTables } from '../maintenance/state_hash.ts';
import { type Route, type StreamRoute, stream, unary } from '../requests/service.ts';
import type { RunningMember } from '../running_member.ts';
import { downgrade } from './downgrade.ts';
import { alarmsOf, statusOf } from './status.ts';

/** The unary methods of etcd's Maintenance service. */
export function maintenanceService(member: RunningMember): Route[] {
  const { environment, node } = member;
  return [
    unary(Maintenance.method.status, async ({ memberID, agoMs }) => {
      const status = await statusOf(member, memberID);
      if (agoMs > 0) status.earlierRevision = BigInt(member.earlierRevisions.before(agoMs));
      return status;
    }),
    unary(Maintenance.method.alarm, async (request, context) => {
      if (request.action === AlarmRequest_AlarmAction.GET) {
        await member.consensus.linearizable(context);
        const alarms = alarmsOf(member).filter(
          ({ alarm }) => request.alarm === AlarmType.NONE || alarm === request.alarm,
        );
        return { header: member.header(), alarms };
      }
      if (isNoAlarm(request)) {
        throw new EtcdError(Code.invalidArgument, 'etcdserver: no alarm type given');
      }
      return member.commit({ case: 'alarm', value: request }, context);
    }),
    // As in etcd, the hash is that of this member alone, so that clients can compare members.
    unary(Maintenance.method.hashKV, async (request) => {
      const revision = Number(request.revision);
      const { hash, compactRevision, hashRevision } = await hashKeys(environment, node, revision);
      return {
        header: member.header(),
        hash,
        compactRevision: BigInt(compactRevision),
        hashRevision: BigInt(hashRevision),
      };
    }),
    unary(Maintenance.method.hash, async () => {
      const { hash } = await hashTables(environment, node);
      return { header: member.header(), hash };
    }),
    // The platform reclaims free pages itself, and its SQLite forbids VACUUM. So this only flushes
    // and waits for the compaction. As in etcd, the response has no header.
    unary(Maintenance.method.defragment, async () => {
      node.guard(() => node.machine.flush());
      await member.compaction.run();
      return {};
    }),
    unary(Maintenance.method.downgrade, (request, context) => downgrade(member, request, context)),
    unary(Maintenance.method.moveLeader, async (request, context) => {
      const { raft } = node.status;
      if (raft.role !== 'leader') {
        if (!request.forward) throw EtcdError.of('notLeader');
        return member.leaderClient.call(Maintenance.method.moveLeader, request, context);
      }
      const target = idFromUint64(request.targetID);
      if (!raft.confState.voters.includes(target)) throw EtcdError.of('badLeaderTransferee');
      await member.leadershipTransfer.to(target);
      return { header: member.header() };
    }),
  ];
}

/** The Snapshot method, which streams a copy of this member's state. */
export function snapshotService({ environment, node }: RunningMember): StreamRoute {
  const open = new Set<{ snapshot?: SnapshotStream }>();
  return stream(Maintenance.method.snapshot, (sink) => {
    for (const each of open) if (each.snapshot?.isOver) open.delete(each);
    if (open.size >= limits.clientSnapshotsMax) throw EtcdError.of('tooManySnapshots');
    const own: { snapshot?: SnapshotStream } = {};
    open.add(own);
    let isRequested = false;
    const start = () => {
      if (open.has(own)) own.snapshot = new SnapshotStream(environment, node, sink);
      if (isRequested) own.snapshot?.pump();
    };
    if (node.machine.isTorn)
      node
        .whenWhole()
        .then(start)
        .catch((error) => sink.end(error));
    else start();
    const begin = () => {
      if (!isRequested) own.snapshot?.pump();
      isRequested = true;
    };
    const closed = () => {
      open.delete(own);
      own.snapshot?.close();
    };
    // The request has no fields, so an empty body is also a request.
    return { receive: begin, halfClosed: begin, closed };
  });
}
