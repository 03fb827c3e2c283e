import type { StateMachine } from '../../../src/server/state/state_machine.ts';
import { INTERNAL } from '../../../src/shared/api/auth/caller.ts';
import { mapKey } from '../../../src/shared/lib/bytes.ts';
import { runWhole } from '../../../src/shared/lib/sliced.ts';
import type { Begun } from '../clients.ts';
import { clockRatesOf } from '../plan.ts';
import { holds } from '../violation.ts';
import type { World } from '../world.ts';
import type { CommittedEntry, CommittedLog } from './committed_log.ts';

/** Both the client and the member round to whole milliseconds. */
const CLOCK_GRAIN_US = 2_000;

/** One lease, from its grant to its end. Its id may be granted again afterwards. */
interface Life {
  readonly fromIndex: number;
  readonly ttlSeconds: number;
  /** Until when clients may rely on the lease, by the fastest clock of any member. */
  aliveUntilUs: number;
  /** The grant, or the last time at which a keepalive may have reached a leader. */
  touchedUs: number;
  endIndex: number | null;
  expiredAtUs: number | null;
}

/** A1 to A5 and A7: when and how leases end, and what clients learn about it. */
export class LeaseChecker {
  readonly #world: World;
  readonly #log: CommittedLog;
  readonly #lives = new Map<bigint, Life[]>();
  readonly #fastest: number;

  constructor(world: World, log: CommittedLog) {
    this.#world = world;
    this.#log = log;
    this.#fastest = clockRatesOf({ ...world.plan, edge: null }).fastest;
    log.onCommit((entry) => this.#committed(entry));
  }

  /** The number of existing leases. */
  get liveCount(): number {
    return [...this.#lives.values()].flat().filter(({ endIndex }) => endIndex === null).length;
  }

  /** A3: after a successful keepalive, the lease existed at some log position after the request. */
  renewed(id: bigint, ttlSeconds: number, { floor, atUs }: Begun): void {
    const life = this.#lastOf(id);
    const lived = life !== null && (life.endIndex === null || life.endIndex > floor);
    holds(lived, 'A3', () => {
      return `lease ${id} is kept alive, it ended at index ${life?.endIndex} before ${floor}`;
    });
    this.#world.coverage.add('leasesRenewed');
    const ttl = Math.min(ttlSeconds, life.ttlSeconds);
    life.aliveUntilUs = Math.max(life.aliveUntilUs, atUs + this.#leastUs(ttl));
    this.#checkEnd(id, life);
  }

  /** A keepalive begins or ends, with whatever result. */
  touched(id: bigint): void {
    const life = this.#lastOf(id);
    if (life !== null) life.touchedUs = this.#world.nowUs;
  }

  /** A7: no lease has outlived its TTL by more than this time. */
  checkLateness(lateMsMax: number): void {
    for (const id of this.#lives.keys()) {
      const life = this.#lastOf(id);
      if (life === null || life.endIndex !== null) continue;
      const lateMs = (this.#world.nowUs - life.touchedUs) / 1000 - 1000 * life.ttlSeconds;
      holds(lateMs <= lateMsMax, 'A7', () => `lease ${id} is ${Math.floor(lateMs)} ms late`);
    }
  }

  /** A3, conversely: a lease that a member reports as missing does not exist. */
  missing(id: bigint, { floor }: Begun): void {
    const life = this.#lastOf(id);
    const lives = life !== null && life.endIndex === null && life.fromIndex <= floor;
    holds(!lives, 'A3', () => `lease ${id} is said to be gone, it lives since ${life?.fromIndex}`);
  }

  /** A4: each lease has the keys that were last attached to it, and no key has two leases. */
  deepCheck(name: string, machine: StateMachine): void {
    if (machine.appliedIndex !== this.#log.lastIndex) return;
    const expected = this.#log.model.leases;
    const ids = machine.leases().map(({ id }) => id);
    holds(ids.length === expected.length && expected.every((id) => ids.includes(id)), 'A4', () => {
      return `${name} has the leases ${ids}, must have ${expected}`;
    });
    for (const id of ids) {
      // Without a budget, because a long read would flush the member's state.
      machine.budget.renew(Number.NEGATIVE_INFINITY);
      const keys = runWhole(machine.reads.leaseKeys(id, INTERNAL)).map(mapKey).sort();
      const attached = this.#log.model.keysOf(id);
      holds(keys.join() === attached.join(), 'A4', () => {
        return `${name}: lease ${id} has the keys ${keys}, must have ${attached}`;
      });
    }
  }

  #committed({ entry, command, answer }: CommittedEntry): void {
    if (command === null || answer === null) return;
    const { request } = command;
    const done = answer.type === 'done';
    if (request.case === 'leaseGrant' && done) {
      this.#granted(request.value.ID, Number(request.value.TTL), entry.index);
    } else if (request.case === 'deadlinesToLeases' && done) {
      const { leases } = this.#log.model;
      for (const id of request.value.leaseIds) {
        if (!leases.includes(id) || this.#lastOf(id) !== null) continue;
        this.#world.coverage.add('deadlinesRenewed');
        this.#granted(id, 1, entry.index);
      }
    } else if (request.case === 'leaseRevoke' && done && this.#lastOf(request.value.ID)) {
      this.#ended(request.value.ID, entry.index, null);
    } else if (request.case === 'leaseCheckpoint' && done) {
      for (const { atMs } of request.value.leases) {
        this.#world.coverage.add(atMs === 0n ? 'leaseCheckpointsRemoved' : 'leaseCheckpoints');
      }
    } else if (request.case === 'leaseExpire') {
      holds(command.onlyInTerm !== 0n, 'A2', () => {
        return `the end of lease ${request.value.leaseId} is proposed for every leader's term`;
      });
      this.#world.coverage.add(done ? 'leasesExpired' : 'expiriesVoid');
      if (done) this.#ended(request.value.leaseId, entry.index, this.#world.nowUs);
    }
  }

  #granted(id: bigint, ttlSeconds: number, fromIndex: number): void {
    const aliveUntilUs = this.#world.nowUs + this.#leastUs(ttlSeconds);
    const begun = { fromIndex, ttlSeconds, aliveUntilUs, touchedUs: this.#world.nowUs };
    const life = { ...begun, endIndex: null, expiredAtUs: null };
    this.#lives.set(id, [...(this.#lives.get(id) ?? []), life]);
  }

  #ended(id: bigint, index: number, expiredAtUs: number | null): void {
    const life = this.#lastOf(id);
    holds(life !== null && life.endIndex === null, 'A4', () => `lease ${id} ends twice`);
    life.endIndex = index;
    life.expiredAtUs = expiredAtUs;
    this.#checkEnd(id, life);
  }

  /** A1: no lease expires before the time that its client was promised. */
  #checkEnd(id: bigint, { expiredAtUs, aliveUntilUs }: Life): void {
    holds(expiredAtUs === null || expiredAtUs >= aliveUntilUs, 'A1', () => {
      const ms = Math.ceil((aliveUntilUs - (expiredAtUs ?? 0)) / 1000);
      return `lease ${id} runs out ${ms} ms too early`;
    });
  }

  #lastOf(id: bigint): Life | null {
    return this.#lives.get(id)?.at(-1) ?? null;
  }

  /** The shortest real time in which any member's clock counts this many seconds. */
  #leastUs(seconds: number): number {
    return Math.floor((seconds * 1_000_000) / this.#fastest) - CLOCK_GRAIN_US;
  }
}
