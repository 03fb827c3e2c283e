import { create } from '@bufbuild/protobuf';
import { describe, expect, it } from 'vitest';
import { cases } from '../../../../test/support/cases.ts';
import { FakeEnvironment } from '../../../../test/support/member/fake_environment.ts';
import { encodeCommand } from '../../../shared/api/command.ts';
import type { Command } from '../../../shared/api/gen/command_pb.ts';
import {
  LeaseGrantRequestSchema,
  LeaseRevokeRequestSchema,
} from '../../../shared/api/gen/rpc_pb.ts';
import { must } from '../../../shared/lib/assert.ts';
import { intBetween, type Prng, seededPrng } from '../../../shared/lib/prng.ts';
import { type CommittedEntry, StateMachine } from '../../state/state_machine.ts';
import { MemoryTableStore } from '../../state/store/memory_store.ts';
import type { Node } from '../raft_node/node.ts';
import { Scheduler } from '../scheduler.ts';
import { Lessor } from './lessor.ts';

/**
 * Leases under leaders that change, are paused, or do not know that they were deposed, with a log
 * in which commands arrive late. The cluster also falls asleep, and the platform evicts its leader.
 * Checks that no lease ends before the time that a client was promised, and that all leases end
 * eventually.
 */

/** A safeguard that is left out, which the checks must detect. */
type Bug = 'term not named' | 'generation not named' | 'not confirmed';

const TTLS_SECONDS = [2, 3, 5] as const;
/** The longest TTL, plus one check, plus the time until a proposal is committed. */
const BOUND_MS = 5_000 + 500 + 1_000;

interface Proposal {
  readonly request: Command['request'];
  readonly onlyInTerm: number;
  readonly atMs: number;
}

/** A renewal that the leader is confirming. */
interface KeepAlive {
  readonly id: bigint;
  readonly member: Member;
  readonly term: number;
  readonly arrivedMs: number;
  readonly confirmedMs: number;
}

class Member {
  readonly machine = new StateMachine(new MemoryTableStore());
  readonly environment = new FakeEnvironment({ electionTimeoutMs: 1_000 });
  lessor: Lessor;
  pausedUntilMs = 0;
  isAsleep = false;
  readonly #node: Node;
  readonly #skewMs: number;
  #schedule: Scheduler;

  constructor(world: World, skewMs: number) {
    this.#skewMs = skewMs;
    this.environment.timeMs = skewMs;
    const propose: Node['propose'] = (request, _timeoutMs, _done, onlyInTerm = 0) =>
      world.propose(request, world.bug === 'term not named' ? 0 : onlyInTerm);
    const status = () => ({
      raft: { lastIndex: world.log.length, openingIndex: world.log.length },
    });
    const guard: Node['guard'] = (work) => work();
    this.#node = { machine: this.machine, propose, guard } as unknown as Node;
    Object.defineProperty(this.#node, 'status', { get: status });
    this.lessor = new Lessor(this.environment, this.#node);
    this.#schedule = new Scheduler(this.environment, this.#node, [this.lessor]);
  }

  sleep(): void {
    this.isAsleep = true;
    this.#schedule.quiescenceChanged(true);
  }

  wake(): void {
    this.isAsleep = false;
    this.#schedule.quiescenceChanged(false);
  }

  /** The platform evicts the sleeping member, and now starts its next instance. */
  restart(): void {
    this.isAsleep = false;
    this.environment.timers = [];
    this.lessor = new Lessor(this.environment, this.#node);
    this.#schedule = new Scheduler(this.environment, this.#node, [this.lessor]);
  }

  apply(log: readonly CommittedEntry[]): void {
    for (const entry of log.slice(this.machine.appliedIndex)) {
      const result = this.machine.apply(entry);
      if (result) this.lessor.applied(result);
    }
  }

  setClock(nowMs: number): void {
    this.environment.timeMs = nowMs + this.#skewMs;
  }

  runTimers(): void {
    this.environment.advance(0);
  }
}

class World {
  nowMs = 0;
  term = 0;
  readonly prng: Prng;
  readonly bug: Bug | null;
  readonly members: readonly Member[];
  readonly log: CommittedEntry[] = [];
  /** Until when a client was promised that the lease exists. */
  readonly promisedMs = new Map<bigint, number>();
  violations: string[] = [];
  renewals = 0;
  expiries = 0;
  /** A member that has applied the whole log. */
  readonly #reference: Member;
  #leader: Member | null = null;
  #proposals: Proposal[] = [];
  #keepAlives: KeepAlive[] = [];
  #lateDemotions: { readonly member: Member; readonly atMs: number }[] = [];

  constructor(seed: number, bug: Bug | null) {
    this.prng = seededPrng(seed);
    this.bug = bug;
    this.#reference = new Member(this, 0);
    this.members = [40_000, 130_000, 0].map((skewMs) => new Member(this, skewMs));
  }

  get machine(): StateMachine {
    return must(this.members[0], 'no members').machine;
  }

  propose(request: Command['request'], onlyInTerm: number): void {
    // Most proposals arrive soon; some are delayed, and arrive after much later ones.
    const delayMs = this.#chance(10) ? this.#between(0, 12_000) : this.#between(0, 200);
    this.#proposals.push({ request, onlyInTerm, atMs: this.nowMs + delayMs });
  }

  /** Elects another leader; the old one learns of it at once or later. */
  elect(): void {
    const old = this.#leader;
    const leader = must(this.members[this.#between(0, 2)], 'no such member');
    if (old && old !== leader) {
      this.#lateDemotions.push({ member: old, atMs: this.nowMs + this.#between(0, 4_000) });
    }
    this.term++;
    this.log.push({ index: this.log.length + 1, term: this.term, data: new Uint8Array(0) });
    leader.pausedUntilMs = 0;
    if (leader.isAsleep) leader.wake();
    this.#lateDemotions = this.#lateDemotions.filter(({ member }) => member !== leader);
    leader.lessor.promote(this.term);
    this.#leader = leader;
  }

  randomStep(): void {
    const what = this.#between(0, 99);
    const id = BigInt(this.#between(1, 8));
    if (what < 2) this.elect();
    else if (what < 4) this.#pause();
    else if (what < 7) this.#sleep();
    else if (what < 9) this.#restart();
    else if (what < 25) this.#keepAlive(id);
    else if (what < 30) this.#revoke(id);
    else if (what < 40) this.#grant(id);
    this.pass(this.#between(0, 200));
  }

  pass(ms: number): void {
    this.nowMs += ms;
    for (const member of this.members) member.setClock(this.nowMs);
    this.#commitDue();
    for (const member of this.members) {
      if (this.nowMs < member.pausedUntilMs) continue;
      const { wakeupMs, timeMs } = member.environment;
      if (member.isAsleep && wakeupMs !== null && timeMs >= wakeupMs) this.#wake(member);
      if (member.isAsleep) continue;
      if (member === this.#leader || this.#chance(50)) member.apply(this.log);
      member.runTimers();
    }
    this.#confirmDue();
    for (const { member, atMs } of this.#lateDemotions) {
      if (atMs > this.nowMs || this.nowMs < member.pausedUntilMs) continue;
      if (member.isAsleep) member.wake();
      member.lessor.demote();
    }
    this.#lateDemotions = this.#lateDemotions.filter(({ atMs }) => atMs > this.nowMs);
  }

  #pause(): void {
    const member = must(this.members[this.#between(0, 2)], 'no such member');
    member.pausedUntilMs = this.nowMs + this.#between(0, 10_000);
  }

  /** An idle cluster falls asleep. Then clients renew nothing for a while. */
  #sleep(): void {
    const leader = this.#leader;
    if (leader === null || leader.isAsleep || this.nowMs < leader.pausedUntilMs) return;
    if (this.#proposals.length > 0 || this.#keepAlives.length > 0) return;
    leader.apply(this.log);
    leader.sleep();
    for (let ms = this.#between(0, 6_000); ms > 0 && leader.isAsleep; ms -= 100) this.pass(100);
  }

  /** A request or the alarm wakes the member. If it was evicted, it leads again in a new term. */
  #wake(member: Member): void {
    if (member !== this.#leader || this.#chance(50)) return member.wake();
    this.#leadAgain(member);
  }

  /** The leader restarts, and is elected again. */
  #restart(): void {
    const leader = this.#leader;
    if (leader === null || leader.isAsleep || this.nowMs < leader.pausedUntilMs) return;
    leader.apply(this.log);
    this.#leadAgain(leader);
  }

  #leadAgain(member: Member): void {
    member.restart();
    this.term++;
    this.log.push({ index: this.log.length + 1, term: this.term, data: new Uint8Array(0) });
    member.lessor.promote(this.term);
  }

  /** Sends a keepalive to any member that believes that it leads. */
  #keepAlive(id: bigint): void {
    const leading = this.members.filter(({ lessor, pausedUntilMs }) => {
      return lessor.leading && pausedUntilMs <= this.nowMs;
    });
    const member = leading[this.#between(0, Math.max(0, leading.length - 1))];
    if (!member) return;
    if (member.isAsleep) this.#wake(member);
    member.lessor.holdForRenewal(id);
    const confirmedMs = this.nowMs + this.#between(0, 800);
    const { term } = member.lessor;
    this.#keepAlives.push({ id, member, term, arrivedMs: this.nowMs, confirmedMs });
  }

  /**
   * Completes read index requests: the member still leads, and applies what was committed before.
   */
  #confirmDue(): void {
    const due = this.#keepAlives.filter(({ confirmedMs }) => confirmedMs <= this.nowMs);
    this.#keepAlives = this.#keepAlives.filter(({ confirmedMs }) => confirmedMs > this.nowMs);
    for (const { id, member, term, arrivedMs } of due) {
      const isLeader = member === this.#leader && member.lessor.term === term && term === this.term;
      if (!isLeader && this.bug !== 'not confirmed') continue;
      if (this.nowMs < member.pausedUntilMs || !member.lessor.leading) continue;
      if (isLeader) member.apply(this.log);
      const ttl = member.lessor.renew(id);
      if (!ttl) continue;
      this.renewals++;
      this.#promise(id, arrivedMs + Number(ttl) * 1_000);
      if (isLeader && !this.#newest().lease(id)) this.violations.push(`${id} does not exist`);
    }
  }

  #grant(id: bigint): void {
    const TTL = BigInt(must(TTLS_SECONDS[this.#between(0, 2)], 'no such TTL'));
    this.propose(
      { case: 'leaseGrant', value: create(LeaseGrantRequestSchema, { ID: id, TTL }) },
      0,
    );
  }

  #revoke(id: bigint): void {
    this.propose({ case: 'leaseRevoke', value: create(LeaseRevokeRequestSchema, { ID: id }) }, 0);
  }

  #commitDue(): void {
    const due = this.#proposals.filter(({ atMs }) => atMs <= this.nowMs);
    this.#proposals = this.#proposals.filter(({ atMs }) => atMs > this.nowMs);
    if (this.term === 0) return;
    for (const { request, onlyInTerm } of due) this.#commit(request, onlyInTerm);
  }

  #commit(request: Command['request'], onlyInTerm: number): void {
    const index = this.log.length + 1;
    if (this.bug === 'generation not named' && request.case === 'leaseExpire') {
      const lease = this.#newest().lease(request.value.leaseId);
      request.value.generation = BigInt(lease?.generation ?? 0);
    }
    const fields = { memberId: 'm', epoch: 1n, sequence: BigInt(index), request };
    const data = encodeCommand({ ...fields, onlyInTerm: BigInt(onlyInTerm) });
    const before = new Set(
      this.#newest()
        .leases()
        .map(({ id }) => id),
    );
    this.log.push({ index, term: this.term, data });
    this.#reference.apply(this.log);
    if (request.case === 'leaseGrant' && !before.has(request.value.ID)) {
      this.#promise(request.value.ID, this.nowMs + Number(request.value.TTL) * 1_000);
    }
    if (request.case === 'leaseRevoke') this.promisedMs.delete(request.value.ID);
    if (request.case !== 'leaseExpire') return;
    const id = request.value.leaseId;
    if (!before.has(id) || this.#newest().lease(id)) return;
    this.expiries++;
    const earlyMs = (this.promisedMs.get(id) ?? 0) - this.nowMs;
    if (earlyMs > 0) this.violations.push(`${id} ended ${earlyMs} ms early`);
    this.promisedMs.delete(id);
  }

  #newest(): StateMachine {
    this.#reference.apply(this.log);
    return this.#reference.machine;
  }

  get leaseCount(): number {
    return this.#newest().leaseCount;
  }

  #promise(id: bigint, untilMs: number): void {
    this.promisedMs.set(id, Math.max(untilMs, this.promisedMs.get(id) ?? 0));
  }

  #between(low: number, high: number): number {
    return intBetween(this.prng, low, high);
  }

  #chance(percent: number): boolean {
    return this.#between(0, 99) < percent;
  }
}

function run(seed: number, bug: Bug | null = null): World {
  const world = new World(seed, bug);
  world.elect();
  for (let step = 0; step < 1_500; step++) world.randomStep();
  return world;
}

const SEEDS = Array.from({ length: 12 }, (_, i) => i + 1);

describe('leases', () => {
  it.each(SEEDS.slice(0, cases(SEEDS.length)))(
    'never expire early, and all expire in the end (seed %d)',
    (seed) => {
      const world = run(seed);
      expect(world.violations).toEqual([]);
      // Enough must have happened for the checks to mean anything.
      expect(world.renewals).toBeGreaterThan(20);
      expect(world.expiries).toBeGreaterThan(20);
      world.elect();
      // The longest delay of a proposal, and then the longest promise.
      for (let ms = 0; ms < 12_000 + BOUND_MS; ms += 100) world.pass(100);
      expect(world.leaseCount).toBe(0);
    },
  );

  it.each(['term not named', 'generation not named', 'not confirmed'] as const)(
    'would expire early with the bug: %s',
    (bug) => {
      expect(SEEDS.some((seed) => run(seed, bug).violations.length > 0)).toBe(true);
    },
  );
});
