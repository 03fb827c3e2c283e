import { slicePauseMs } from '../../src/server/member/platform/slice_pause.ts';
import type { PersistBatch } from '../../src/server/raft/ready.ts';
import { StorageLossError } from '../../src/server/raft/storage_loss.ts';
import { limits } from '../../src/shared/config.ts';
import { intBetween, type Prng } from '../../src/shared/lib/prng.ts';
import { InstanceDisk } from './disk.ts';
import type { DiskChange, DiskImage } from './disk_image.ts';
import { type ClockPlan, localMs } from './plan.ts';
import { CrashSignal, isInjected, SupersededSignal } from './signals.ts';
import type { Detail } from './trace.ts';
import { holds, Violation } from './violation.ts';
import type { World } from './world.ts';

/** The interface of the object to its instance. */
export interface InstanceOwner extends ClockPlan {
  /** The state that survives a crash. */
  readonly durable: DiskImage;
  wallClockMs(): number;
  /** The time until the alarm is due; null: the wall clock has jumped since it was set. */
  readonly wakeupInMs: number | null;
  /** The platform wakes the object at that time, whichever instance runs then. */
  setWakeup(atMs: number | null): void;
  /** Makes the written changes durable later, and then calls back into the instance. */
  sync(
    instance: ObjectInstance,
    changes: readonly DiskChange[],
    done: (error: Error | null) => void,
  ): void;
  /**
   * The instance has ended without a kill: by a crash at a call, a failed sync, or a write after it
   * was superseded.
   */
  ended(instance: ObjectInstance): void;
}

export interface Timer {
  readonly atMs: number;
}

/** The longest delay of a task in the event loop. */
const DEFER_MAX_US = 100;

/** What a slice of long work costs where timers hold the clock: more than the shortest pause. */
const SLICE_US = 5_000;

/** How far the clocks of two instances of an object may be apart. */
const CLOCK_SHIFT_MS_MAX = 5_000;

/** The length of the burst of events after a pause. */
const BURST_US = 2_000;

/** An overdue timer takes a moment as well, in which other events arrive. */
const OVERDUE_US = 1_000;

/**
 * The sources whose events stay in order in such a burst: the disk, the instance's own tasks, and
 * each connection.
 */
const ORDERED: ReadonlySet<string> = new Set([
  'starts',
  'turns',
  'runs a slice',
  'is durable',
  'fails to sync',
  'opens a stream',
  'hears on a stream',
  'loses a stream',
  'is drained',
]);

/** The limit of tasks after one event: a turn, and a few more when there is much to apply. */
const TASKS_MAX = 1_000;

/**
 * running: the object's current instance. superseded: a newer instance has started from the durable
 * rows; this one continues until it accesses its storage. dead: it does nothing.
 */
export type InstanceState = 'running' | 'superseded' | 'dead';

/** One life of a Durable Object: its events, clocks, timers and disk. */
export abstract class ObjectInstance<Owner extends InstanceOwner = InstanceOwner> {
  readonly owner: Owner;
  readonly name: string;
  readonly disk: InstanceDisk;
  readonly prng: Prng;
  state: InstanceState = 'running';
  /** A write has failed, so no later write can become durable. */
  diskFailed = false;
  /** Events for the instance wait until this time. */
  pausedUntilUs = 0;
  /** The platform fails to reject its writes after it is superseded. The writes are lost. */
  unfenced = false;
  /** The instance crashes after this many further calls to its environment. */
  crashAfterCalls: number | null = null;
  protected readonly world: World;
  readonly #clock: ClockPlan;
  /** The pending timers, with their times by this instance's clock. */
  readonly #timers = new Set<Timer>();
  #lastNowMs = 0;
  #deferredUs = 0;
  #backlog: { readonly verb: string; readonly run: () => void }[] = [];
  /** Work that the node has deferred to the end of the current event. */
  readonly #endOfEvent: (() => void)[] = [];

  constructor(world: World, owner: Owner, name: string, live: DiskImage) {
    this.world = world;
    this.owner = owner;
    this.name = name;
    this.disk = new InstanceDisk(live, {
      beforeCall: (call) => this.#beforeStorageCall(call),
      beforeBatch: (batch) => this.beforeBatch(batch),
      sync: (changes, done) => owner.sync(this, changes, done),
      reset: (error) => this.fatal(error),
    });
    this.prng = world.fork();
    // The next instance may run on another machine. Other profiles keep the traces of their seeds.
    const shiftMs = world.plan.edge ? intBetween(this.prng, 0, CLOCK_SHIFT_MS_MAX) : 0;
    this.#clock = { clockRate: owner.clockRate, clockOffsetMs: owner.clockOffsetMs + shiftMs };
  }

  /** The platform's alarm has rung. */
  abstract alarm(): Promise<void>;

  /** The instance has finished one event. */
  protected abstract stepped(): void;

  /** The instance is about to write the batch to its live image. */
  protected abstract beforeBatch(batch: PersistBatch): void;

  /** @param rejectedCall the storage call at which the platform ends it; null: it is killed */
  protected abstract dying(rejectedCall: string | null): void;

  get alive(): boolean {
    return this.state !== 'dead';
  }

  /** Whether the platform may evict the instance. */
  get isIdle(): boolean {
    return this.#timers.size === 0 && this.disk.isSynced && this.#backlog.length === 0;
  }

  get hasDeferredWork(): boolean {
    return this.#deferredUs >= this.world.nowUs;
  }

  /** The output gate: sends once all earlier writes are durable. A dead instance sends nothing. */
  gate(send: () => void): void {
    if (this.alive) this.disk.gate(send);
  }

  /** Tracks an asynchronous call, so that its continuations run as events of this instance. */
  track(call: Promise<unknown>): void {
    this.world.track(this, call);
  }

  /** Runs the work that continuations have requested. It belongs to the previous event. */
  continues(): boolean {
    if (!this.alive || this.#endOfEvent.length === 0) return false;
    if (this.world.nowUs < this.pausedUntilUs) return false;
    this.step('continues', null, () => {});
    return true;
  }

  /** Runs one event in the instance, at once or when its pause ends. A dead instance ignores it. */
  step(verb: string, detail: Detail, run: () => void): void {
    if (!this.alive) return;
    if (this.world.nowUs < this.pausedUntilUs) {
      this.#backlog.push({ verb, run: () => this.step(verb, detail, run) });
      return;
    }
    this.world.note(this.name, verb, detail);
    try {
      run();
      this.#finishEvent();
      if (this.alive) this.disk.seal();
      if (this.alive) this.stepped();
    } catch (error) {
      this.fatal(error instanceof Error ? error : new Error(String(error)));
    }
  }

  /** Pauses the instance until this time, or until an earlier, longer pause ends. */
  pauseUntil(untilUs: number): void {
    if (untilUs <= this.pausedUntilUs) return;
    this.pausedUntilUs = untilUs;
    this.world.at(untilUs, () => {
      if (this.world.nowUs >= this.pausedUntilUs) this.resume();
    });
  }

  /**
   * Runs all waiting events in a burst. Their order is random, as in a process that wakes up; only
   * some sources keep their own order.
   */
  resume(): void {
    this.pausedUntilUs = Math.min(this.pausedUntilUs, this.world.nowUs);
    const backlog = this.#backlog;
    this.#backlog = [];
    for (const { verb, run } of backlog) {
      const delayUs = ORDERED.has(verb) ? 0 : intBetween(this.world.prng, 0, BURST_US);
      this.world.at(this.world.nowUs + delayUs, run);
    }
  }

  /**
   * Delivers a request. When the event starts, the platform checks that the instance is the
   * object's current one. A superseded instance gets no new requests, but may finish pending ones.
   */
  request(verb: string, detail: Detail, run: () => void, refuse: () => void): void {
    if (!this.alive) return refuse();
    this.step(verb, detail, () => {
      if (this.state === 'running' || this.unfenced) run();
      else refuse();
    });
  }

  /** Kills the instance. */
  kill(): void {
    this.state = 'dead';
    this.world.forget(this);
  }

  /**
   * The platform's clock does not pass a pending timer. After a pause it therefore shows a time of
   * the past, until the overdue timers and those that they set have run.
   */
  nowMs(): number {
    let nowMs = localMs(this.#clock, this.world.nowUs);
    if (this.world.plan.timersHoldClock) {
      for (const { atMs } of this.#timers) nowMs = Math.min(nowMs, atMs);
    }
    this.#lastNowMs = Math.max(this.#lastNowMs, nowMs);
    return this.#lastNowMs;
  }

  wallClockMs(): number {
    return this.owner.wallClockMs();
  }

  trustedNowMs(): number | null {
    const nowMs = this.nowMs();
    for (const { atMs } of this.#timers) if (atMs <= nowMs) return null;
    return nowMs;
  }

  /** Not shifted: a jump of this clock during a sleep counts towards leases, as documented. */
  databaseClockMs(): number {
    return localMs(this.owner, this.world.nowUs);
  }

  /** By this instance's clock. */
  setTimer(callback: () => void, ms: number): () => void {
    if (this.world.plan.timersHoldClock) {
      const timer = this.startTimer(this.nowMs() + ms, 'is called', callback);
      return () => this.stopTimer(timer);
    }
    let isPending = true;
    const fire = () => isPending && callback();
    this.world.after(
      ms / this.owner.clockRate,
      () => isPending && this.step('is called', null, fire),
    );
    return () => {
      isPending = false;
    };
  }

  nextSlice(callback: () => void, restMs?: number): void {
    const endedMs = localMs(this.#clock, this.world.nowUs);
    const lagMs = endedMs - this.nowMs();
    const pauseMs = slicePauseMs(lagMs, restMs);
    if (!this.world.plan.timersHoldClock) return void this.setTimer(callback, pauseMs);
    const due = [...this.#timers].filter(({ atMs }) => atMs <= endedMs);
    const run = () => {
      const isOvertaking = due.some((timer) => this.#timers.has(timer));
      const isFair = !isOvertaking || lagMs > limits.sliceLagMsMax;
      holds(isFair, 'P5', () => `a slice of ${this.name} runs before a timer that was due`);
      callback();
    };
    this.startTimer(this.nowMs() + pauseMs, 'runs a slice', run, SLICE_US);
  }

  /** @param costUs how long the callback takes, during which its timer holds the clock */
  protected startTimer(atMs: number, verb: string, callback: () => void, costUs = 0): Timer {
    const timer = { atMs };
    const { clockRate, clockOffsetMs } = this.#clock;
    let atUs = Math.ceil(((atMs - clockOffsetMs) * 1000) / clockRate);
    while (localMs(this.#clock, atUs) < atMs) atUs += 1;
    this.#timers.add(timer);
    const { nowUs, plan } = this.world;
    let unpaidUs = costUs;
    const fire = () => {
      // An earlier event of the burst after a pause may have stopped it.
      if (!this.#timers.has(timer)) return;
      // Timers keep their order, also in the burst after a pause.
      if (this.nowMs() < atMs) return this.world.at(this.world.nowUs + OVERDUE_US, deliver);
      if (unpaidUs > 0) {
        this.pauseUntil(this.world.nowUs + unpaidUs);
        unpaidUs = 0;
        return deliver();
      }
      callback();
      this.#finishEvent();
      this.#timers.delete(timer);
    };
    const deliver = () => {
      if (this.#timers.has(timer)) this.step(verb, null, fire);
    };
    const isOverdue = plan.timersHoldClock && atUs < nowUs - BURST_US;
    this.world.at(isOverdue ? nowUs + OVERDUE_US : atUs, deliver);
    return timer;
  }

  protected stopTimer(timer: Timer): void {
    this.#timers.delete(timer);
  }

  setWakeup(atMs: number | null): void {
    if (this.state === 'running') this.owner.setWakeup(atMs);
  }

  soon(callback: () => void): void {
    this.#endOfEvent.push(callback);
  }

  defer(callback: () => void): void {
    // Other events may run in between, but the instance's own tasks stay in order.
    const delayUs = intBetween(this.world.prng, 0, DEFER_MAX_US);
    this.#deferredUs = Math.max(this.#deferredUs, this.world.nowUs + delayUs);
    this.world.at(this.#deferredUs, () => this.step('turns', null, callback));
  }

  log(level: 'debug' | 'info' | 'warn' | 'error', message: string): void {
    this.world.note(this.name, level, message);
    if (level === 'error') this.world.fail(new Violation('assert', `${this.name}: ${message}`));
  }

  /** Any failure that the simulator did not inject is a bug in the code under test. */
  fatal(error: Error): void {
    if (!this.alive) return;
    // The object first records the failure in its storage, where the platform ends a superseded
    // instance.
    const endsBefore = error instanceof StorageLossError && this.state === 'superseded';
    if (endsBefore) return this.#end('superseded at its last write');
    if (error instanceof Violation) this.world.fail(error);
    else if (!isInjected(error)) {
      this.world.fail(new Violation('assert', `${this.name}: ${error.stack ?? error.message}`));
    }
    this.#end(error.name);
  }

  /** Runs the deferred work of the event, and the work that it leads to. */
  #finishEvent(): void {
    for (let tasks = 0; this.alive && this.#endOfEvent.length > 0; tasks++) {
      holds(tasks < TASKS_MAX, 'P3', () => `an event of ${this.name} never ends`);
      this.#endOfEvent.shift()?.();
    }
  }

  #end(reason: string): void {
    this.world.note(this.name, 'ends', reason);
    this.kill();
    this.owner.ended(this);
  }

  /**
   * Kills the instance at any call: messages that the turn has sent are in flight, its writes are
   * lost.
   */
  protected countCall(): void {
    if (this.crashAfterCalls === null) return;
    this.crashAfterCalls -= 1;
    if (this.crashAfterCalls > 0) return;
    this.world.coverage.add('crashesInsideTurn');
    this.guarded(() => this.dying(null));
    this.#end('killed at a call');
    throw new CrashSignal('killed');
  }

  #beforeStorageCall(call: string): void {
    if (!this.alive) throw new CrashSignal('killed before');
    if (this.state === 'superseded' && !this.unfenced) {
      this.world.coverage.add('zombiesThatReachedStorage');
      this.guarded(() => this.dying(call));
      this.#end(`superseded at ${call}`);
      throw new SupersededSignal(call);
    }
    this.countCall();
  }

  /** Records a violation before it is thrown, because the code under test may catch it. */
  protected guarded(check: () => void): void {
    try {
      check();
    } catch (error) {
      if (error instanceof Violation) this.world.fail(error);
      throw error;
    }
  }
}
