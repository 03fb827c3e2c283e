import { create } from '@bufbuild/protobuf';
import type { CallContext } from '../../api/call.ts';
import { EtcdError } from '../../api/error.ts';
import {
  CampaignResponseSchema,
  Election,
  LeaderResponseSchema,
  ProclaimResponseSchema,
  ResignResponseSchema,
} from '../../api/gen/election_pb.ts';
import { withoutCode } from './hide_store_code.ts';
import { range, writeTxn } from './kv_service.ts';
import type { LockQueue } from './lock_queue.ts';
import { ownerRange, releaseTxn, valueTxn } from './lock_queue_txns.ts';
import type { RunningMember } from './running_member.ts';
import { longRunning, type Route, unary } from './service.ts';

/** etcd's Election service except Observe. The keys of the queue contain the proclaimed values. */
export function electionService(member: RunningMember, queue: LockQueue): Route[] {
  return [
    longRunning(Election.method.campaign, ({ name, lease: given, value }, context, signal) =>
      withoutCode(async () => {
        const victory = await queue.win({ name, lease: given, value }, context, signal);
        if (victory === null) throw EtcdError.of('electionNotLeader');
        const { key, lease, revision: rev } = victory.waiter;
        // As in etcd, the header is that of the write that joined the election, not of the victory.
        const { entered: header } = victory;
        return create(CampaignResponseSchema, { header, leader: { name, key, rev, lease } });
      }),
    ),
    unary(Election.method.proclaim, ({ leader, value }, context) =>
      withoutCode(async () => {
        if (!leader) throw EtcdError.of('leaderNotProvided');
        const lease = await queue.leaseOf(leader.lease, context);
        const waiter = { key: leader.key, lease, revision: leader.rev };
        const { header } = await proclaim(member, waiter, value, context);
        return create(ProclaimResponseSchema, { header });
      }),
    ),
    unary(Election.method.leader, ({ name }, context) =>
      withoutCode(async () => {
        await member.consensus.linearizable(context);
        const { header, kvs } = range(member, ownerRange(name), context);
        const [kv] = kvs;
        if (!kv) throw EtcdError.of('electionNoLeader');
        return create(LeaderResponseSchema, { header, kv });
      }),
    ),
    unary(Election.method.resign, ({ leader }, context) =>
      withoutCode(async () => {
        if (!leader) throw EtcdError.of('leaderNotProvided');
        const { key, rev: revision } = leader;
        const { header } = await writeTxn(member, releaseTxn({ key, revision }), context);
        return create(ResignResponseSchema, { header });
      }),
    ),
  ];
}

/** @throws EtcdError `election: not leader` if the leader's key no longer exists */
async function proclaim(
  member: RunningMember,
  waiter: { key: Uint8Array; lease: bigint; revision: bigint },
  value: Uint8Array,
  context: CallContext,
) {
  const response = await writeTxn(member, valueTxn(waiter, value), context);
  if (!response.succeeded) throw EtcdError.of('electionNotLeader');
  return response;
}
