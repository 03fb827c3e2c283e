/**
 * Random interleavings on a small scale: loss, repetition, reordering, crashes, slow disks. The
 * simulator in test/sim goes further; this one runs in a second beside the code.
 */

import { encodeConfChange } from '../../../src/server/raft/conf_change_codec.ts';
import {
  type ConfChange,
  ConfChangeError,
  changeConfState,
  membersOf,
} from '../../../src/server/raft/configuration.ts';
import {
  type Entry,
  EntryKind,
  type MemberId,
  type Message,
} from '../../../src/server/raft/message.ts';
import { assert, must } from '../../../src/shared/lib/assert.ts';
import { intBetween, type Prng, seededPrng } from '../../../src/shared/lib/prng.ts';
import { MemoryDisk, memberId, type TestMember, TestNetwork, type TestOptions } from './cluster.ts';

const EVENTS = 1_500;

interface Run {
  readonly net: TestNetwork;
  readonly prng: Prng;
  /** What was applied anywhere, by index: it may never differ (L3). */
  readonly committed: Map<number, string>;
  readonly leaders: Map<number, string>;
  readonly readFloor: Map<number, { member: TestMember; floor: number; raft: unknown }>;
  nextRead: number;
  readsAnswered: number;
  nextValue: number;
}

function startRun(seed: number, options: TestOptions): Run {
  const prng = seededPrng(seed);
  const size = intBetween(prng, 1, 5);
  const overrides = {
    leaderSilenceMs: 50,
    ...options,
    prng,
    inflightAppendsMax: intBetween(prng, 1, 4),
    appendBytesMax: intBetween(prng, 100, 400),
    cacheBytesMax: intBetween(prng, 200, 5_000),
    applyBytesMax: intBetween(prng, 100, 2_000),
    quiesceAfterMs: intBetween(prng, 0, 1) * 500,
  };
  const net = TestNetwork.ofVoters(size, overrides);
  const confState = must(net.members.get(memberId(1)), 'the first member').disk.confState;
  // Members that are not in the configuration yet.
  for (let n = size + 1; n <= 5; n++) net.add(memberId(n), new MemoryDisk(confState), overrides);
  for (const member of net.members.values()) member.autoPersist = false;
  const maps = { committed: new Map(), leaders: new Map(), readFloor: new Map() };
  return { net, prng, ...maps, nextRead: 1, readsAnswered: 0, nextValue: 1 };
}

function pick<T>(prng: Prng, items: readonly T[]): T {
  return items[intBetween(prng, 0, items.length - 1)] as T;
}

function describeEntry({ term, data }: Entry): string {
  return `${term}:${new TextDecoder().decode(data)}`;
}

/** The largest index any member has handed out: a read that begins now must not be older. */
function commitFloor(run: Run): number {
  return Math.max(0, ...run.committed.keys());
}

function check(run: Run): void {
  for (const member of run.net.members.values()) {
    const { role, term, id } = member.raft.status;
    if (role === 'leader') {
      assert((run.leaders.get(term) ?? id) === id, `E1: two leaders in term ${term}`);
      run.leaders.set(term, id);
    }
    for (const item of member.applied.splice(0)) {
      const text = describeEntry(item);
      assert((run.committed.get(item.index) ?? text) === text, `L3: index ${item.index} differs`);
      run.committed.set(item.index, text);
    }
    for (const [id, index] of member.reads) {
      const read = run.readFloor.get(id);
      const stale = read?.raft === member.raft && index < read.floor;
      assert(!stale, `R1: read ${id} at ${index}, floor ${read?.floor}`);
      run.readsAnswered++;
    }
    member.reads.clear();
  }
}

type Event = (run: Run, member: TestMember) => void;

/** How often each thing happens, in relation to the others. */
const WEIGHTED: readonly (readonly [number, Event])[] = [
  [450, deliverOne],
  [250, (_run, member) => member.confirm()],
  [80, tick],
  [100, (run, member) => member.propose(`v${run.nextValue++}`)],
  [60, read],
  [15, (_run, member) => member.restart()],
  [5, (_run, member) => member.step({ type: 'campaign' })],
  [5, (run, member) => member.step({ type: 'unreachable', peer: anyId(run) })],
  [3, (run, member) => member.step({ type: 'transferLeadership', to: anyId(run) })],
  [10, (run, member) => compact(run.net.leader ?? member)],
  [10, (run, member) => moveSnapshots(run, run.net.leader ?? member)],
  [15, (run, member) => changeMembers(run, run.net.leader ?? member)],
  [3, (run) => run.net.isolate(intBetween(run.prng, 1, run.net.members.size))],
  [5, heal],
];

function perturb(run: Run): void {
  const { net, prng } = run;
  const member = pick(prng, [...net.members.values()]);
  const total = WEIGHTED.reduce((sum, [weight]) => sum + weight, 0);
  let dice = intBetween(prng, 1, total);
  for (const [weight, event] of WEIGHTED) {
    dice -= weight;
    if (dice > 0) continue;
    event(run, member);
    return;
  }
}

function heal({ net }: Run): void {
  net.lose = () => false;
}

function deliverOne(run: Run): void {
  const { net, prng } = run;
  if (net.queue.length === 0) return;
  const at = Math.min(net.queue.length - 1, Math.floor(prng.next() ** 3 * net.queue.length));
  const [message] = net.queue.splice(at, 1) as [Message];
  const fate = prng.next();
  if (fate < 0.05) return;
  if (fate < 0.15) net.queue.push(message);
  net.queue.unshift(message);
  net.deliverNext();
}

function tick(run: Run): void {
  run.net.nowMs += intBetween(run.prng, 1, 150);
  for (const member of run.net.members.values()) {
    if (member.deadlineMs !== null && member.deadlineMs <= run.net.nowMs)
      member.step({ type: 'tick' });
  }
}

function anyId(run: Run): string {
  return pick(run.prng, [...run.net.members.keys()]);
}

function compact(member: TestMember): void {
  const { applied } = member.disk;
  if (applied <= member.disk.snapshot.index) return;
  member.disk.compact(applied);
  member.step({ type: 'compact', index: applied });
}

/** Plays the raft node: completes the transfers that the core has requested, or fails them. */
function sendSnapshot(member: TestMember, to: MemberId, ok = true): void {
  const index = member.disk.applied;
  const term = member.disk.term(index);
  member.step({ type: 'snapshotStatus', to, index, term, ok, transferId: `${to}@${index}` });
}

function moveSnapshots(run: Run, member: TestMember): void {
  for (const to of member.snapshotsWanted.splice(0)) {
    sendSnapshot(member, to, run.prng.next() < 0.8);
  }
}

function leaderOfHighestTerm(net: TestNetwork): TestMember | null {
  const leaders = [...net.members.values()].filter(({ raft }) => raft.status.role === 'leader');
  return leaders.sort((a, b) => b.raft.status.term - a.raft.status.term)[0] ?? null;
}

function changeMembers(run: Run, member: TestMember): void {
  const { prng } = run;
  const transition = pick(prng, ['auto', 'jointImplicit', 'jointExplicit'] as const);
  const changes = Array.from({ length: intBetween(prng, 0, 3) }, () => ({
    type: pick(prng, ['addVoter', 'addVoter', 'addLearner', 'remove'] as const),
    id: anyId(run),
  }));
  const data = encodeConfChange({ transition, changes });
  if (!keepsThreeVoters(member, { transition, changes })) return;
  member.step({ type: 'propose', proposals: [{ kind: EntryKind.confChange, data }] });
}

/**
 * A change of two voters to one is out of scope: when its last message is lost, neither can lead
 * (documented in etcd-io/raft as well), so the group would not converge.
 */
function keepsThreeVoters(member: TestMember, change: ConfChange): boolean {
  try {
    const { voters } = changeConfState(member.raft.status.confState, change);
    return voters.length >= 3;
  } catch (error) {
    if (error instanceof ConfChangeError) return false;
    throw error;
  }
}

function read(run: Run, member: TestMember): void {
  const id = run.nextRead++;
  run.readFloor.set(id, { member, floor: commitFloor(run), raft: member.raft });
  member.step({ type: 'read', id });
}

export function chaos(seed: number, options: TestOptions = {}): Run {
  const run = startRun(seed, options);
  for (let i = 0; i < EVENTS; i++) {
    perturb(run);
    check(run);
  }
  return run;
}

/** All faults end: one leader, equal logs, and a new write everywhere (V1, V2, V3). */
export function converge(run: Run): void {
  const { net } = run;
  net.lose = () => false;
  for (const member of net.members.values()) {
    member.autoPersist = true;
    member.confirm();
  }
  for (let i = 0; i < 10; i++) {
    net.advance(1_000);
    for (const member of net.members.values()) {
      // Instances that ended took their transfers with them.
      const { role, progress } = member.raft.status;
      if (role !== 'leader') member.snapshotsWanted.length = 0;
      for (const id of member.snapshotsWanted.splice(0)) {
        if (progress.get(id)?.state === 'snapshot') sendSnapshot(member, id);
      }
    }
  }
  check(run);
  const leader = leaderOfHighestTerm(net);
  assert(leader !== null, 'V1: no leader');
  leader.propose('last');
  net.advance(2_000);
  const { lastIndex, confState } = leader.raft.status;
  for (const id of membersOf(confState)) {
    const { applied } = must(net.members.get(id), 'a member').raft.status;
    assert(applied === lastIndex, `V3: ${id} stays behind: ${applied} of ${lastIndex}`);
  }
  check(run);
}
