import { limits } from '../../../shared/config.ts';
import type { MemberEnvironment, TimedTask } from '../environment.ts';

type ScheduleEnvironment = Pick<
  MemberEnvironment,
  'nowMs' | 'setTimer' | 'setWakeup' | 'wallClockMs'
>;

export interface ScheduleOptions {
  /** Returns null without calling `work` once the member has stopped. */
  readonly guard?: (work: () => true) => true | null;
  /** Shifts the times that tasks share, so that many clusters do not wake together. */
  readonly phaseMs?: number;
  readonly hasPeers?: () => boolean;
  /** Gets the time until which the cluster sleeps, and may return an earlier one for the alarm. */
  readonly firstAlarmMs?: (wakeAtMs: number) => number;
}

const DEFAULTS: Required<ScheduleOptions> = {
  guard: (work) => work(),
  phaseMs: 0,
  hasPeers: () => false,
  firstAlarmMs: (wakeAtMs) => wakeAtMs,
};

/**
 * Runs the tasks of a member that have a time, and sets its alarm on the platform.
 *
 * While the cluster is awake, one timer calls all tasks, and the alarm is a watchdog. It keeps the
 * platform from evicting an object that has only timers and outgoing calls. It also starts the
 * member again after a reset: the next instance would sleep, although a lease may have to end or a
 * peer may be behind.
 *
 * When the cluster falls asleep, the timer stops, and the alarm is set for the first task that
 * needs the cluster.
 */
export class TaskSchedule {
  readonly #environment: ScheduleEnvironment;
  readonly #tasks: readonly TimedTask[];
  readonly #options: Required<ScheduleOptions>;
  #isAsleep: boolean;
  #cancelTimer: (() => void) | null = null;
  /** Wakes that are shorter than a tick must add up to one, or no task would ever run. */
  #untilTickMs: number = limits.taskTickMs;
  #awakeSinceMs: number;
  #watchdogAtMs = Number.POSITIVE_INFINITY;

  constructor(
    environment: ScheduleEnvironment,
    tasks: readonly TimedTask[],
    isAsleep: boolean,
    options: ScheduleOptions = {},
  ) {
    this.#environment = environment;
    this.#tasks = tasks;
    this.#options = { ...DEFAULTS, ...options };
    this.#isAsleep = isAsleep;
    this.#awakeSinceMs = environment.wallClockMs();
    this.#setTimer();
  }

  /** The time until a sleeping leader has work of which its followers know nothing. */
  get wakeAfterMs(): number | undefined {
    const atMs = this.#firstMs((task) => task.leaderWakeMs ?? null);
    if (!Number.isFinite(atMs)) return undefined;
    return Math.max(0, Math.ceil(atMs - this.#environment.wallClockMs()));
  }

  /**
   * The cluster has fallen asleep or woken up.
   * @param leaderAfterMs the leader's {@link wakeAfterMs}, after which a follower checks on it
   * @returns when a task needs the sleeping cluster; null: never
   */
  quiescenceChanged(isAsleep: boolean, leaderAfterMs = Number.POSITIVE_INFINITY): number | null {
    this.#isAsleep = isAsleep;
    if (isAsleep) return this.#sleep(leaderAfterMs);
    this.#awakeSinceMs = this.#environment.wallClockMs();
    for (const task of this.#tasks) task.wake?.();
    this.alarmCleared();
    this.#setTimer();
    return null;
  }

  #sleep(leaderAfterMs: number): number | null {
    this.#cancelTimer?.();
    this.#cancelTimer = null;
    const ownMs = this.#firstMs((task) => task.sleep());
    // Rounded, because a sleep record whose time differs by a millisecond costs another row.
    const { followerWakeDelayMs: delayMs } = limits;
    const leaderMs = this.#environment.wallClockMs() + leaderAfterMs;
    const checkMs = sharedWakeAtMs(leaderMs + 1.5 * delayMs, this.#options.phaseMs, delayMs);
    const untilMs = Math.min(ownMs, checkMs);
    const atMs = this.#options.firstAlarmMs(untilMs);
    // Each alarm costs a row.
    if (!Number.isFinite(atMs)) this.#environment.setWakeup(null);
    else if (atMs !== this.#watchdogAtMs) this.#environment.setWakeup(atMs);
    return Number.isFinite(untilMs) ? untilMs : null;
  }

  /** The first wake that the tasks need. */
  #firstMs(timeOf: (task: TimedTask) => number | null): number {
    const times = this.#tasks.map((task) => {
      const atMs = timeOf(task) ?? Number.POSITIVE_INFINITY;
      return task.mayWait ? sharedWakeAtMs(atMs, this.#options.phaseMs, limits.sharedWakeMs) : atMs;
    });
    return Math.min(...times);
  }

  /** The alarm has rung, or its time is of no use any longer. */
  alarmCleared(): void {
    this.#watchdogAtMs = Number.POSITIVE_INFINITY;
    this.setWatchdog();
  }

  /** Sets the watchdog or moves it forward, if necessary. Each tick does so as well. */
  setWatchdog(): void {
    const nowMs = this.#environment.wallClockMs();
    if (this.#isAsleep || this.#watchdogAtMs <= nowMs + limits.pendingWatchdogMs) return;
    const laterMs = this.#tasks.map((task) => task.laterMs ?? Number.POSITIVE_INFINITY);
    const atMs = Math.min(nowMs + this.#watchdogMs(nowMs), ...laterMs);
    if (atMs >= this.#watchdogAtMs) return;
    this.#watchdogAtMs = atMs;
    this.#environment.setWakeup(atMs);
  }

  #watchdogMs(nowMs: number): number {
    if (this.#tasks.some((task) => task.isPending)) return limits.pendingWatchdogMs;
    // Most lone members sleep again long before an eviction, and each alarm costs a row.
    const isNeeded = this.#options.hasPeers() || nowMs >= this.#awakeSinceMs + limits.watchdogMs;
    return isNeeded ? limits.watchdogMs : Number.POSITIVE_INFINITY;
  }

  #tick(): true {
    for (const task of this.#tasks) task.tick?.();
    this.setWatchdog();
    return true;
  }

  #setTimer(): void {
    if (this.#cancelTimer !== null || this.#isAsleep) return;
    const environment = this.#environment;
    const dueMs = environment.nowMs() + this.#untilTickMs;
    const cancel = environment.setTimer(() => {
      this.#cancelTimer = null;
      this.#untilTickMs = limits.taskTickMs;
      if (this.#options.guard(() => this.#tick())) this.#setTimer();
    }, this.#untilTickMs);
    this.#cancelTimer = () => {
      cancel();
      this.#untilTickMs = Math.max(0, dueMs - environment.nowMs());
    };
  }
}

/** Tasks that may wait share their wakes: those of one period come at its end. */
export function sharedWakeAtMs(atMs: number, phaseMs: number, periodMs: number): number {
  return Math.ceil((atMs - phaseMs) / periodMs) * periodMs + phaseMs;
}
