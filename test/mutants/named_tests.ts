import { SILENT_LEADER_MUTANTS } from './silent_leader.ts';

/** A test that `npm test` passes, and that must fail with a mutant. */
export interface NamedTest {
  readonly mutant: string;
  readonly file: string;
  readonly title: string;
}

/** For the mutants of code that the simulator does not run, or of cases that it rarely reaches. */
export const NAMED_TESTS: readonly NamedTest[] = [
  {
    mutant: 'implied-term-forgotten',
    file: 'test/sim/lone_member.test.ts',
    title: 'a lone member writes its term, vote, epoch and sleep only to its log',
  },
  {
    mutant: 'implied-epoch-unchecked',
    file: 'test/sim/lone_member.test.ts',
    title: 'an epoch that has led no term is not lost in the count',
  },
  {
    mutant: 'sleep-hides-a-task',
    file: 'test/sim/lone_member.test.ts',
    title: 'a lease ends that no instance has applied before a crash',
  },
  {
    mutant: 'sleep-outlasts-a-join',
    file: 'test/sim/lone_member.test.ts',
    title: 'the entries behind a second member are not committed by the sleep of the first',
  },
  {
    mutant: 'downgrade-leaves-rows-out',
    file: 'test/sim/lone_member.test.ts',
    title: 'a downgrade writes the rows that earlier releases read',
  },
  {
    mutant: 'sleep-always-lasts',
    file: 'test/integration/resets.test.ts',
    title: 'the end of a key',
  },
  {
    mutant: 'sleep-hides-a-backup',
    file: 'test/integration/resets.test.ts',
    title: 'the backup of a first change',
  },
  {
    mutant: 'tasks-before-the-log',
    file: 'test/integration/resets.test.ts',
    title: 'a backup, if no sleep lasts',
  },
  {
    mutant: 'candidate-drops-the-alarm',
    file: 'test/integration/resets.test.ts',
    title: 'a backup, after an earlier reset',
  },
  {
    mutant: 'token-without-alarm',
    file: 'test/integration/resets.test.ts',
    title: 'the removal of a token',
  },
  {
    mutant: 'samples-not-replayed',
    file: 'test/integration/resets.test.ts',
    title: 'the compaction of a further change',
  },
  {
    mutant: 'listed-range-unguarded',
    file: 'test/integration/records_model.test.ts',
    title: 'each result of seed 1 fits one order of the writes',
  },
  ...SILENT_LEADER_MUTANTS.map(({ name, title }) => ({
    mutant: name,
    file: 'src/server/raft/silent_leader.test.ts',
    title,
  })),
  {
    mutant: 'removed-leader-retries',
    file: 'test/sim/sleep.test.ts',
    title: 'a leader that stops before the checkpoint of a lease leaves no timer',
  },
  {
    mutant: 'deletion-needs-room',
    file: 'src/server/state/mvcc/past/tombstone_search.test.ts',
    title: 'does not grow by a deletion, and has its own version until the compaction',
  },
  {
    mutant: 'no-takeover',
    file: 'test/integration/sleep.test.ts',
    title: 'a follower compacts for a leader that is lost in its sleep',
  },
  {
    mutant: 'fence-writes-same-bytes',
    file: 'src/server/member/raft_node/fencing.test.ts',
    title: 'reads its storage, and sometimes changes a row',
  },
  {
    mutant: 'alarm-given-up',
    file: 'src/server/object/platform/member_alarm.test.ts',
    title: 'the last failure leaves an alarm, also if the count is unknown',
  },
  {
    mutant: 'short-wakes-never-tick',
    file: 'src/server/member/scheduler.test.ts',
    title: 'gets an alarm within its slack, and runs in the briefest wake',
  },
  {
    mutant: 'held-clock-trusted',
    file: 'src/server/member/platform/timers.test.ts',
    title: 'is trusted only before the earliest pending timer',
  },
  {
    mutant: 'replica-age-not-passed-on',
    file: 'src/server/replica/replica_server.test.ts',
    title: 'count the age of the first replica at the others',
  },
  {
    mutant: 'cache-key-without-cluster',
    file: 'src/server/gateway/members/read_cache.test.ts',
    title: 'serves no other credential, encoding, request or cluster',
  },
  {
    mutant: 'page-tag-without-count',
    file: 'src/server/gateway/keys/entity_tag.test.ts',
    title: 'the tag of a page changes when any key but the newest is deleted',
  },
  {
    mutant: 'restore-does-not-wait',
    file: 'test/integration/read_leases.test.ts',
    title: 'a restore outlasts the read leases',
  },
  {
    mutant: 'deletion-does-not-wait',
    file: 'test/integration/read_leases.test.ts',
    title: 'a deletion outlasts the read leases',
  },
  {
    mutant: 'no-hysteresis',
    file: 'src/server/replica/pool.test.ts',
    title: 'rises with the calls up to the maximum, and falls a minute after them',
  },
  {
    mutant: 'compaction-from-the-start',
    file: 'src/server/state/mvcc/compaction.test.ts',
    title: 'reads the same rows beside ten times as many keys and as much newer history',
  },
  {
    mutant: 'compaction-in-one-event',
    file: 'test/integration/size.test.ts',
    title: 'in a compaction of keys that are overwritten in turn',
  },
  {
    mutant: 'deletion-in-one-event',
    file: 'test/integration/size.test.ts',
    title: 'in a deletion of expiring keys that a client watches',
  },
  {
    mutant: 'scan-in-one-event',
    file: 'test/integration/size.test.ts',
    title: 'in reads of all keys, alone and in a transaction',
  },
  {
    mutant: 'snapshot-copies-tables',
    file: 'test/integration/size.test.ts',
    title: 'when a lease with many keys is listed, saved, and expires',
  },
  {
    mutant: 'small-keys-take-no-room',
    file: 'src/server/state/mvcc/response_room.test.ts',
    title: 'many small keys are packed, and too many are refused',
  },
  {
    mutant: 'no-dry-run',
    file: 'src/server/state/long_command.test.ts',
    title: 'changes nothing if its last operation fails',
  },
  {
    mutant: 'half-a-deletion-is-read',
    file: 'test/integration/size.test.ts',
    title: 'shows no part of itself, and ends after a reset without a request',
  },
  {
    mutant: 'timeouts-run-in-a-long-entry',
    file: 'test/sim/long_apply.test.ts',
    title: 'a deletion that outlasts all timeouts succeeds, and ends no term and no lease',
  },
  {
    mutant: 'restore-applies-the-log',
    file: 'test/integration/size.test.ts',
    title: 'does not continue for the status of a restore',
  },
  {
    mutant: 'v2-directories-expire-together',
    file: 'src/server/state/v2/node_tree.test.ts',
    title: 'one expiry ends with its first directory that has children',
  },
];
