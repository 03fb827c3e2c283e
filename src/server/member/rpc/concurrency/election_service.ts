import { EtcdError } from '../../../../shared/api/errors/error.ts';
import { Election } from '../../../../shared/api/gen/election_pb.ts';
import { type Route, unary } from '../../requests/service.ts';
import type { RunningMember } from '../../running_member.ts';
import { withoutCode } from '../hide_store_code.ts';
import { range, writeTxn } from '../kv_service.ts';
import type { LockQueue } from './lock_queue.ts';
import { ownerRange, releaseTxn, valueTxn } from './lock_queue_txns.ts';

/** etcd's Election service except Observe. The keys of the queue contain the proclaimed values. */
export function electionService(member: RunningMember, queue: LockQueue): Route[] {
  return [
    unary(Election.method.campaign, async ({ name, lease: given, value }, context, signal) => {
      const victory = await queue.win({ name, lease: given, value }, context, signal);
      if (victory === null) throw EtcdError.of('electionNotLeader');
      const { key, lease, revision: rev } = victory.waiter;
      // As in etcd, the header is that of the write that joined the election, not of the victory.
      const { entered: header } = victory;
      return { header, leader: { name, key, rev, lease } };
    }),
    unary(Election.method.proclaim, async ({ leader, value }, context) => {
      if (!leader) throw EtcdError.of('leaderNotProvided');
      const lease = await queue.leaseOf(leader.lease, context);
      const waiter = { key: leader.key, lease, revision: leader.rev };
      const { header, succeeded } = await writeTxn(member, valueTxn(waiter, value), context);
      if (!succeeded) throw EtcdError.of('electionNotLeader');
      return { header };
    }),
    unary(Election.method.leader, async ({ name }, context) => {
      const value = ownerRange(name);
      await member.readable({ case: 'requestRange', value }, context);
      const { header, kvs } = await range(member, value, context);
      const [kv] = kvs;
      if (!kv) throw EtcdError.of('electionNoLeader');
      return { header, kv };
    }),
    unary(Election.method.resign, async ({ leader }, context) => {
      if (!leader) throw EtcdError.of('leaderNotProvided');
      const { key, rev: revision } = leader;
      const { header } = await writeTxn(member, releaseTxn({ key, revision }), context);
      return { header };
    }),
  ].map(withoutCode);
}
