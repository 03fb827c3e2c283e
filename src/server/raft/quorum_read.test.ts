import { describe, expect, test } from 'vitest';
import { ELECTION_MS, entry, HEARTBEAT_MS } from '../../../test/support/raft/cluster.ts';
import { append, appendReply, B, C, ME, ofType, Solo } from '../../../test/support/raft/solo.ts';
import { must } from '../../shared/lib/assert.ts';
import type { Message } from './message.ts';

const QUIESCE_AFTER_MS = 5_000;
const BRIEF_MS = 20;
const options = { quiesceAfterMs: QUIESCE_AFTER_MS, briefWakeMs: () => BRIEF_MS };

function sleepingFollower(nearest: string[] = []): Solo {
  const solo = new Solo({ options: { ...options, nearestPeers: () => nearest } });
  solo.receive(append({ entries: [entry(1, 1, 'a')], commit: 1, quiesce: true }));
  return solo;
}

/** @returns the id of the read's requests */
function read(solo: Solo, id = 1): number | undefined {
  solo.member.step({ type: 'read', id, need: 'quorum' });
  return ofType('quorumRead', solo.sent())[0]?.id;
}

function reply(id: number | undefined, lastIndex: number): Message {
  const header = { from: C, to: ME, term: 1, epoch: 1 };
  return { ...header, type: 'quorumReadReply', id: must(id, 'a request'), lastIndex };
}

describe('a read in a sleeping group', () => {
  test('needs one voter whose log is not longer, and leaves no row and no timer', () => {
    const solo = sleepingFollower();
    solo.receive(reply(read(solo), 1));
    const readStates = [{ id: 1, index: 1 }];
    expect(solo.lastOutput).toMatchObject({ readStates, persist: null, deadlineMs: null });
    expect(solo.status.quiescent).toBe(true);
  });

  test.each(['late', 'unreachable'])('asks only the nearest voter until that is %s', (fault) => {
    const solo = sleepingFollower([C, B]);
    const asked = () => solo.sent().map(({ to }) => to);
    solo.member.step({ type: 'read', id: 1, need: 'quorum' });
    expect(asked()).toEqual([C]);
    expect(solo.lastOutput.deadlineMs).toBe(solo.network.nowMs + HEARTBEAT_MS);
    if (fault === 'late') solo.network.nowMs += HEARTBEAT_MS;
    solo.member.step(fault === 'late' ? { type: 'tick' } : { type: 'unreachable', peer: C });
    expect(asked()).toEqual([B]);
    solo.member.step({ type: 'read', id: 2, need: 'quorum' });
    expect(asked()).toEqual([C, B]);
  });

  test('asks the leader if a voter has a longer log', () => {
    const solo = sleepingFollower();
    expect(solo.receive(reply(read(solo), 2))).toMatchObject([{ type: 'read', to: B }]);
    expect(solo.status.quiescent).toBe(false);
  });

  test('ignores the reply to an earlier read, and asks the leader without another one', () => {
    const solo = sleepingFollower();
    const earlier = reply(read(solo), 1);
    solo.receive(earlier);
    read(solo, 2);
    solo.receive(earlier);
    expect(solo.lastOutput.readStates).toEqual([]);
    expect(solo.wait(ELECTION_MS)).toMatchObject([{ type: 'read', to: B }]);
  });

  test('sleeps on if a voter needs almost an election timeout to start', () => {
    const solo = sleepingFollower();
    const late = reply(read(solo), 1);
    solo.wait(ELECTION_MS - 1);
    solo.receive(late);
    expect(solo.lastOutput.readStates).toHaveLength(1);
    expect(solo.status.quiescent).toBe(true);
  });

  test('does not wake the voter that responds, whatever its term', () => {
    const solo = sleepingFollower();
    const request = { type: 'quorumRead', from: C, to: ME, term: 7, epoch: 1, id: 9 } as const;
    expect(solo.ask(request)).toMatchObject({ type: 'quorumReadReply', id: 9, lastIndex: 1 });
    expect(solo.status).toMatchObject({ quiescent: true, term: 1 });
  });

  test.each([
    [HEARTBEAT_MS, true],
    [1, false],
  ])('every %i ms leaves it asleep: %s', (gapMs, quiescent) => {
    const solo = sleepingFollower();
    for (let id = 1; id <= 40; id++) {
      const wireId = read(solo, id);
      if (wireId !== undefined) solo.receive(reply(wireId, 1));
      solo.network.nowMs += gapMs;
    }
    expect(solo.status.quiescent).toBe(quiescent);
  });
});

describe('a leader', () => {
  /** Lets the time pass, while the followers respond. @returns how often the group fell asleep */
  function pass(solo: Solo, ms: number): number {
    let sleeps = 0;
    for (let leftMs = ms; leftMs > 0; leftMs -= BRIEF_MS) {
      const { quiescent } = solo.status;
      solo.settle(B, C);
      solo.network.nowMs += BRIEF_MS;
      solo.member.step({ type: 'tick' });
      if (!quiescent && solo.status.quiescent) sleeps++;
    }
    return sleeps;
  }

  function sleepingLeader(): Solo {
    const solo = Solo.leader({ options });
    pass(solo, 2 * QUIESCE_AFTER_MS);
    return solo;
  }

  test('sleeps again at once after a lone write', () => {
    const solo = sleepingLeader();
    solo.member.propose('a');
    expect(pass(solo, 2 * BRIEF_MS)).toBe(1);
  });

  test('does not sleep in the step that commits a slow write', () => {
    const solo = sleepingLeader();
    solo.member.propose('a');
    solo.network.nowMs += 2 * BRIEF_MS;
    solo.settle(B, C);
    expect(solo.status).toMatchObject({ commit: solo.status.lastIndex, quiescent: false });
    expect(pass(solo, BRIEF_MS)).toBe(1);
  });

  test('sleeps on when a distant peer acknowledges a heartbeat from before the last write', () => {
    const solo = sleepingLeader();
    const { term, lastIndex: index } = solo.status;
    solo.member.propose('a');
    pass(solo, 2 * BRIEF_MS);
    solo.receive(appendReply({ from: C, term, index }));
    expect(solo.status.quiescent).toBe(true);
  });

  const work = {
    writes: (solo: Solo) => solo.member.propose('a'),
    'read indexes': (solo: Solo) => solo.member.step({ type: 'read', id: solo.network.nowMs }),
  };

  describe.each(Object.entries(work))('with %s', (_, call) => {
    /** @returns how often the group fell asleep after each call */
    const series = (solo: Solo, count: number, pauseMs: number) =>
      Array.from({ length: count }, () => {
        call(solo);
        return pass(solo, pauseMs);
      });

    test.each([0, 100, 260, 600])('sleeps within 0.3 s of a view with pauses of %i ms', (ms) => {
      const solo = sleepingLeader();
      series(solo, 4, ms);
      expect(series(solo, 1, 300)).toEqual([1]);
    });

    test('sleeps only once within the view of a distant client', () => {
      expect(series(sleepingLeader(), 5, 260)).toEqual([1, 0, 0, 0, 0]);
    });

    test('sleeps only twice between calls at the pace of typing', () => {
      expect(series(sleepingLeader(), 6, 300)).toEqual([1, 1, 0, 0, 0, 0]);
    });

    test.each([500, 1_500])('stays awake in steady traffic with pauses of %i ms', (ms) => {
      const solo = sleepingLeader();
      series(solo, 3_000 / ms, ms);
      expect(series(solo, 6, ms)).not.toContain(1);
    });
  });

  const plainRead = (solo: Solo) =>
    solo.member.step({ type: 'read', id: solo.network.nowMs, need: 'readIndex' });

  test.each([
    [200, 0],
    [1_000, 1],
  ])('after steady writes, reads with pauses of %i ms allow %i sleeps', (pauseMs, sleeps) => {
    const solo = sleepingLeader();
    for (let i = 0; i < 10; i++) {
      solo.member.propose('a');
      pass(solo, 1_000);
    }
    let slept = 0;
    for (let ms = 0; ms < 2 * QUIESCE_AFTER_MS && slept === 0; ms += pauseMs) {
      plainRead(solo);
      slept += pass(solo, pauseMs);
    }
    expect(slept).toBe(sleeps);
  });

  test('does not sleep during a slow read, or in the step that confirms it', () => {
    const solo = sleepingLeader();
    plainRead(solo);
    solo.network.nowMs += BRIEF_MS + 1;
    solo.member.step({ type: 'tick' });
    expect(solo.lastOutput.deadlineMs).toBeGreaterThan(solo.network.nowMs);
    solo.network.nowMs += BRIEF_MS + 1;
    solo.settle(B, C);
    expect(solo.status.quiescent).toBe(false);
    expect(pass(solo, BRIEF_MS)).toBe(1);
  });

  test("stays awake for a stream of a follower's reads", () => {
    const solo = sleepingLeader();
    const sleeps = Array.from({ length: 8 }, (_, id) => {
      solo.receive({ type: 'read', from: B, to: ME, term: solo.status.term, epoch: 1, id });
      return pass(solo, 80);
    });
    expect(sleeps).toEqual([1, 0, 0, 0, 0, 0, 0, 0]);
  });
});
