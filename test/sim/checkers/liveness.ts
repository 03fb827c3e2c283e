import { create } from '@bufbuild/protobuf';
import type { EtcdError } from '../../../src/shared/api/errors/error.ts';
import { LeaseGrantRequestSchema, RangeRequestSchema } from '../../../src/shared/api/gen/rpc_pb.ts';
import { limits } from '../../../src/shared/config.ts';
import { utf8 } from '../../../src/shared/lib/bytes.ts';
import type { Clients } from '../clients.ts';
import type { Cluster } from '../cluster.ts';
import type { Instance } from '../instance.ts';
import type { Member } from '../member.ts';
import { LATENESS_MAX } from '../network.ts';
import { clockRatesOf, isWhole } from '../plan.ts';
import { holds } from '../violation.ts';
import type { Goal } from '../workloads/workload.ts';
import type { World } from '../world.ts';
import type { Checkers } from './checkers.ts';

/** How many election timeouts the cluster may take to elect a leader that all members follow. */
const ELECTIONS = 10;

/** The last timers of the services, such as the deadlines of requests, are over after this time. */
const SERVICE_TIMERS_MS = 30_000;

/** No workload grants this lease, and it outlasts the run. */
const LAST_LEASE = { ID: 2n ** 62n, TTL: 60n };

/**
 * V1 to V5: once the faults end, the cluster recovers completely, soon, and without intervention.
 */
export class LivenessChecker {
  readonly #world: World;
  readonly #cluster: Cluster;
  readonly #clients: Clients;
  readonly #checkers: Checkers;

  constructor(world: World, cluster: Cluster, clients: Clients) {
    this.#world = world;
    this.#cluster = cluster;
    this.#clients = clients;
    this.#checkers = cluster.checkers;
  }

  /** The members that must recover: those of the last configuration whose disks exist. */
  get #members(): readonly Member[] {
    const { voters, learners } = this.#checkers.configurations.current;
    const belongs = ({ id }: Member) => voters.includes(id) || learners.includes(id);
    return this.#cluster.members.filter(belongs);
  }

  /** The time to commit what the faults have left in the logs, if each message has one entry. */
  get #backlogMs(): number {
    const { latencyMs, syncMs } = this.#world.plan;
    const ends = this.#members.map(({ current }) => current?.disk.live.lastIndex ?? 0);
    const entries = Math.max(0, Math.max(...ends) - this.#checkers.committed.lastIndex);
    return entries * (2 * latencyMs + syncMs);
  }

  /** Runs the cluster until it has recovered. @throws Violation */
  async check(goals: readonly Goal[]): Promise<void> {
    this.#clients.stop();
    // A request would wake a sleeping cluster, and so hide an alarm that is missing.
    if (this.#world.plan.quiesceAfterMs > 0) await this.#attains(goals, limits.watchdogMs);
    // Members that were reset may sleep until their watchdogs ring.
    const alarmMs = this.#world.plan.quiesceAfterMs > 0 ? limits.watchdogMs : 0;
    await this.#reaches('V1', 'one leader that all follow', () => this.#hasOneLeader(), alarmMs);
    await this.#reaches('V2', 'an answer for every request', () => this.#clients.openCount === 0);
    // A member that catches up by a snapshot cannot report the outcome of its clients' writes.
    await this.#reaches('V3', 'equal members', () => this.#areEqual(), alarmMs);
    await this.#serves();
    await this.#attains(goals, 0);
    await this.#reaches('V3', 'equal members again', () => this.#areEqual());
    await this.#reaches('V8', 'logs within their limits', () => this.#areLogsCompacted());
    for (const member of this.#members) {
      const { machine } = instanceOf(member).node;
      this.#checkers.state.deepCheck(`member ${member.number}`, machine, 'V5');
    }
    // A leader stays awake for a member that is behind, until the operator removes it.
    const { voters, learners } = this.#checkers.configurations.current;
    const areAllThere = this.#members.length === voters.length + learners.length;
    if (this.#world.plan.quiesceAfterMs === 0 || !areAllThere) return;
    await this.#sleeps();
    if (voters.length >= 3) await this.#replacesLostLeader();
  }

  /** V12: beside a lease, resting followers replace a lost leader in time, without a call. */
  async #replacesLostLeader(): Promise<void> {
    const [world, members] = [this.#world, this.#members];
    // Clocks that are hours apart put the alarms of two members into the same phase by chance.
    if (new Set(members.map((member) => member.wallClockMs())).size > 1) return;
    const leader = members.find(({ current }) => current?.node.soft.role === 'leader');
    if (leader === undefined) return;
    const value = create(LeaseGrantRequestSchema, LAST_LEASE);
    this.#clients.command(instanceOf(leader), { case: 'leaseGrant', value }, () => {});
    const others = members.filter((member) => member !== leader).map(instanceOf);
    const rests = ({ node }: Instance) =>
      node.isResting && node.machine.leases().some(({ id }) => id === LAST_LEASE.ID);
    const areResting = () => others.every(rests) && !instanceOf(leader).node.isQuiescent;
    await world.run(world.nowUs + world.plan.requestTimeoutMs * 1000, areResting);
    // A replica keeps a follower's timers, and a short wake may end before all followers rest.
    if (!areResting()) return;
    world.coverage.add('leadersLostInARest');
    leader.retire();
    // With the default election timeout, these are the 5 s of docs/reference/guarantees.md.
    const electionMs = world.plan.electionTimeoutMs / clockRatesOf(world.plan).slowest;
    const limitMs = Math.ceil(limits.restWatchdogMs + electionMs);
    const isReplaced = () => others.some(({ node }) => node.soft.role === 'leader');
    await world.run(world.nowUs + limitMs * 1000, isReplaced);
    holds(isReplaced(), 'V12', () => `resting followers elect no leader within ${limitMs} ms`);
  }

  async #attains(goals: readonly Goal[], alarmMs: number): Promise<void> {
    for (const { invariant, missing, extraMs } of goals) {
      const goal = () => missing() ?? 'nothing';
      await this.#reaches(invariant, goal, () => missing() === null, extraMs + alarmMs);
    }
  }

  /** P4: an idle cluster becomes quiescent and sets no timer. V7: a request wakes it. */
  async #sleeps(): Promise<void> {
    const { electionTimeoutMs, quiesceAfterMs } = this.#world.plan;
    // A superseded instance that campaigns forever does not block the service, but it keeps the
    // others awake. On the platform it ends when it is idle.
    for (const { zombies } of [...this.#cluster.members, ...this.#cluster.edge.replicas]) {
      for (const zombie of zombies) zombie.kill();
    }
    // The operator does not leave a member running whose addition has failed.
    const { members } = this.#checkers.committed.model;
    for (const member of this.#cluster.members) {
      const id = BigInt(member.number);
      if (!members.isMember(id) && !this.#cluster.network.isKnownRemoved(member.id))
        member.retire();
    }
    const drowsyMs = 2 * quiesceAfterMs + (ELECTIONS + 2 * LATENESS_MAX) * electionTimeoutMs;
    await this.#world.run(this.#world.nowUs + (drowsyMs + SERVICE_TIMERS_MS) * 1000);
    const before = this.#world.trace.count;
    await this.#world.run(this.#world.nowUs + 10 * drowsyMs * 1000);
    const events = this.#world.trace.count - before;
    holds(events === 0, 'P4', () => `${events} events in an idle cluster that should sleep`);
    await this.#serves();
  }

  /**
   * V5: every member serves a write and a read. A member that catches up by a snapshot cannot
   * report the outcome of the write; then the client retries.
   */
  async #serves(): Promise<void> {
    const request = create(RangeRequestSchema, { key: utf8('k0'), rangeEnd: utf8('k9') });
    for (const member of this.#members) {
      let open = 2;
      // A pending change may still remove the member, or a change may have removed it during the
      // previous request.
      const belongs = () => this.#members.includes(member);
      if (!belongs()) continue;
      const again = (error: EtcdError | null, retry: () => void) => {
        if (error === null) open -= 1;
        else if (belongs()) retry();
      };
      const write = () =>
        this.#clients.writeOnce(instanceOf(member), (error) => again(error, write));
      const read = () =>
        this.#clients.readOnce(instanceOf(member), request, (error) => again(error, read));
      write();
      read();
      const done = () => open === 0 || !belongs();
      await this.#reaches('V2', `a write and a read at member ${member.number}`, done);
    }
  }

  #hasOneLeader(): boolean {
    // A leader that has restarted in a sleeping cluster is elected again when a request wakes it.
    if (this.#members.every(({ current }) => current?.node.isQuiescent)) return true;
    const leaders = this.#members.map(({ current }) => current?.node.soft.leader ?? null);
    const terms = this.#members.map(({ current }) => current?.node.soft.term);
    const [leader, term] = [leaders[0], terms[0]];
    if (leader === null || leader === undefined) return false;
    return leaders.every((other) => other === leader) && terms.every((other) => other === term);
  }

  /** V8: by their size, and by the entries that the state rows have made needless. */
  #areLogsCompacted(): boolean {
    const { plan } = this.#world;
    const bytesMax = isWhole(plan) ? Number.POSITIVE_INFINITY : plan.logBytesMax;
    return this.#members.every(({ current }) => {
      if (current === null) return false;
      const { disk, node } = current;
      const { flushedIndex, membership } = node.machine;
      const needless = flushedIndex - plan.snapshotCatchUpEntries;
      const isLong = needless - disk.live.snapshot.index >= plan.snapshotCount;
      // A restarted member compacts no entry before the last change of members.
      if (isLong && needless >= membership.confIndex) return false;
      return disk.logOverflow(bytesMax, disk.live.lastIndex) === 0;
    });
  }

  /** V3: same index, same outcomes, same keys. */
  #areEqual(): boolean {
    // A fault that began earlier may still end an instance, which then restarts.
    if (this.#members.some(({ current }) => current === null)) return false;
    const machines = this.#members.map((member) => instanceOf(member).node.machine);
    const last = this.#checkers.committed.lastIndex;
    return machines.every(
      (machine) =>
        machine.appliedIndex === last && machine.hashKv(0).hash === machines[0]?.hashKv(0).hash,
    );
  }

  async #reaches(
    invariant: string,
    goal: string | (() => string),
    done: () => boolean,
    extraMs = 0,
  ): Promise<void> {
    const { nowUs, plan } = this.#world;
    const { slowest } = clockRatesOf(plan);
    const usualMs = ELECTIONS * plan.electionTimeoutMs + 2 * plan.requestTimeoutMs;
    const limitMs = (usualMs + this.#backlogMs + extraMs) / slowest;
    const untilUs = nowUs + limitMs * 1000;
    await this.#world.run(untilUs, done);
    // A continuation that was already due may have begun more work.
    if (!done()) await this.#world.run(untilUs, done);
    holds(done(), invariant, () => {
      const words = typeof goal === 'string' ? goal : goal();
      return `no ${words} within ${Math.ceil(limitMs)} ms of a healthy cluster`;
    });
  }
}

function instanceOf(member: Member): Instance {
  const { current } = member;
  holds(current !== null, 'V1', () => `member ${member.number} is down in a healthy cluster`);
  return current;
}
