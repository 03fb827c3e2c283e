import type { Part } from '../../../src/server/member/part.ts';
import { type TaskName, taskRules } from '../../../src/shared/config/tasks.ts';

function jobsOf({ tasks = {} }: Part, isLeader: boolean) {
  return Object.entries(tasks)
    .map(([name, task]) => ({ task, ...taskRules()[name as TaskName] }))
    .filter(({ on }) => isLeader || on === 'self');
}

/** One tick for one part, without the scheduler's timer. */
export function runDue(part: Part, clock: { wallClockMs(): number }, isLeader = true): void {
  part.resume?.();
  for (const { task } of jobsOf(part, isLeader)) {
    if ((task.nextMs(false) ?? Infinity) <= clock.wallClockMs()) void task.run?.();
  }
}

/** Lets one part fall asleep. @returns when it needs a wake, without the slack; null: never */
export function suspend(part: Part, isLeader = true): number | null {
  const jobs = jobsOf(part, isLeader).filter(({ slackMs }) => slackMs < Infinity);
  const times = () => jobs.flatMap(({ task }) => task.nextMs(true) ?? []);
  part.resume?.();
  // The leader asks before it lets the cluster sleep.
  times();
  part.suspend?.();
  return times().length === 0 ? null : Math.min(...times());
}
