import { describe, expect, it } from 'vitest';
import { FakeEnvironment } from '../../../../test/support/member/fake_environment.ts';
import { FakeNode } from '../../../../test/support/member/fake_node.ts';
import { ERRORS } from '../../../shared/api/errors/error.ts';
import { requestTimeoutMs } from '../../../shared/config.ts';
import { LeadershipTransfer } from './leadership_transfer.ts';

/** Member 1 leads, and transfers the leadership to `target`. */
function transfer(target: string) {
  const environment = new FakeEnvironment();
  const node = new FakeNode(environment);
  const leadershipTransfer = new LeadershipTransfer(environment, node.node);
  const outcome = leadershipTransfer.to(target).then(
    () => 'done',
    (error: Error) => error.message,
  );
  const elect = (leader: string) => {
    node.soft = { role: 'follower', leader, term: 2 };
    leadershipTransfer.softStateChanged();
  };
  return { environment, node, outcome, elect };
}

describe('a transfer of the leadership', () => {
  it('ends when the target leads', async () => {
    const { node, outcome, elect } = transfer('2');
    expect(node.transfers).toEqual(['2']);
    elect('2');
    expect(await outcome).toBe('done');
  });

  it('to the leader itself does nothing', async () => {
    const { node, outcome } = transfer('1');
    expect(await outcome).toBe('done');
    expect(node.transfers).toEqual([]);
  });

  it('fails when another member is elected', async () => {
    const { outcome, elect } = transfer('2');
    elect('3');
    expect(await outcome).toBe(ERRORS.leaderChanged[1]);
  });

  it('fails after the request timeout', async () => {
    const { environment, outcome } = transfer('2');
    await environment.pass(requestTimeoutMs(environment.config.electionTimeoutMs));
    expect(await outcome).toBe(ERRORS.timeout[1]);
  });
});

/** Member 1 is about to stop. Its peers have these match indexes, and have just responded. */
function stopping(matches: Record<string, number>, prepare = (_: FakeNode): void => {}) {
  const environment = new FakeEnvironment();
  const node = new FakeNode(environment);
  for (const [id, match] of Object.entries(matches)) {
    node.peers.push(id);
    node.progress.set(id, { match, lastContactMs: environment.nowMs() });
  }
  prepare(node);
  const rig = { environment, node, isDone: false };
  void new LeadershipTransfer(environment, node.node).beforeStop().then(() => {
    rig.isDone = true;
  });
  return rig;
}

describe('a member that is about to stop', () => {
  it('hands over to the voter with the longest log, and waits until another leads', async () => {
    const rig = stopping({ 2: 7, 3: 9 });
    const { heartbeatIntervalMs } = rig.environment.config;
    expect(rig.node.transfers).toEqual(['3']);
    rig.node.leader = null;
    await rig.environment.pass(heartbeatIntervalMs);
    expect(rig.isDone).toBe(false);
    rig.node.leader = '3';
    await rig.environment.pass(heartbeatIntervalMs);
    expect(rig.isDone).toBe(true);
  });

  it('chooses another voter when the first one falls silent', async () => {
    const { environment, node } = stopping({ 2: 9, 3: 9 });
    const { heartbeatIntervalMs } = environment.config;
    await environment.pass(heartbeatIntervalMs);
    node.progress.set('3', { match: 9, lastContactMs: environment.nowMs() });
    await environment.pass(heartbeatIntervalMs);
    expect(node.transfers).not.toContain('3');
    await environment.pass(heartbeatIntervalMs);
    expect(node.transfers.at(-1)).toBe('3');
  });

  it('gives up after an election timeout', async () => {
    const rig = stopping({ 2: 9, 3: 9 });
    await rig.environment.pass(rig.environment.config.electionTimeoutMs);
    expect(rig.isDone).toBe(true);
  });

  it('does not wait if it follows or is the only voter', async () => {
    const follower = stopping({ 2: 9 }, (node) => void Object.assign(node, { leader: '2' }));
    for (const rig of [follower, stopping({})]) {
      await rig.environment.pass(0);
      expect([rig.isDone, rig.node.transfers]).toEqual([true, []]);
    }
  });

  it('takes up the leadership of a sleeping cluster, to hand it over', async () => {
    const { environment, node } = stopping({ 2: 9 }, (evicted) => {
      Object.assign(evicted, { leader: null, isQuiescent: true });
      evicted.barrier = (_timeoutMs, done) => {
        evicted.leader = '1';
        done(null);
      };
    });
    await environment.pass(0);
    expect(node.transfers).toEqual(['2']);
  });
});
