import { create } from '@bufbuild/protobuf';
import { describe, expect, it } from 'vitest';
import type { EtcdServer } from '../../src/server/member/etcd_server.ts';
import { V2ChangeSchema, V2Method } from '../../src/shared/api/gen/command_pb.ts';
import { Lease, PutRequestSchema } from '../../src/shared/api/gen/rpc_pb.ts';
import { limits } from '../../src/shared/config.ts';
import { must } from '../../src/shared/lib/assert.ts';
import { CalmCluster } from './calm_cluster.ts';
import type { Member } from './member.ts';
import { callMethod, contextOf } from './runtime.ts';

const TTL_MS = 15_000;
/** The allowance of docs/reference/guarantees.md for an election and a write. */
const ELECTION_MS = 6_000;
const QUIESCE_AFTER_MS = 1_000;
const FALL_ASLEEP_MS = 3 * QUIESCE_AFTER_MS;

const serverOf = ({ current }: Member): EtcdServer => must(current, 'an instance').runtime;

/** A cluster that has slept before, so that a member that restarts begins asleep. */
class Sleepers extends CalmCluster {
  static async of(size: number): Promise<Sleepers> {
    const times = { electionTimeoutMs: 1_000, heartbeatIntervalMs: 200, requestTimeoutMs: 7_000 };
    const sleepers = new Sleepers(size, { ...times, quiesceAfterMs: QUIESCE_AFTER_MS });
    await sleepers.run(10_000);
    return sleepers;
  }

  /** The leader first. */
  get roles(): [Member, Member, Member] {
    const leads = (member: Member) => Number(serverOf(member).lessor.leading);
    return this.cluster.members.toSorted((a, b) => leads(b) - leads(a)) as never;
  }

  isolate({ id }: Member): void {
    this.world.faulty = true;
    for (const other of this.cluster.members) {
      this.cluster.network.cut(id, other.id);
      this.cluster.network.cut(other.id, id);
    }
  }

  /** The number of events in that time. */
  async eventsIn(ms: number): Promise<number> {
    const before = this.world.trace.count;
    await this.run(ms);
    return this.world.trace.count - before;
  }

  grant(ttlMs: number): void {
    const leader = must(this.cluster.leaders[0], 'a leader');
    const request = { TTL: BigInt(ttlMs / 1000) };
    callMethod(leader, Lease.method.leaseGrant, request, contextOf(this.world.plan), () => {});
  }

  putV2(ttlMs: number): void {
    const leader = must(this.cluster.leaders[0], 'a leader');
    const expirationMs = BigInt(leader.wallClockMs() + ttlMs);
    const value = create(V2ChangeSchema, { method: V2Method.PUT, path: '/1/a', expirationMs });
    leader.step('proposes', null, () =>
      leader.node.propose({ case: 'v2Change', value }, ttlMs, () => {}),
    );
  }
}

describe.each([
  {
    what: 'a lease',
    begin: (sleepers: Sleepers) => sleepers.grant(TTL_MS),
    exists: (member: Member) => serverOf(member).machine.leaseCount > 0,
    boundMs: 2 * TTL_MS + ELECTION_MS,
  },
  {
    what: 'a node of v2',
    begin: (sleepers: Sleepers) => sleepers.putV2(TTL_MS),
    exists: (member: Member) => serverOf(member).machine.v2.nextExpirationMs !== null,
    boundMs: TTL_MS + ELECTION_MS,
  },
])('$what ends without a further request', ({ begin, exists, boundMs }) => {
  it.each(['dead', 'cut off'])('although the sleeping leader is %s', async (fault) => {
    const sleepers = await Sleepers.of(3);
    const [leader, follower] = sleepers.roles;
    begin(sleepers);
    await sleepers.run(FALL_ASLEEP_MS);
    expect([exists(follower), serverOf(follower).node.isQuiescent]).toEqual([true, true]);
    if (fault === 'dead') leader.retire();
    else sleepers.isolate(leader);
    await sleepers.run(boundMs);
    expect(serverOf(follower).node.soft.leader).not.toBe(leader.id);
    expect(exists(follower)).toBe(false);
  });

  it.each([1, 3])('although all %i members were reset before they slept', async (size) => {
    const sleepers = await Sleepers.of(size);
    const [member] = sleepers.roles;
    begin(sleepers);
    await sleepers.run(limits.viewPauseMs * 0.9);
    expect([exists(member), serverOf(member).node.isQuiescent]).toEqual([true, false]);
    for (const each of sleepers.cluster.members) each.crash();
    await sleepers.run(limits.pendingWatchdogMs + TTL_MS + ELECTION_MS);
    expect(exists(member)).toBe(false);
  });
});

it('followers let the cluster sleep until its lease is due', async () => {
  const sleepers = await Sleepers.of(3);
  sleepers.grant(300_000);
  await sleepers.run(10_000);
  expect(await sleepers.eventsIn(280_000)).toBe(0);
});

it('a leader that stops before the checkpoint of a lease leaves no timer', async () => {
  const sleepers = await Sleepers.of(1);
  const { world, roles } = sleepers;
  sleepers.grant(2 * limits.longLeaseMs);
  await world.run(Infinity, () => serverOf(roles[0]).machine.leaseCount > 0);
  roles[0].removalReported();
  await sleepers.run(TTL_MS);
  expect(await sleepers.eventsIn(TTL_MS)).toBe(0);
});

it('a member that missed a wake catches up although the others were reset', async () => {
  const sleepers = await Sleepers.of(3);
  const [leader, follower, absent] = sleepers.roles;
  const { revision } = serverOf(absent).machine;
  sleepers.isolate(absent);
  sleepers.put('a');
  await sleepers.run(FALL_ASLEEP_MS);
  leader.retire();
  follower.crash();
  sleepers.cluster.network.healAll();
  await sleepers.run(limits.watchdogMs + ELECTION_MS);
  expect(serverOf(absent).machine.revision).toBe(revision + 1);
});

it('a wake without a write keeps the record by which reads leave the cluster asleep', async () => {
  const sleepers = await Sleepers.of(3);
  const [member] = sleepers.roles;
  member.crash();
  await sleepers.run(FALL_ASLEEP_MS);
  const put = { case: 'put', value: create(PutRequestSchema, { key: new Uint8Array(1) }) } as const;
  member.current?.step('writes', null, () => serverOf(member).node.propose(put, TTL_MS, () => {}));
  await sleepers.run(FALL_ASLEEP_MS);
  member.current?.step('wakes', null, () => serverOf(member).node.barrier(TTL_MS, () => {}));
  await sleepers.run(FALL_ASLEEP_MS);
  expect(serverOf(member).environment.disk.load().sleep).not.toBeNull();
});

describe('a sleeping member', () => {
  /** A client requires a leader at a follower, and the cluster sleeps again. */
  async function required(waiting: 'request' | 'socket'): Promise<[Sleepers, Member, () => void]> {
    const sleepers = await Sleepers.of(3);
    const [, follower] = sleepers.roles;
    const { quorumCheck } = serverOf(follower);
    const end = quorumCheck.repeatFor(waiting);
    follower.current?.step('opens a stream', null, () => quorumCheck.checkNow());
    await sleepers.run(FALL_ASLEEP_MS);
    return [sleepers, follower, end];
  }

  it.each(['request', 'socket'] as const)('notices a cut while a %s waits', async (waiting) => {
    const [sleepers, follower] = await required(waiting);
    sleepers.isolate(follower);
    await sleepers.run(limits.quorumCheckMs + 2_000);
    const { node } = serverOf(follower);
    expect([node.soft.leader, node.isQuiescent]).toEqual([null, false]);
  });

  it('checks rarely for an idle socket, and no more after it has closed', async () => {
    const [sleepers, , end] = await required('socket');
    const oneCheck = await sleepers.eventsIn(limits.quorumCheckMs + FALL_ASLEEP_MS);
    await sleepers.run(2 * limits.quorumCheckMsMax);
    const later = await sleepers.eventsIn(limits.quorumCheckMsMax + FALL_ASLEEP_MS);
    expect(later).toBeGreaterThan(0);
    expect(later).toBeLessThan(3 * oneCheck);
    end();
    await sleepers.run(limits.quorumCheckMsMax + 10_000);
    expect(await sleepers.eventsIn(limits.quorumCheckMsMax + 10_000)).toBe(0);
  });
});
