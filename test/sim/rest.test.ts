import { describe, expect, it } from 'vitest';
import { Lease } from '../../src/shared/api/gen/rpc_pb.ts';
import { defaults, limits } from '../../src/shared/config.ts';
import { must } from '../../src/shared/lib/assert.ts';
import { utf8 } from '../../src/shared/lib/bytes.ts';
import { CalmCluster } from './calm_cluster.ts';
import type { Instance } from './instance.ts';
import { callMethod, contextOf } from './runtime.ts';

/** The leader is lost at so many moments of the followers' period. */
const MOMENTS = 4;
const WRITE_EVERY_MS = 400;
/** The bounds of docs/reference/guarantees.md. */
const BOUND_MS = { election: 5_000, missedWrite: 6_000, unattended: 31_000 };

/** A cluster with the shipped times and members 25 ms apart, which writes keep awake. */
class Resters extends CalmCluster {
  static async of(size: number): Promise<Resters> {
    const { electionTimeoutMs, heartbeatIntervalMs, quiesceAfterMs } = defaults;
    const times = { electionTimeoutMs, heartbeatIntervalMs, quiesceAfterMs };
    const resters = new Resters(size, { ...times, latencyMs: 25, syncMs: 20 });
    await resters.run(10_000);
    return resters;
  }

  get leader(): Instance {
    return must(this.cluster.leaders[0], 'a leader');
  }

  get followers(): Instance[] {
    const instances = this.cluster.members.map(({ current }) => must(current, 'an instance'));
    return instances.filter((instance) => instance !== this.leader);
  }

  grant(): void {
    const context = contextOf(this.world.plan);
    callMethod(this.leader, Lease.method.leaseGrant, { TTL: 60n }, context, () => {});
  }

  /** Stands for a watcher, of which the scheduler knows only that it exists. */
  watchAt({ runtime }: Instance): void {
    Object.defineProperty(runtime.watches, 'isWatched', { value: true });
  }

  /** Writes for longer than a period, and then until all followers rest and `done` holds. */
  async work(moment: number, done = () => true): Promise<void> {
    const { world } = this;
    let isOver = false;
    const write = () => {
      if (isOver) return;
      this.put(`key ${world.nowUs}`);
      world.after(WRITE_EVERY_MS, write);
    };
    write();
    await this.run(limits.restWatchdogMs * (1 + moment / MOMENTS));
    await this.msUntil(() => done() && this.followers.every(({ node }) => node.isResting));
    isOver = true;
  }

  loseLeader(): void {
    must(this.cluster.find(this.leader.id), 'a member').retire();
  }

  async msUntil(done: () => boolean): Promise<number> {
    const { nowUs } = this.world;
    await this.world.run(nowUs + 60_000_000, done);
    expect(done()).toBe(true);
    return (this.world.nowUs - nowUs) / 1_000;
  }
}

describe.each([3, 5])('the leader of %i members is lost while its followers rest', (size) => {
  const watchAll = (resters: Resters) => resters.followers.map((it) => resters.watchAt(it));

  async function expectOneVote(begin: (resters: Resters) => void, boundMs: number): Promise<void> {
    for (let moment = 0; moment < MOMENTS; moment++) {
      const resters = await Resters.of(size);
      begin(resters);
      await resters.work(moment);
      const { term } = resters.leader.node.soft;
      resters.loseLeader();
      const tookMs = await resters.msUntil(() => resters.cluster.leaders.length > 0);
      expect(tookMs, `moment ${moment}`).toBeLessThan(boundMs);
      expect(resters.leader.node.soft.term, `moment ${moment}`).toBe(term + 1);
    }
  }

  it('beside a lease, and the first vote elects the next one in time', () =>
    expectOneVote((resters) => resters.grant(), BOUND_MS.election));

  it('beside watchers, and the first vote elects the next one in time', () =>
    expectOneVote(watchAll, BOUND_MS.election));

  it('and nothing waits, and the first vote elects the next one in time', () =>
    expectOneVote(() => {}, BOUND_MS.unattended));

  it('and the only watcher gets the write that its follower has missed', async () => {
    const resters = await Resters.of(size);
    const [watched, ...others] = resters.followers as [Instance, ...Instance[]];
    resters.watchAt(watched);
    // The worst case: the follower's alarm has just found the leader alive, and no other is near.
    const isQuietFor =
      (ms: number) =>
      ({ owner }: Instance) =>
        (owner.wakeupInMs ?? 0) > ms;
    const isWorst = () =>
      isQuietFor(limits.restWatchdogMs - 50)(watched) &&
      others.every(isQuietFor(BOUND_MS.missedWrite));
    await resters.work(0, isWorst);
    resters.world.faulty = true;
    resters.cluster.network.cut(resters.leader.id, watched.id);
    const hasWrite = ({ node }: Instance) => Boolean(node.machine.reads.summary(utf8('missed')));
    resters.put('missed');
    await resters.msUntil(() => others.every((it) => hasWrite(it) && it.node.isResting));
    resters.loseLeader();
    const tookMs = await resters.msUntil(() => hasWrite(watched));
    expect(tookMs).toBeLessThan(BOUND_MS.missedWrite);
  });
});
