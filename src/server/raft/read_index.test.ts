import { describe, expect, test } from 'vitest';
import {
  ELECTION_MS,
  HEARTBEAT_MS,
  memberId,
  TestNetwork,
} from '../../../test/support/raft/cluster.ts';
import {
  append,
  appendReply,
  B,
  C,
  D,
  logOfTerms,
  ME,
  ofType,
  Solo,
} from '../../../test/support/raft/solo.ts';
import { votersOnly } from './configuration.ts';

/** A leader that has committed in its term. */
function settledLeader(): Solo {
  const solo = Solo.leader();
  solo.settle(B, C);
  return solo;
}

function read(solo: Solo, id: number) {
  solo.sent();
  solo.member.step({ type: 'read', id });
  return ofType('append', solo.sent());
}

describe('reads at the leader', () => {
  test('return the commit index after a round of their own', () => {
    const solo = settledLeader();
    const sent = read(solo, 1);
    expect(sent.map(({ to }) => to)).toEqual([B, C]);
    expect(solo.member.reads.size).toBe(0);
    solo.receive(appendReply({ from: B, index: 1, round: sent[0]?.round ?? 0 }));
    expect(solo.member.reads).toEqual(new Map([[1, 1]]));
  });

  test('are not confirmed by responses to earlier rounds (R3)', () => {
    const solo = settledLeader();
    const [earlier] = ofType('append', solo.wait(HEARTBEAT_MS));
    read(solo, 1);
    solo.receive(appendReply({ from: B, index: 1, round: earlier?.round ?? 0 }));
    solo.receive(appendReply({ from: C, index: 1, round: earlier?.round ?? 0 }));
    expect(solo.member.reads.size).toBe(0);
  });

  test('are also confirmed by a rejected append, which still acknowledges the leader', () => {
    const solo = settledLeader();
    const [sent] = read(solo, 1);
    solo.receive(appendReply({ accepted: false, index: 2, round: sent?.round ?? 0 }));
    expect(solo.member.reads.get(1)).toBe(1);
  });

  test('that arrive during a round share the next one', () => {
    const solo = settledLeader();
    const [first] = read(solo, 1);
    expect(read(solo, 2)).toEqual([]);
    expect(read(solo, 3)).toEqual([]);
    const answer = appendReply({ from: B, index: 1, round: first?.round ?? 0 });
    const [second] = ofType('append', solo.receive(answer));
    expect([...solo.member.reads.keys()]).toEqual([1]);
    expect(second?.round).toBeGreaterThan(first?.round ?? 0);
    solo.receive(appendReply({ from: C, index: 1, round: second?.round ?? 0 }));
    expect([...solo.member.reads.keys()]).toEqual([1, 2, 3]);
  });

  test('do not wait for a round that takes long', () => {
    const solo = Solo.leader({ options: { readGatherMs: 10 } });
    solo.settle(B, C);
    const [first] = read(solo, 1);
    expect(read(solo, 2)).toEqual([]);
    const [second] = ofType('append', solo.wait(10));
    expect(second?.round).toBeGreaterThan(first?.round ?? 0);
    // No further round without another read.
    expect(solo.wait(10)).toEqual([]);
    solo.receive(appendReply({ from: B, index: 1, round: first?.round ?? 0 }));
    expect([...solo.member.reads.keys()]).toEqual([1]);
    solo.receive(appendReply({ from: B, index: 1, round: second?.round ?? 0 }));
    expect([...solo.member.reads.keys()]).toEqual([1, 2]);
  });

  test('are confirmed by the next heartbeat if a round is lost', () => {
    const solo = settledLeader();
    read(solo, 1);
    const [heartbeat] = ofType('append', solo.wait(HEARTBEAT_MS));
    solo.receive(appendReply({ from: B, index: 1, round: heartbeat?.round ?? 0 }));
    expect(solo.member.reads.get(1)).toBe(1);
  });

  test('wait for a committed entry of the current term (R2)', () => {
    const solo = Solo.leader({ log: logOfTerms(1), commit: 1 });
    solo.member.step({ type: 'read', id: 1 });
    const [heartbeat] = ofType('append', solo.wait(HEARTBEAT_MS));
    const round = heartbeat?.round ?? 0;
    solo.receive(...[B, C].map((from) => appendReply({ from, term: 2, index: 1, round })));
    expect(solo.member.reads.size).toBe(0);
    solo.receive(appendReply({ term: 2, index: 2, round }));
    solo.settle(B);
    expect(solo.status.commit).toBe(2);
    solo.wait(HEARTBEAT_MS);
    expect(solo.member.reads.size + solo.member.readFailures.size).toBe(0);
    solo.receive(appendReply({ term: 2, index: 2, round: round + 9 }));
    expect(solo.member.reads.get(1)).toBe(2);
  });

  test('need both halves of a joint configuration', () => {
    const confState = { ...votersOnly([ME, B]), votersOutgoing: [ME, C, D] };
    const solo = Solo.leader({ confState });
    solo.settle(B, C, D);
    const [sent] = read(solo, 1);
    solo.receive(appendReply({ from: B, index: 1, round: sent?.round ?? 0 }));
    expect(solo.member.reads.size).toBe(0);
    solo.receive(appendReply({ from: D, index: 1, round: sent?.round ?? 0 }));
    expect(solo.member.reads.size).toBe(1);
  });

  test('are not confirmed by learners', () => {
    const confState = { ...votersOnly([ME, B, C]), learners: [D] };
    const solo = Solo.leader({ confState });
    solo.settle(B, C, D);
    const [sent] = read(solo, 1);
    solo.receive(appendReply({ from: D, index: 1, round: sent?.round ?? 0 }));
    expect(solo.member.reads.size).toBe(0);
  });

  test('fail when the leader steps down (R4)', () => {
    const solo = settledLeader();
    read(solo, 1);
    solo.receive(append({ from: C, term: 2 }));
    expect(solo.member.readFailures).toEqual(new Map([[1, 'leaderChanged']]));
  });

  test('of a single voter are answered in the same step', () => {
    const solo = new Solo({ confState: votersOnly([ME]) });
    solo.wait(0);
    read(solo, 7);
    expect(solo.member.reads).toEqual(new Map([[7, 1]]));
  });
});

describe('reads at a follower', () => {
  function follower(): Solo {
    const solo = new Solo({ term: 1, epoch: 3 });
    solo.receive(append());
    return solo;
  }

  function readRequests(solo: Solo, id: number) {
    solo.sent();
    solo.member.step({ type: 'read', id });
    return ofType('read', solo.sent());
  }

  const reply = { type: 'readReply' as const, from: B, to: ME, term: 1, epoch: 1 };

  test('are forwarded to the leader, with an id that no earlier instance used', () => {
    const solo = follower();
    const [one] = readRequests(solo, 1);
    const [two] = readRequests(solo, 2);
    expect(one).toMatchObject({ to: B, term: 1, epoch: 3 });
    expect(one?.id).toBeGreaterThan(3 * 2 ** 32);
    expect(two?.id).toBeGreaterThan(one?.id ?? 0);
    solo.receive({ ...reply, id: one?.id ?? 0, index: 0 });
    expect(solo.member.reads).toEqual(new Map([[1, 0]]));
  });

  test('reach the leader even after millions of starts', () => {
    const epoch = 2 ** 22 + 1;
    const solo = new Solo({ term: 1, epoch });
    solo.receive(append({ epoch }));
    const [one] = readRequests(solo, 1);
    const [two] = readRequests(solo, 2);
    expect(one).toMatchObject({ to: B, epoch });
    expect(Number.isSafeInteger(two?.id)).toBe(true);
    expect(two?.id).toBeGreaterThan(one?.id ?? 0);
  });

  test('ignore responses of other members, of other terms, and null (R4)', () => {
    const solo = follower();
    const id = readRequests(solo, 1)[0]?.id ?? 0;
    solo.receive({ ...reply, id, index: null }, { ...reply, id, from: C, index: 0 });
    solo.receive({ ...reply, id: id + 1, index: 0 }, { ...reply, id, term: 0, index: 0 });
    expect(solo.member.reads.size).toBe(0);
  });

  test('are sent again at every heartbeat interval with the same id', () => {
    const solo = follower();
    const id = readRequests(solo, 1)[0]?.id;
    const again = ofType('read', solo.wait(HEARTBEAT_MS));
    expect(again).toMatchObject([{ id }]);
  });

  test('are sent to the next leader with a new id', () => {
    const solo = follower();
    const id = readRequests(solo, 1)[0]?.id ?? 0;
    const sent = ofType('read', solo.receive(append({ from: C, term: 2 })));
    expect(sent).toMatchObject([{ to: C, term: 2 }]);
    expect(sent[0]?.id).toBeGreaterThan(id);
    solo.receive({ ...reply, from: C, term: 2, id, index: 0 });
    expect(solo.member.reads.size).toBe(0);
  });

  test('wait for a leader, but not forever', () => {
    const solo = new Solo({ term: 1 });
    solo.member.step({ type: 'read', id: 1 });
    expect(ofType('read', solo.receive(append()))).toMatchObject([{ to: B }]);
    const alone = new Solo({ term: 1 });
    alone.member.step({ type: 'read', id: 1 });
    alone.wait(2 * ELECTION_MS - 1);
    expect(alone.member.readFailures.size).toBe(0);
    alone.wait(1);
    expect(alone.member.readFailures).toEqual(new Map([[1, 'noLeader']]));
  });

  test('are served by the member itself if it becomes leader', () => {
    const solo = new Solo();
    solo.member.step({ type: 'read', id: 1 });
    solo.member.step({ type: 'campaign' });
    solo.grant(true);
    solo.grant(false);
    solo.settle(B);
    expect(solo.member.reads).toEqual(new Map([[1, 1]]));
  });

  test('a member without a leader responds to a read request with null', () => {
    const solo = new Solo({ term: 1 });
    const request = { type: 'read' as const, from: B, to: ME, term: 1, epoch: 1, id: 5 };
    expect(solo.ask(request)).toMatchObject({ type: 'readReply', to: B, id: 5, index: null });
  });

  test('a repeated request gets one response', () => {
    const solo = settledLeader();
    const request = { type: 'read' as const, from: C, to: ME, term: 1, epoch: 1, id: 5 };
    const answers = ofType('readReply', solo.receive(request, request));
    expect(answers).toMatchObject([{ to: C, id: 5, index: 1 }]);
  });

  test('a request from a voter completes a quorum of three without a round', () => {
    const solo = settledLeader();
    const output = solo.receive({ type: 'read', from: C, to: ME, term: 1, epoch: 1, id: 5 });
    expect(ofType('readReply', output)).toMatchObject([{ to: C, id: 5, index: 1 }]);
    expect(ofType('append', output)).toEqual([]);
  });

  test('a request from a learner does not count towards the quorum', () => {
    const solo = settledLeader();
    const output = solo.receive({
      type: 'read',
      from: 'stranger',
      to: ME,
      term: 1,
      epoch: 1,
      id: 5,
    });
    expect(ofType('readReply', output)).toEqual([]);
  });
});

test('every member reads earlier writes in a running group', () => {
  const net = TestNetwork.ofVoters(3);
  const leader = net.elect(1);
  leader.propose('a');
  net.deliver();
  for (const [id, member] of [...net.members.values()].entries()) member.step({ type: 'read', id });
  net.deliver();
  for (const [id, member] of [...net.members.values()].entries()) {
    expect(member.reads.get(id)).toBe(leader.raft.status.commit);
  }
});

test('an isolated leader answers no reads', () => {
  const net = TestNetwork.ofVoters(3);
  const old = net.elect(1);
  net.isolate(1);
  old.step({ type: 'read', id: 1 });
  net.advance(10 * ELECTION_MS);
  expect(net.leader?.id).not.toBe(memberId(1));
  expect([old.reads.size, old.readFailures.get(1)]).toEqual([0, 'leaderChanged']);
});
