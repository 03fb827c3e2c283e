import { describe, expect, it, vi } from 'vitest';
import { FakeEnvironment } from '../../../test/support/member/fake_environment.ts';
import { FakeNode } from '../../../test/support/member/fake_node.ts';
import { type TaskName, type TaskRule, taskRules } from '../../shared/config/tasks.ts';
import { limits } from '../../shared/config.ts';
import { Scheduler, type SchedulerOptions } from './scheduler.ts';

const { sharedWakeMs, taskTickMs, followerWakeDelayMs } = limits;
const { watchdogMs, pendingWatchdogMs, restWatchdogMs } = limits;
const FOLLOWER: SchedulerOptions = { role: () => 'follower' };

/** Each task runs once, at its time. */
function scheduled(times: { [name in TaskName]?: number | null }, options?: SchedulerOptions) {
  const environment = new FakeEnvironment();
  const node = new FakeNode(environment);
  const runs: TaskName[] = [];
  const parts = (Object.keys(times) as TaskName[]).map((name) => {
    const nextMs = () => (runs.includes(name) ? null : (times[name] ?? null));
    return { tasks: { [name]: { nextMs, run: () => void runs.push(name) } } };
  });
  return { environment, node, runs, scheduler: new Scheduler(environment, node, parts, options) };
}

describe.each(Object.entries<TaskRule>(taskRules()))('%s', (name, { on, slackMs }) => {
  const atMs = 60_000;
  const latestMs = slackMs === Infinity ? null : slackMs || atMs;

  it('runs on time in an awake cluster, at its member', () => {
    const [leader, follower] = [scheduled({ [name]: atMs }), scheduled({ [name]: atMs }, FOLLOWER)];
    leader.environment.advance(atMs - 1);
    expect(leader.runs).toEqual([]);
    leader.environment.advance(1);
    follower.environment.advance(2 * atMs);
    expect([leader.runs, follower.runs]).toEqual([[name], on === 'self' ? [name] : []]);
  });

  it('gets an alarm within its slack, and runs in the briefest wake', () => {
    const { environment, scheduler, runs } = scheduled({ [name]: atMs });
    scheduler.quiescenceChanged(true);
    expect([environment.wakeupMs, environment.timers]).toEqual([latestMs, []]);
    environment.advance(latestMs ?? atMs);
    scheduler.quiescenceChanged(false);
    scheduler.quiescenceChanged(true);
    expect([runs, environment.wakeupMs]).toEqual([[name], null]);
  });

  if (on === 'self' || latestMs === null) return;
  it('wakes a follower soon after, however long the message took', () => {
    const { wakeAfterMs } = scheduled({ [name]: atMs }).scheduler;
    for (const delayMs of [0, 1, 300]) {
      const { environment, scheduler } = scheduled({}, FOLLOWER);
      environment.advance(delayMs);
      scheduler.quiescenceChanged(true, wakeAfterMs);
      expect(environment.wakeupMs).toBe(latestMs + 2 * followerWakeDelayMs);
    }
  });
});

it('lets tasks with slack share a wake, and delays no other one', () => {
  const patient = { backup: sharedWakeMs + 1, compaction: 2 * sharedWakeMs - 1 };
  expect(scheduled(patient).scheduler.quiescenceChanged(true)).toBe(2 * sharedWakeMs);
  const push = 2 * sharedWakeMs - 5;
  expect(scheduled({ ...patient, push }).scheduler.quiescenceChanged(true)).toBe(push);
  const { environment, scheduler } = scheduled(patient);
  Object.assign(environment.config, { definition: { createdMs: 500 } });
  expect(scheduler.quiescenceChanged(true)).toBe(sharedWakeMs + 500);
});

it('wakes a follower for a replicated time that a leader of an earlier release does not state', () => {
  const { scheduler } = scheduled({ v2Expiry: 9_000, push: 1_000 }, FOLLOWER);
  expect(scheduler.quiescenceChanged(true)).toBe(9_000 + followerWakeDelayMs);
});

it('keeps the cluster awake for a running task, but not for long, and starts it only once', () => {
  const environment = new FakeEnvironment();
  const run = vi.fn(() => new Promise<void>(() => {}));
  const parts = [{ tasks: { backup: { nextMs: () => 1, run } } }];
  const scheduler = new Scheduler(environment, new FakeNode(environment), parts);
  environment.advance(limits.taskAwakeMs);
  expect(scheduler.wakeAfterMs).toBe(0);
  environment.advance(taskTickMs);
  expect(scheduler.wakeAfterMs).toBe(sharedWakeMs - environment.timeMs);
  expect(run).toHaveBeenCalledOnce();
});

it('sets a watchdog for a lone member only after a while, or for work that has a time', async () => {
  const times = { longEntry: null as number | null };
  const { environment, scheduler } = scheduled(times);
  environment.advance(watchdogMs - taskTickMs);
  expect(environment.wakeupMs).toBeNull();
  environment.advance(taskTickMs);
  expect(environment.wakeupMs).toBe(2 * watchdogMs);
  times.longEntry = 0;
  scheduler.applied();
  await environment.pass(0);
  expect(environment.wakeupMs).toBe(environment.timeMs + pendingWatchdogMs);
});

it('sets one watchdog in a short wake of several members, although a lease appears', async () => {
  const times = { leaseExpiry: null as number | null };
  const { environment, scheduler } = scheduled(times, { hasPeers: () => true });
  const setWakeup = vi.spyOn(environment, 'setWakeup');
  scheduler.quiescenceChanged(false);
  times.leaseExpiry = 0;
  scheduler.applied();
  await environment.pass(taskTickMs);
  expect(setWakeup).toHaveBeenCalledOnce();
});

describe('the watchdog of a follower that has been awake for long', () => {
  const RESTS = { ...FOLLOWER, hasPeers: () => true, mayRest: () => true };
  const KEEPS_TIMERS = { ...RESTS, mayRest: () => false };
  const WATCHED = { isWatched: () => true };

  it.each([
    ['alone', {}, RESTS, watchdogMs],
    ['beside keys that expire later', { keySweep: 10 * sharedWakeMs }, RESTS, watchdogMs],
    ['beside a lease', { leaseExpiry: 0 }, RESTS, restWatchdogMs],
    ['beside a watcher', {}, { ...RESTS, ...WATCHED }, restWatchdogMs],
    ['with timers, beside a lease', { leaseExpiry: 0 }, KEEPS_TIMERS, pendingWatchdogMs],
    ['with timers, beside a watcher', {}, { ...KEEPS_TIMERS, ...WATCHED }, watchdogMs],
  ])('%s', (_, times, options, intervalMs) => {
    const { environment, scheduler } = scheduled(times, options);
    environment.advance(7 * restWatchdogMs);
    scheduler.alarmCleared();
    // A follower that may rest rounds the time down to its phase.
    const earlyMs = options.mayRest() ? intervalMs % restWatchdogMs : 0;
    expect(environment.wakeupMs).toBe(environment.timeMs + intervalMs - earlyMs);
  });

  it.each([
    ['alone', {}, {}, watchdogMs],
    ['beside a lease', { leaseExpiry: 0 }, {}, restWatchdogMs],
    ['beside a watcher', {}, WATCHED, restWatchdogMs],
    ['beside a node of v2 that expires soon', { v2Expiry: watchdogMs + 9_000 }, {}, 11_000],
  ])('rings in time and in its own phase, %s', (_, times, options, latestMs) => {
    for (const phase of [0, 1 / 5, 1 / 3, 2 / 3]) {
      const own = { ...RESTS, ...options, restPhase: () => phase };
      const { environment, scheduler } = scheduled(times, own);
      environment.advance(watchdogMs);
      scheduler.alarmCleared();
      const atMs = environment.wakeupMs ?? Number.NaN;
      expect(atMs % restWatchdogMs).toBe(Math.floor(phase * restWatchdogMs));
      expect(atMs - environment.timeMs).toBeLessThanOrEqual(latestMs);
      expect(atMs - environment.timeMs).toBeGreaterThan(latestMs - restWatchdogMs);
    }
  });

  it('is set without a tick if a snapshot brings a lease', async () => {
    const times = { leaseExpiry: null as number | null };
    const { environment, scheduler } = scheduled(times, RESTS);
    scheduler.rested(true);
    await environment.pass(0);
    times.leaseExpiry = 0;
    scheduler.restored();
    await environment.pass(0);
    expect(environment.wakeupMs).toBe(environment.timeMs + restWatchdogMs);
  });

  it.each(['begins to rest', 'gets a watcher'])('is set without a tick if it %s', async (event) => {
    let isWatched = false;
    const { environment, scheduler } = scheduled({}, { ...RESTS, isWatched: () => isWatched });
    environment.advance(7 * restWatchdogMs);
    scheduler.alarmCleared();
    scheduler.rested(event === 'gets a watcher');
    await environment.pass(0);
    isWatched = true;
    if (event === 'gets a watcher') scheduler.watcherAdded();
    else scheduler.rested(true);
    await environment.pass(0);
    expect(environment.wakeupMs).toBe(environment.timeMs + restWatchdogMs);
  });
});

it('ends when the member has stopped', () => {
  const { environment, node, runs } = scheduled({ push: 1 });
  node.guard = () => null;
  environment.advance(10 * taskTickMs);
  expect([environment.timers, runs]).toEqual([[], []]);
});

it('sets no timer at a member that starts in a sleeping cluster', () => {
  const environment = new FakeEnvironment();
  new Scheduler(environment, Object.assign(new FakeNode(environment), { isQuiescent: true }), []);
  expect(environment.timers).toEqual([]);
});
