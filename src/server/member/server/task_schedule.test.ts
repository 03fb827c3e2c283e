import { expect, it } from 'vitest';
import { FakeEnvironment } from '../../../../test/support/member/fake_environment.ts';
import { limits } from '../../../shared/config.ts';
import type { TimedTask } from '../environment.ts';
import { TaskSchedule } from './task_schedule.ts';

function taskAt(wakeAtMs: number | null): TimedTask & { calls: string[] } {
  const calls: string[] = [];
  return {
    calls,
    tick: () => calls.push('tick'),
    wake: () => calls.push('wake'),
    sleep: () => {
      calls.push('sleep');
      return wakeAtMs;
    },
  };
}

it('ticks while the cluster is awake, and sets an alarm for the first task when it sleeps', () => {
  const environment = new FakeEnvironment();
  const [never, late, early] = [taskAt(null), taskAt(9_000), taskAt(7_000)];
  const schedule = new TaskSchedule(environment, [never, late, early], false);
  environment.advance(2 * limits.taskTickMs);
  expect(never.calls).toEqual(['tick', 'tick']);

  schedule.quiescenceChanged(true);
  expect(environment.wakeupMs).toBe(7_000);
  environment.advance(100 * limits.taskTickMs);
  expect(environment.timers).toEqual([]);
  expect(late.calls).toEqual(['tick', 'tick', 'sleep']);

  schedule.quiescenceChanged(false);
  environment.advance(limits.taskTickMs);
  expect(late.calls).toEqual(['tick', 'tick', 'sleep', 'wake', 'tick']);
});

it('lets tasks that may wait share a wake', () => {
  const environment = new FakeEnvironment();
  const { sharedWakeMs } = limits;
  const patient = (atMs: number) => ({ ...taskAt(atMs), mayWait: true as const });
  const tasks = [patient(sharedWakeMs + 1), patient(2 * sharedWakeMs - 1)];
  new TaskSchedule(environment, tasks, false).quiescenceChanged(true);
  expect(environment.wakeupMs).toBe(2 * sharedWakeMs);
  new TaskSchedule(environment, tasks, false, { phaseMs: 500 }).quiescenceChanged(true);
  expect(environment.wakeupMs).toBe(sharedWakeMs + 500);
  const urgent = taskAt(2 * sharedWakeMs - 5);
  new TaskSchedule(environment, [...tasks, urgent], false).quiescenceChanged(true);
  expect(environment.wakeupMs).toBe(2 * sharedWakeMs - 5);
});

it('lets a follower check on its leader at the same time, however long the message took', () => {
  const environment = new FakeEnvironment();
  const backup = { ...taskAt(null), mayWait: true as const, leaderWakeMs: 60_000 };
  const afterMs = new TaskSchedule(environment, [backup], false).wakeAfterMs;
  expect(afterMs).toBe(limits.sharedWakeMs - environment.timeMs);
  for (const delayMs of [0, 1, 300]) {
    environment.advance(delayMs);
    new TaskSchedule(environment, [taskAt(null)], false).quiescenceChanged(true, afterMs);
    expect(environment.wakeupMs).toBe(limits.sharedWakeMs + 2 * limits.followerWakeDelayMs);
  }
});

it('clears the alarm when no task needs the cluster', () => {
  const environment = new FakeEnvironment();
  environment.wakeupMs = 5;
  new TaskSchedule(environment, [taskAt(null)], false).quiescenceChanged(true);
  expect(environment.wakeupMs).toBeNull();
});

it('sets a watchdog for a lone member only after a while, or for work that has a time', () => {
  const environment = new FakeEnvironment();
  const task = { ...taskAt(null), isPending: false };
  const schedule = new TaskSchedule(environment, [task], false);
  const { watchdogMs, pendingWatchdogMs, taskTickMs } = limits;
  environment.advance(watchdogMs - taskTickMs);
  expect(environment.wakeupMs).toBeNull();
  environment.advance(taskTickMs);
  expect(environment.wakeupMs).toBe(2 * watchdogMs);
  task.isPending = true;
  schedule.setWatchdog();
  environment.advance(pendingWatchdogMs);
  expect(environment.wakeupMs).toBe(environment.timeMs);
  schedule.alarmCleared();
  expect(environment.wakeupMs).toBe(environment.timeMs + pendingWatchdogMs);
});

it('ends when the member has stopped', () => {
  const environment = new FakeEnvironment();
  const task = taskAt(1);
  new TaskSchedule(environment, [task], false, { guard: () => null });
  environment.advance(10 * limits.taskTickMs);
  expect([environment.timers, task.calls]).toEqual([[], []]);
});

it('sets no timer at a member that starts in a sleeping cluster', () => {
  const environment = new FakeEnvironment();
  new TaskSchedule(environment, [taskAt(1)], true);
  expect(environment.timers).toEqual([]);
});
