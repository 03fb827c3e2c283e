import { intBetween } from '../../src/shared/lib/prng.ts';
import { type DiskChange, DiskImage } from './disk_image.ts';
import type { InstanceOwner, ObjectInstance } from './object_instance.ts';
import type { ClockPlan } from './plan.ts';
import { chance, exponential } from './random.ts';
import { InjectedSyncError } from './signals.ts';
import type { World } from './world.ts';

const ALARM_RETRY_MS = 2_000;

/** Writes that an instance has synced, until they are durable or lost. */
interface Transaction {
  readonly instance: ObjectInstance;
  readonly changes: readonly DiskChange[];
  readonly done: (error: Error | null) => void;
  durableAtUs: number;
  settled: boolean;
}

/** A Durable Object over the whole run: its durable rows, and its instances. */
export abstract class SimulatedObject<I extends ObjectInstance> implements InstanceOwner {
  readonly name: string;
  readonly clockRate: number;
  readonly clockOffsetMs: number;
  /** The state that survives a crash. */
  readonly durable = new DiskImage();
  current: I | null = null;
  /** Superseded instances that still run. */
  zombies: I[] = [];
  /** The disk is slower than usual by this factor. */
  diskFactor = 1;
  failNextSync = false;
  /** It never starts again: a member was removed, never joined, or has lost its disk. */
  retired = false;
  wallClockJumpMs = 0;
  protected readonly world: World;
  #queue: Transaction[] = [];
  /** The last alarm until an instance has handled it, and the wall clock's jump at its setting. */
  #alarm = { atMs: Infinity, jumpMs: 0 };
  #wakeup = 0;
  #nextStall: { readonly ms: number; readonly endsByReset: boolean } | null = null;
  #stalledUntilUs = 0;
  /** Falsely confirmed syncs keep their order, too. */
  #pretendedUs = 0;

  constructor(world: World, name: string, clock: ClockPlan) {
    this.world = world;
    this.name = name;
    this.clockRate = clock.clockRate;
    this.clockOffsetMs = clock.clockOffsetMs;
  }

  /** Makes an instance from these rows the current one, and runs its first event. */
  protected abstract startFrom(live: DiskImage): void;

  /** The changes have become part of the durable image. */
  protected abstract madeDurable(changes: readonly DiskChange[]): void;

  /** Starts a new instance from the durable rows. It supersedes an older one that still runs. */
  start(): void {
    if (this.retired) return;
    if (this.current !== null) this.#supersede(this.current);
    this.startFrom(this.durable.clone());
  }

  /**
   * Kill -9: the memory is lost, and with it most or all of the writes that the disk has not
   * confirmed.
   */
  crash(): void {
    const instance = this.current;
    if (instance === null) return;
    this.world.note(instance.name, 'crashes');
    instance.kill();
    this.ended(instance);
  }

  /** Ends the object for good. */
  retire(): void {
    if (this.retired) return;
    this.retired = true;
    this.world.note(this.name, 'retires');
    for (const instance of [this.current, ...this.zombies]) {
      if (instance === null) continue;
      instance.kill();
      this.#dropTransactions(instance);
    }
    this.current = null;
  }

  ended(instance: ObjectInstance): void {
    this.zombies = this.zombies.filter((zombie) => zombie !== instance);
    this.#dropTransactions(instance);
    if (this.current !== instance) return;
    this.world.coverage.add('crashes');
    this.current = null;
    const { faulty, plan } = this.world;
    const downMs = faulty ? exponential(this.world.prng, plan.electionTimeoutMs * 1.5) : 0;
    this.world.after(downMs, () => {
      if (this.current === null) this.start();
    });
  }

  /** The next write takes so long. The object runs and receives meanwhile, but sends nothing. */
  stall(ms: number, endsByReset: boolean): void {
    this.#nextStall = { ms, endsByReset };
  }

  /** How long the output gate still holds what the object sends. */
  get stallLeftMs(): number {
    return Math.max(0, this.#stalledUntilUs - this.world.nowUs) / 1000;
  }

  wallClockMs(): number {
    return 1_700_000_000_000 + Math.floor(this.world.nowUs / 1000) + this.wallClockJumpMs;
  }

  get wakeupInMs(): number | null {
    const { atMs, jumpMs } = this.#alarm;
    return jumpMs === this.wallClockJumpMs ? atMs - this.wallClockMs() : null;
  }

  setWakeup(atMs: number | null): void {
    const wakeup = ++this.#wakeup;
    this.#alarm = { atMs: atMs ?? Infinity, jumpMs: this.wallClockJumpMs };
    if (atMs === null) return;
    const ring = () => {
      if (wakeup !== this.#wakeup || this.retired) return;
      const { current } = this;
      // The platform repeats an alarm until an instance has handled it.
      this.world.after(ALARM_RETRY_MS, ring);
      current?.step('is woken', null, () => {
        if (wakeup !== this.#wakeup) return;
        const handled = () => {
          if (current.state === 'running' && wakeup === this.#wakeup) this.setWakeup(null);
        };
        current.track(current.alarm().then(handled));
      });
    };
    const { plan, nowUs, coverage } = this.world;
    const inMs = Math.max(0, atMs - this.wallClockMs());
    const lateMs = Math.max(0, Math.min(plan.alarmDelayMs, plan.faultsMs - nowUs / 1000 - inMs));
    if (lateMs > 0) coverage.add('lateAlarms');
    this.world.after(inMs + lateMs, ring);
  }

  sync(instance: ObjectInstance, changes: readonly DiskChange[], done: Transaction['done']): void {
    if (instance.diskFailed) return;
    if (instance.state === 'superseded') return this.#pretend(instance, done);
    const { prng, plan, faulty } = this.world;
    if (changes.length > 0) this.#beginStall(instance);
    const usualMs = exponential(prng, plan.syncMs) * (faulty ? this.diskFactor : 1);
    const delayMs = usualMs + this.stallLeftMs;
    const last = this.#queue[this.#queue.length - 1];
    const earliestUs = last === undefined ? 0 : last.durableAtUs;
    const atUs = Math.max(this.world.nowUs + Math.ceil(delayMs * 1000), earliestUs);
    const transaction = { instance, changes, done, durableAtUs: atUs, settled: false };
    this.#queue.push(transaction);
    this.world.at(atUs, () => this.#settle(transaction));
  }

  /** Restores the disk's normal speed: pending transactions complete soon. */
  recoverDisk(): void {
    this.diskFactor = 1;
    this.failNextSync = false;
    this.#nextStall = null;
    this.#stalledUntilUs = 0;
    const soonUs = this.world.nowUs + 1_000;
    for (const transaction of this.#queue) {
      transaction.durableAtUs = Math.min(transaction.durableAtUs, soonUs);
      this.world.at(soonUs, () => this.#settle(transaction));
    }
  }

  #beginStall(instance: ObjectInstance): void {
    const stall = this.#nextStall;
    if (stall === null) return;
    const { world } = this;
    this.#nextStall = null;
    this.#stalledUntilUs = world.nowUs + Math.ceil(stall.ms * 1000);
    world.coverage.add('stalls');
    if (!stall.endsByReset) return;
    world.at(this.#stalledUntilUs, () => {
      if (!world.faulty || this.current !== instance) return;
      world.coverage.add('stallsEndedByReset');
      this.crash();
    });
  }

  #settle(transaction: Transaction): void {
    if (transaction.settled) return;
    const { instance, done } = transaction;
    if (this.failNextSync && this.world.faulty) {
      this.failNextSync = false;
      this.world.coverage.add('syncFailures');
      instance.diskFailed = true;
      this.#dropTransactions(instance);
      instance.step('fails to sync', null, () => done(new InjectedSyncError('the disk refused')));
      return;
    }
    this.#makeDurable(transaction);
    instance.step('is durable', null, () => done(null));
  }

  #makeDurable(transaction: Transaction): void {
    transaction.settled = true;
    this.#queue = this.#queue.filter((other) => other !== transaction);
    for (const change of transaction.changes) this.durable.apply(change);
    this.madeDurable(transaction.changes);
  }

  /**
   * Transactions become durable in order. A crash keeps a prefix of the pending ones, without
   * confirming them.
   */
  #dropTransactions(instance: ObjectInstance): void {
    const open = this.#queue.filter((transaction) => transaction.instance === instance);
    const { prng, coverage, faulty } = this.world;
    const kept = faulty && chance(prng, 0.3) ? intBetween(prng, 0, open.length) : 0;
    for (const [i, transaction] of open.entries()) {
      if (i < kept) {
        coverage.add('transactionsDurableButUnconfirmed');
        this.#makeDurable(transaction);
      } else {
        transaction.settled = true;
        if (transaction.changes.length > 0) coverage.add('crashesLosingTransactions');
      }
    }
    this.#queue = this.#queue.filter((transaction) => !transaction.settled);
  }

  #supersede(instance: I): void {
    this.world.note(instance.name, 'is superseded');
    this.world.coverage.add('instancesSuperseded');
    const waiting = this.#queue.filter((transaction) => transaction.instance === instance);
    this.#dropTransactions(instance);
    instance.state = 'superseded';
    this.zombies.push(instance);
    if (instance.unfenced) {
      for (const { done } of waiting) this.#pretend(instance, done);
      return;
    }
    // The platform rejects its pending writes some time later. Until then the instance does not
    // know that it was superseded.
    if (waiting.length === 0) return;
    this.world.afterAbout(this.world.plan.electionTimeoutMs, () => {
      if (!instance.alive) return;
      this.world.note(instance.name, 'ends', 'its write was refused');
      instance.kill();
      this.ended(instance);
    });
  }

  /** Drops the writes of an unfenced instance, and falsely confirms them. */
  #pretend(instance: ObjectInstance, done: Transaction['done']): void {
    const latestUs = Math.max(this.world.nowUs, this.#pretendedUs);
    const delayMs = exponential(this.world.prng, this.world.plan.syncMs);
    this.#pretendedUs = latestUs + Math.ceil(delayMs * 1000);
    this.world.at(this.#pretendedUs, () => {
      instance.step('believes it durable', null, () => done(null));
    });
  }
}
