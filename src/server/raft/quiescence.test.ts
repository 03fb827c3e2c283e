import { describe, expect, test } from 'vitest';
import {
  ELECTION_MS,
  HEARTBEAT_MS,
  memberId,
  TestNetwork,
} from '../../../test/support/raft/cluster.ts';
import { append, B, logOfTerms, ME, Solo } from '../../../test/support/raft/solo.ts';
import { sleepLimits } from '../../shared/config/sleep.ts';
import { votersOnly } from './configuration.ts';

const QUIET_MS = 3_000;

/** A group that has fallen silent. */
function silent(voters = 3): TestNetwork {
  const net = TestNetwork.ofVoters(voters, { quiesceAfterMs: QUIET_MS });
  net.elect(1).propose('a');
  net.advance(2 * QUIET_MS);
  return net;
}

function count(net: TestNetwork, ms: number): number {
  let messages = 0;
  const { lose } = net;
  net.lose = (message) => {
    messages++;
    return lose(message);
  };
  net.advance(ms);
  net.lose = lose;
  return messages;
}

describe('an idle group', () => {
  test('sends nothing and sets no timer (P4)', () => {
    const net = silent();
    expect(count(net, 100 * ELECTION_MS)).toBe(0);
    for (const { raft, deadlineMs } of net.members.values()) {
      expect([raft.status.quiescent, deadlineMs]).toEqual([true, null]);
    }
    expect(net.leader?.raft.status.term).toBe(1);
  });

  test('does not quiesce unless configured', () => {
    const net = TestNetwork.ofVoters(3);
    net.elect(1);
    expect(count(net, 10 * ELECTION_MS)).toBeGreaterThan(50);
  });

  test('does not quiesce while a member lags behind', () => {
    const net = TestNetwork.ofVoters(3, { quiesceAfterMs: QUIET_MS });
    net.isolate(3);
    net.elect(1).propose('a');
    net.advance(3 * QUIET_MS);
    expect(net.leader?.raft.status.quiescent).toBe(false);
    net.isolate();
    net.advance(3 * QUIET_MS);
    expect(net.leader?.raft.status.quiescent).toBe(true);
  });

  test('of one member quiesces', () => {
    const net = silent(1);
    expect(net.member(1).raft.status.quiescent).toBe(true);
    net.member(1).propose('b');
    expect(net.member(1).appliedTexts).toEqual(['a', 'b']);
  });
});

describe('a quiescent group wakes up', () => {
  test.each([1, 2])('on a proposal at member %i', (n) => {
    const net = silent();
    net.member(n).propose('b');
    net.deliver();
    for (const { appliedTexts } of net.members.values()) expect(appliedTexts).toContain('b');
    expect(net.member(1).deadlineMs).not.toBeNull();
    net.advance(ELECTION_MS);
    expect(net.leader?.raft.status.term).toBe(1);
    net.advance(3 * QUIET_MS);
    expect(count(net, 10 * ELECTION_MS)).toBe(0);
  });

  test.each([1, 3])('on a read at member %i, which needs a round', (n) => {
    const net = silent();
    net.member(n).step({ type: 'read', id: 1 });
    expect(net.member(n).reads.size).toBe(0);
    net.deliver();
    expect(net.member(n).reads.get(1)).toBe(2);
  });

  test('when its leader fails, and elects a new one', () => {
    const net = silent();
    net.member(1).down = true;
    net.member(2).propose('lost with the old leader');
    net.advance(6 * ELECTION_MS);
    expect(net.leader).not.toBeNull();
    expect(net.leader?.id).not.toBe(memberId(1));
  });

  test('when a member restarts', () => {
    const net = silent();
    net.member(3).restart();
    net.advance(4 * ELECTION_MS);
    expect(net.member(3).raft.status.leader).toBe(memberId(1));
    expect(net.leader?.raft.status.term).toBe(1);
  });

  test('when the leader restarts', () => {
    const net = silent();
    net.member(1).restart();
    net.advance(6 * ELECTION_MS);
    expect(net.leader).not.toBeNull();
  });

  test('when a member missed the notice of quiescence', () => {
    const net = TestNetwork.ofVoters(3, { quiesceAfterMs: QUIET_MS });
    net.elect(1);
    net.lose = (message) =>
      message.type === 'append' && message.quiesce && message.to === memberId(3);
    net.advance(QUIET_MS + HEARTBEAT_MS);
    net.lose = () => false;
    net.advance(10 * QUIET_MS);
    expect(net.leader?.raft.status.term).toBe(1);
    expect(count(net, 10 * ELECTION_MS)).toBe(0);
  });
});

describe('a group with short wakes', () => {
  const BRIEF_MS = 50;

  function sleeping(debtMs: number): TestNetwork {
    const options = { briefWakeMs: () => BRIEF_MS, sleepDebtMsMax: () => debtMs };
    const net = TestNetwork.ofVoters(3, { quiesceAfterMs: 5_000, ...options });
    net.elect(1);
    net.advance(60_000);
    return net;
  }

  /** A keepalive is a read that wakes the group. @returns whether it has found the group asleep */
  function keepAlive(net: TestNetwork): boolean {
    const { quiescent } = net.member(1).raft.status;
    net.member(1).step({ type: 'read', id: net.nowMs, need: 'wake' });
    net.deliver();
    return quiescent;
  }

  /** @returns how often the last of twenty rounds of keepalives wakes the group */
  function wakesInRound(net: TestNetwork, pausesMs: readonly number[], roundMs: number): number {
    const restMs = roundMs - pausesMs.reduce((sum, ms) => sum + ms, 0);
    let wakes = 0;
    for (let round = 0; round < 20; round++) {
      wakes = 0;
      for (const ms of [...pausesMs, restMs]) {
        wakes += Number(keepAlive(net));
        net.advance(ms);
      }
    }
    return wakes;
  }

  test.each([[[150, 150]], [[450, 450]], [[100, 700]], [[400]], [[300, 300, 300]]])(
    'stays awake if a long sleep cannot pay for the short ones of %j ms',
    (pausesMs) => {
      expect(wakesInRound(sleeping(0), pausesMs, 3_333)).toBeGreaterThan(1);
      expect(wakesInRound(sleeping(sleepLimits.sleepDebtMsMax), pausesMs, 3_333)).toBe(0);
    },
  );

  test('sleeps between sparse keepalives, also after close ones', () => {
    const net = sleeping(sleepLimits.sleepDebtMsMax);
    expect(wakesInRound(net, [], 3_333)).toBe(1);
    wakesInRound(net, [450, 450], 3_333);
    expect(wakesInRound(net, [450, 450], 20_000)).toBeGreaterThan(0);
    expect(wakesInRound(net, [], 3_333)).toBe(1);
    keepAlive(net);
    net.advance(2 * BRIEF_MS);
    expect(net.member(1).raft.status.quiescent).toBe(true);
  });

  test('sends no heartbeat right after the round of a read', () => {
    const net = sleeping(0);
    const pauseMs = BRIEF_MS - 10;
    for (let ms = 0; ms < 2 * HEARTBEAT_MS; ms += pauseMs) {
      keepAlive(net);
      expect(count(net, pauseMs)).toBe(0);
    }
  });
});

describe('a group whose members were all evicted', () => {
  /** Every member restarts from its rows, which name the leader. */
  function evicted(): TestNetwork {
    const net = silent();
    for (const each of net.members.values()) {
      each.durable.leader = memberId(1);
      each.restart();
    }
    net.advance(100 * ELECTION_MS);
    return net;
  }

  test('stays silent until there is work', () => {
    const net = evicted();
    expect(count(net, 100 * ELECTION_MS)).toBe(0);
    expect(net.leader).toBeNull();
  });

  test.each([1, 2, 3])('commits a proposal at member %i without a timeout', (n) => {
    const net = evicted();
    const { nowMs } = net;
    net.member(n).propose('lost, if another member led');
    net.deliver();
    net.member(n).propose('b');
    net.deliver();
    expect(net.member(n).appliedTexts).toContain('b');
    expect(net.leader?.raft.status).toMatchObject({ id: memberId(1), term: 2 });
    expect(net.nowMs).toBe(nowMs);
  });

  test.each([1, 2, 3])('answers a read at member %i without a timeout', (n) => {
    const net = evicted();
    net.member(n).step({ type: 'read', id: 1 });
    net.deliver();
    expect(net.member(n).reads.get(1)).toBeGreaterThan(0);
  });

  test('elects another member when the one that led is down', () => {
    const net = evicted();
    net.member(1).down = true;
    net.member(2).propose('lost with the old leader');
    net.advance(6 * ELECTION_MS);
    expect(net.leader).not.toBeNull();
  });

  test('is not disturbed by a former leader that was replaced', () => {
    const net = silent();
    net.member(1).durable.leader = memberId(1);
    net.member(1).down = true;
    net.member(2).propose('lost with the old leader');
    net.advance(6 * ELECTION_MS);
    const { id, term } = net.leader?.raft.status ?? {};
    net.member(1).restart();
    net.member(1).propose('early');
    net.deliver();
    net.advance(2 * ELECTION_MS);
    expect(net.leader?.raft.status).toMatchObject({ id, term });
    expect(net.member(1).raft.status.leader).toBe(id);
  });
});

describe('a follower', () => {
  test('does not quiesce unless it has the whole log', () => {
    const solo = new Solo({ log: logOfTerms(1, 1) });
    solo.receive(append({ prevIndex: 1, prevTerm: 1, commit: 1, quiesce: true }));
    expect(solo.status.quiescent).toBe(false);
    expect(solo.member.deadlineMs).not.toBeNull();
  });

  test('protects its quiescent leader once, and then allows elections', () => {
    const solo = new Solo({ term: 1, confState: votersOnly([ME, B, memberId(3)]) });
    solo.receive(append({ quiesce: true }));
    expect(solo.status.quiescent).toBe(true);
    solo.network.nowMs += 100 * ELECTION_MS;
    const lastLog = { lastIndex: 0, lastTerm: 0 };
    const from = memberId(3);
    const envelope = { from, to: ME, term: 2, epoch: 1 };
    const preVote = { ...envelope, ...lastLog, type: 'vote' as const, pre: true, transfer: false };
    expect(solo.ask(preVote)).toMatchObject({ granted: false });
    expect(solo.status.quiescent).toBe(false);
    solo.network.nowMs += ELECTION_MS;
    expect(solo.ask(preVote)).toMatchObject({ granted: true });
  });
});
