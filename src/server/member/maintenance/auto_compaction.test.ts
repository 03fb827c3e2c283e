import { setImmediate } from 'node:timers/promises';
import { describe, expect, it } from 'vitest';
import { FakeEnvironment } from '../../../../test/support/member/fake_environment.ts';
import { runDue, suspend } from '../../../../test/support/member/tasks.ts';
import { EtcdError } from '../../../shared/api/errors/error.ts';
import type { Command } from '../../../shared/api/gen/command_pb.ts';
import type { CompactionRequest } from '../../../shared/api/gen/rpc_pb.ts';
import { must } from '../../../shared/lib/assert.ts';
import {
  type AutoCompactionPlan,
  autoCompactionPlan,
} from '../../settings/auto_compaction_plan.ts';
import type { ApplyResult } from '../../state/apply_result.ts';
import type { Node } from '../raft_node/node.ts';
import type { ProposalOutcome } from '../raft_node/proposals.ts';
import { AutoCompactor } from './auto_compaction.ts';
import { compactionSchedule } from './compaction_schedule.ts';

const MINUTE_MS = 60_000;
const HOUR_MS = 60 * MINUTE_MS;

describe('ETCD_AUTO_COMPACTION_RETENTION', () => {
  it('is a duration, a number of hours or a number of revisions', () => {
    expect(autoCompactionPlan('periodic', '1')).toEqual({ mode: 'periodic', retentionMs: HOUR_MS });
    expect(autoCompactionPlan('periodic', '30m')).toEqual({
      mode: 'periodic',
      retentionMs: 30 * MINUTE_MS,
    });
    expect(autoCompactionPlan('revision', '1000')).toEqual({ mode: 'revision', retention: 1_000 });
    for (const mode of ['periodic', 'revision'] as const) {
      expect(autoCompactionPlan(mode, '0')).toBeNull();
      expect(autoCompactionPlan(mode, 'soon')).toBeUndefined();
    }
    expect(autoCompactionPlan('periodic', '-1h')).toBeUndefined();
    expect(autoCompactionPlan('revision', '1h')).toBeUndefined();
  });
});

/** A member with a simulated clock, which writes one revision a minute. */
class Rig {
  readonly environment = new FakeEnvironment();
  plan: AutoCompactionPlan;
  isLeader = true;
  failing = false;
  /** The revision, if the test writes itself. */
  written: number | null = null;
  readonly compacted: (readonly [minute: number, revision: number])[] = [];
  compactor: AutoCompactor;

  constructor(retention: string, mode: 'periodic' | 'revision' = 'periodic') {
    this.plan = must(autoCompactionPlan(mode, retention), 'no plan');
    this.compactor = this.#start();
  }

  /** The platform has evicted the member, and starts its next instance. */
  restart(): void {
    this.compactor = this.#start();
  }

  get revision(): number {
    return this.written ?? 1 + Math.floor(this.environment.timeMs / MINUTE_MS);
  }

  get warnings(): string[] {
    return this.environment.logged.filter((line) => line.startsWith('warn'));
  }

  async run(untilMinute: number): Promise<void> {
    while (this.environment.timeMs < untilMinute * MINUTE_MS) {
      this.environment.timeMs += MINUTE_MS;
      runDue(this.compactor, this.environment);
      await setImmediate();
    }
  }

  /** A node that records compactions instead of applying them. */
  #start(): AutoCompactor {
    const rig = this;
    const node: Pick<Node, 'propose'> & { machine: object; soft: object } = {
      get machine() {
        return { revision: rig.revision };
      },
      get soft() {
        return { role: rig.isLeader ? 'leader' : 'follower', term: 1 };
      },
      propose: (request, _timeoutMs, done) => done(rig.#compact(request)),
    };
    return new AutoCompactor(this.environment, node as unknown as Node, this.plan);
  }

  #compact(request: Command['request']): ProposalOutcome {
    if (this.failing) return { error: EtcdError.of('timeout') };
    const { revision } = request.value as CompactionRequest;
    this.compacted.push([this.environment.timeMs / MINUTE_MS, Number(revision)]);
    return { result: { error: null } as ApplyResult };
  }
}

/** A cluster that sleeps between the writes of a client. */
class SleepyRig extends Rig {
  override written = 1;

  /** Writes, stays awake for a minute, and sleeps until that minute or until the alarm. */
  async writeAndSleep(count: number, untilMinute: number): Promise<void> {
    this.written += count;
    await this.#awake();
    while (this.environment.timeMs < untilMinute * MINUTE_MS) {
      const wakeMs = suspend(this.compactor) ?? Number.POSITIVE_INFINITY;
      this.environment.timeMs = Math.min(wakeMs, untilMinute * MINUTE_MS);
      this.restart();
      if (wakeMs <= untilMinute * MINUTE_MS) await this.#awake();
    }
  }

  #awake(): Promise<void> {
    return this.run(this.environment.timeMs / MINUTE_MS + 1);
  }
}

describe('a cluster that sleeps, with evicted members', () => {
  it('wakes up to compact what is older than the retention, and then sleeps for good', async () => {
    const rig = new SleepyRig('1h');
    await rig.writeAndSleep(9, 30);
    await rig.writeAndSleep(100, 90);
    // The samples from before the second write are an hour old.
    expect(rig.compacted.map(([, revision]) => revision)).toEqual([1]);
    await rig.writeAndSleep(0, 600);
    expect(rig.compacted.map(([, revision]) => revision)).toEqual([1, 110]);
    expect(suspend(rig.compactor)).toBeNull();
  });

  it('does not shorten the retention by frequent wakes', async () => {
    const rig = new SleepyRig('1h');
    for (let minute = 2; minute <= 90; minute += 2) await rig.writeAndSleep(1, minute);
    const [minute = 0, revision = 0] = rig.compacted.at(-1) ?? [];
    expect(minute).toBeGreaterThanOrEqual(60);
    expect(revision).toBeLessThanOrEqual(1 + (minute - 60) / 2 + 1);
  });

  it('keeps every version for a retention that was raised meanwhile', async () => {
    const rig = new SleepyRig('1h');
    for (let minute = 10; minute <= 90; minute += 10) await rig.writeAndSleep(1, minute);
    rig.compacted.length = 0;
    rig.plan = { mode: 'periodic', retentionMs: 10 * HOUR_MS };
    rig.restart();
    await rig.writeAndSleep(1, 600);
    expect(rig.compacted).toEqual([]);
    await rig.writeAndSleep(0, 900);
    expect(rig.compacted.at(-1)?.[1]).toBe(rig.revision);
  });

  it('compacts by revision after each burst of writes', async () => {
    const rig = new SleepyRig('10', 'revision');
    await rig.writeAndSleep(100, 60);
    await rig.writeAndSleep(5, 120);
    expect(rig.compacted.map(([, revision]) => revision)).toEqual([91, 96]);
    expect(suspend(rig.compactor)).toBeNull();
  });

  it('compacts by revision although each write has a new instance', async () => {
    const rig = new SleepyRig('1', 'revision');
    for (let minute = 2; minute <= 6; minute += 2) await rig.writeAndSleep(1, minute);
    expect(rig.compacted).toEqual([[5, 3]]);
  });

  it('leaves the compaction to the leader', () => {
    const rig = new SleepyRig('10', 'revision');
    rig.isLeader = false;
    expect(suspend(rig.compactor, false)).toBeNull();
  });
});

describe('periodic compaction', () => {
  it('with a retention of one hour starts after an hour and runs every hour', async () => {
    const rig = new Rig('1h');
    await rig.run(59);
    expect(rig.compacted).toEqual([]);
    await rig.run(200);
    // The oldest of eleven samples, six minutes apart: etcd's window is an hour and one sample.
    expect(rig.compacted).toEqual([
      [60, 1],
      [120, 55],
      [180, 115],
    ]);
  });

  it('with a retention below one hour runs once per retention', async () => {
    const rig = new Rig('5m');
    await rig.run(21);
    expect(rig.compacted).toEqual([
      [5, 1],
      [10, 5],
      [15, 10],
      [20, 15],
    ]);
  });

  it('with a retention of a day starts after a day and runs every hour', async () => {
    const rig = new Rig('24');
    await rig.run(26 * 60);
    expect(rig.compacted).toEqual([
      [1_440, 1],
      [1_500, 55],
      [1_560, 115],
    ]);
  });

  it('is retried at the next check after a failure', async () => {
    const rig = new Rig('1h');
    rig.failing = true;
    await rig.run(67);
    expect(rig.warnings).toHaveLength(2);
    rig.failing = false;
    await rig.run(73);
    expect(rig.compacted).toEqual([[72, 7]]);
  });

  it('continues at a new leader, which collected samples as a follower', async () => {
    const rig = new Rig('1h');
    rig.isLeader = false;
    await rig.run(100);
    expect(rig.compacted).toEqual([]);
    rig.isLeader = true;
    await rig.run(103);
    expect(rig.compacted).toEqual([[102, 37]]);
  });

  it('does nothing without writes', () => {
    const schedule = compactionSchedule({ mode: 'periodic', retentionMs: HOUR_MS }, 0, 5);
    let due: number | null = null;
    for (let minute = 6; due === null; minute += 6)
      due = schedule.sample(minute * MINUTE_MS, 5, true);
    expect(due).toBe(5);
    schedule.compacted(HOUR_MS, 5);
    for (let minute = 66; minute < 600; minute += 6) {
      expect(schedule.sample(minute * MINUTE_MS, 5, true)).toBeNull();
    }
  });
});

describe('compaction by revision', () => {
  it('keeps the configured number of revisions, and runs at the leader every five minutes', async () => {
    const rig = new Rig('10', 'revision');
    await rig.run(21);
    rig.isLeader = false;
    await rig.run(31);
    expect(rig.compacted).toEqual([
      [10, 1],
      [15, 6],
      [20, 11],
    ]);
  });
});
