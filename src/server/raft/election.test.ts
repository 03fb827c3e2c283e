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
  installSnapshot,
  logOfTerms,
  ME,
  ofType,
  Solo,
  voteReply,
  voteRequest,
} from '../../../test/support/raft/solo.ts';
import { votersOnly } from './configuration.ts';

describe('the first election', () => {
  const campaignsAtOnce = (start: ConstructorParameters<typeof Solo>[0]) => {
    const solo = new Solo({ ...start, options: { campaignsFirst: true } });
    solo.network.advance(HEARTBEAT_MS);
    return solo.status.role !== 'follower';
  };

  test('needs no timeout at the founder that campaigns first', () => {
    expect(campaignsAtOnce({})).toBe(true);
  });

  test('is over after a restart', () => {
    expect(campaignsAtOnce({ term: 1 })).toBe(false);
  });
});

describe('terms (thesis §3.3)', () => {
  test.each(['append', 'appendReply', 'voteReply', 'vote', 'snapshot'] as const)(
    'a higher term in %s makes the leader step down',
    (type) => {
      const solo = Solo.leader();
      const term = 5;
      const message = {
        append: append({ term }),
        appendReply: appendReply({ term, accepted: false }),
        voteReply: voteReply({ term, granted: false }),
        vote: voteRequest({ term, transfer: true }),
        snapshot: installSnapshot(9, 5, { term }),
      }[type];
      solo.receive(message);
      expect([solo.status.role, solo.status.term]).toEqual(['follower', 5]);
    },
  );

  test('a candidate follows a leader of the same term', () => {
    const solo = new Solo();
    solo.member.step({ type: 'campaign' });
    solo.grant(true);
    expect(solo.status.role).toBe('candidate');
    solo.receive(append({ from: C, term: 1 }));
    expect([solo.status.role, solo.status.leader]).toEqual(['follower', C]);
  });

  test('a leader of an earlier term receives the higher term, in a response that confirms no round', () => {
    const solo = new Solo({ term: 4 });
    for (const message of [append({ term: 3, round: 77 }), installSnapshot(9, 3, { term: 3 })]) {
      expect(solo.ask(message)).toMatchObject({ type: 'appendReply', term: 4, accepted: false });
    }
    expect(solo.ask(append({ term: 3, round: 77 }))).toMatchObject({ round: 0 });
    expect(solo.status.leader).toBeNull();
  });

  test.each([true, false])(
    'a candidate of an earlier term receives the higher term (pre: %s)',
    (pre) => {
      const solo = new Solo({ term: 4 });
      const answer = solo.ask(voteRequest({ term: 3, pre }));
      expect(answer).toMatchObject({ type: 'voteReply', pre, granted: false, term: 4 });
    },
  );

  test('a member rejects a second leader in one term and starts a later term (E1)', () => {
    const solo = new Solo({ term: 1 });
    solo.receive(append({ from: B }));
    expect(solo.receive(append({ from: C }))).toEqual([]);
    expect(solo.status).toMatchObject({ term: 2, leader: null });
    expect(solo.ask(append({ from: B }))).toMatchObject({ to: B, term: 2, accepted: false });
    const leader = Solo.leader({ term: 1 });
    leader.receive(append({ from: C, term: 2 }));
    expect(leader.status).toMatchObject({ role: 'follower', term: 3 });
  });
});

describe('votes (thesis §3.4, §3.6.1)', () => {
  test('are granted once per term, to the first candidate', () => {
    const solo = new Solo({ term: 1 });
    expect(solo.ask(voteRequest({ from: B, term: 2 }))).toMatchObject({ granted: true });
    expect(solo.ask(voteRequest({ from: C, term: 2 }))).toMatchObject({ granted: false });
    expect(solo.ask(voteRequest({ from: B, term: 2 }))).toMatchObject({ granted: true });
    expect(solo.ask(voteRequest({ from: C, term: 3 }))).toMatchObject({ granted: true });
  });

  test('survive a restart (E2)', () => {
    const solo = new Solo({ term: 2, vote: B });
    expect(solo.ask(voteRequest({ from: C, term: 2 }))).toMatchObject({ granted: false });
    expect(solo.ask(voteRequest({ from: B, term: 2 }))).toMatchObject({ granted: true });
  });

  test.each([
    [3, 2, true],
    [2, 2, true],
    [1, 2, false],
    [9, 1, false],
    [1, 3, true],
  ])('for a log that ends at %i@%i, against 2@2: %s', (lastIndex, lastTerm, granted) => {
    for (const pre of [true, false]) {
      const solo = new Solo({ log: logOfTerms(1, 2) });
      const request = voteRequest({ term: 3, lastIndex, lastTerm, pre });
      expect(solo.ask(request)).toMatchObject({ granted });
    }
  });

  test('are also granted by learners, which may have been promoted without knowing', () => {
    const confState = { ...votersOnly([B, C]), learners: [ME] };
    const solo = new Solo({ confState });
    expect(solo.ask(voteRequest({ term: 1 }))).toMatchObject({ granted: true });
  });

  test('are sent only after they are durable', () => {
    const solo = new Solo();
    solo.member.autoPersist = false;
    expect(solo.receive(voteRequest({ term: 1 }))).toEqual([]);
    expect(solo.lastOutput.persist?.hardState).toEqual({ term: 1, vote: B });
    solo.member.confirm();
    expect(solo.sent()).toMatchObject([{ type: 'voteReply', granted: true }]);
  });
});

describe('a candidate', () => {
  test('requests votes from all voters of both halves, but not from learners', () => {
    const confState = { ...votersOnly([ME, B]), votersOutgoing: [ME, C], learners: [D] };
    const solo = new Solo({ confState, log: logOfTerms(1, 2) });
    solo.member.step({ type: 'campaign' });
    const requests = ofType('vote', solo.sent());
    expect(requests.map(({ to }) => to)).toEqual([B, C]);
    expect(requests[0]).toMatchObject({ pre: true, term: 3, lastIndex: 2, lastTerm: 2 });
    expect(solo.status).toMatchObject({ role: 'preCandidate', term: 2 });
  });

  test('campaigns only after a pre-vote, and requests votes once its term and vote are durable', () => {
    const solo = new Solo();
    solo.member.autoPersist = false;
    solo.member.step({ type: 'campaign' });
    solo.grant(true);
    expect(solo.status).toMatchObject({ role: 'candidate', term: 1, vote: ME });
    expect(solo.sent()).toEqual([]);
    solo.member.confirm();
    expect(solo.sent()).toMatchObject([{ type: 'vote', pre: false }, { type: 'vote' }]);
  });

  test('does not win before its own vote is durable', () => {
    const solo = new Solo();
    solo.member.autoPersist = false;
    solo.member.step({ type: 'campaign' });
    solo.grant(true);
    solo.receive(voteReply({ from: B }), voteReply({ from: C }));
    expect(solo.status.role).toBe('candidate');
    solo.member.confirm();
    expect(solo.status.role).toBe('leader');
  });

  test('counts only votes of its term and kind, once per voter (E4)', () => {
    const confState = votersOnly([ME, B, C, D, memberId(5)]);
    const solo = new Solo({ confState, term: 1 });
    solo.member.step({ type: 'campaign' });
    solo.grant(true);
    solo.receive(
      voteReply({ from: B, term: 2 }),
      voteReply({ from: B, term: 2 }),
      voteReply({ from: C, term: 1 }),
      voteReply({ from: D, term: 3, pre: true }),
      voteReply({ from: memberId(9), term: 2 }),
    );
    expect(solo.status.role).toBe('candidate');
    solo.receive(voteReply({ from: C, term: 2 }));
    expect(solo.status.role).toBe('leader');
  });

  test('needs a majority in both halves of a joint configuration', () => {
    const confState = { ...votersOnly([ME, B]), votersOutgoing: [ME, C, D] };
    const solo = new Solo({ confState });
    solo.member.step({ type: 'campaign' });
    solo.grant(true);
    solo.receive(voteReply({ from: B }));
    expect(solo.status.role).toBe('candidate');
    solo.receive(voteReply({ from: C }));
    expect(solo.status.role).toBe('leader');
  });

  test('stops after a lost election and waits for its next timeout', () => {
    const solo = new Solo();
    solo.member.step({ type: 'campaign' });
    solo.grant(true);
    const due = solo.member.deadlineMs;
    solo.receive(voteReply({ from: B, granted: false }), voteReply({ from: C, granted: false }));
    expect([solo.status.role, solo.member.deadlineMs]).toEqual(['follower', due]);
  });

  test('draws a new timeout in [T, 2T) for each election', () => {
    const solo = new Solo();
    const waits = new Set<number>();
    for (let i = 0; i < 50; i++) {
      const due = solo.member.deadlineMs ?? 0;
      const before = solo.network.nowMs;
      solo.wait(Math.max(0, due - before));
      const waitMs = (solo.member.deadlineMs ?? 0) - solo.network.nowMs;
      expect(waitMs).toBeGreaterThanOrEqual(ELECTION_MS);
      expect(waitMs).toBeLessThan(2 * ELECTION_MS);
      waits.add(waitMs);
    }
    expect(waits.size).toBeGreaterThan(20);
  });

  test('is never a learner or a non-member', () => {
    for (const learners of [[ME], []]) {
      const solo = new Solo({ confState: { ...votersOnly([B, C]), learners } });
      expect(solo.wait(10 * ELECTION_MS)).toEqual([]);
      solo.member.step({ type: 'campaign' });
      expect(solo.status.role).toBe('follower');
      expect(solo.member.deadlineMs).toBeNull();
    }
  });

  test('waits until committed configuration changes are applied', () => {
    const options = { applyBytesMax: 1 };
    const solo = new Solo({ log: logOfTerms(1, 1, 1), commit: 3, options });
    const output = solo.member.raft.step([{ type: 'campaign' }], 0);
    expect([solo.status.role, output.hasMore]).toEqual(['follower', true]);
  });
});

describe('pre-vote (thesis §9.6)', () => {
  test('changes no durable state (E5)', () => {
    const solo = new Solo({ term: 1 });
    expect(solo.ask(voteRequest({ pre: true, term: 9 }))).toMatchObject({ granted: true, term: 9 });
    expect(solo.member.outputs.every(({ persist }) => persist === null)).toBe(true);
    expect([solo.status.term, solo.status.vote]).toEqual([1, null]);
    expect(solo.ask(voteRequest({ from: C, pre: true, term: 9 }))).toMatchObject({ granted: true });
  });

  test('is rejected during contact with a leader, and granted an election timeout later', () => {
    const solo = new Solo({ term: 1 });
    const request = voteRequest({ from: C, pre: true, term: 2 });
    solo.receive(append());
    solo.network.nowMs += ELECTION_MS - 1;
    expect(solo.ask(request)).toMatchObject({ granted: false, term: 1 });
    solo.network.nowMs += 1;
    expect(solo.ask(request)).toMatchObject({ granted: true });
  });

  test('is granted to the leader itself, which must have restarted', () => {
    const solo = new Solo({ term: 1 });
    solo.receive(append());
    const request = voteRequest({ from: B, pre: true, term: 2, epoch: 2 });
    expect(solo.ask(request)).toMatchObject({ granted: true });
  });

  test('spreads a higher term to the candidate', () => {
    const solo = new Solo({ term: 1 });
    solo.member.step({ type: 'campaign' });
    solo.receive(voteReply({ pre: true, granted: false, term: 7 }));
    expect(solo.status).toMatchObject({ role: 'follower', term: 7 });
  });

  test('keeps a rejoining member from disrupting the leader', () => {
    const net = TestNetwork.ofVoters(3);
    net.elect(1);
    net.isolate(3);
    net.advance(20 * ELECTION_MS);
    const { term } = net.member(1).raft.status;
    net.isolate();
    net.advance(5 * ELECTION_MS);
    expect(net.member(1).raft.status).toMatchObject({ role: 'leader', term });
    expect(net.member(3).raft.status.leader).toBe(memberId(1));
  });
});

describe('a leader', () => {
  test('is protected from candidates, whose term is not adopted (thesis §4.2.3)', () => {
    const solo = new Solo({ term: 1 });
    solo.receive(append());
    expect(solo.ask(voteRequest({ from: C, term: 9 }))).toMatchObject({ granted: false, term: 1 });
    expect(solo.status).toMatchObject({ term: 1, leader: B });
  });

  test('is not protected from the target of its own transfer (thesis §3.10)', () => {
    const solo = new Solo({ term: 1 });
    solo.receive(append());
    const request = voteRequest({ from: C, term: 2, transfer: true });
    expect(solo.ask(request)).toMatchObject({ granted: true, term: 2 });
  });

  test('rejects vote requests itself', () => {
    const solo = Solo.leader();
    expect(solo.ask(voteRequest({ term: 9 }))).toMatchObject({ granted: false });
    expect(solo.ask(voteRequest({ term: 9, pre: true }))).toMatchObject({ granted: false });
    expect(solo.status.role).toBe('leader');
  });

  test('steps down after an election timeout without a quorum (E7)', () => {
    const solo = Solo.leader();
    solo.wait(ELECTION_MS / 2);
    solo.receive(appendReply({ from: B, accepted: true, index: 0 }));
    solo.wait(ELECTION_MS - 1);
    expect(solo.status.role).toBe('leader');
    solo.wait(1);
    expect([solo.status.role, solo.status.leader]).toEqual(['preCandidate', null]);
  });

  test('leads again at once if its late heartbeats have restarted the timers of its followers', () => {
    const net = TestNetwork.ofVoters(3);
    const leader = net.elect(1);
    net.lose = ({ type }) => type === 'appendReply';
    net.advance(ELECTION_MS);
    expect(leader.raft.status).toMatchObject({ role: 'leader', term: 2 });
  });

  test('stays leader while a minority is silent', () => {
    const net = TestNetwork.ofVoters(5);
    net.elect(1);
    net.isolate(4, 5);
    net.advance(10 * ELECTION_MS);
    expect(net.member(1).raft.status).toMatchObject({ role: 'leader', term: 1 });
  });
});

describe('a group', () => {
  test('replaces a failed leader', () => {
    const net = TestNetwork.ofVoters(3);
    net.elect(1);
    net.member(1).down = true;
    net.advance(5 * ELECTION_MS);
    expect(net.leader?.id).not.toBe(memberId(1));
  });

  test('accepts a member with a higher term again', () => {
    const net = TestNetwork.ofVoters(3);
    net.elect(1);
    // Member 3 has campaigned alone, as after a transfer of which one half was lost.
    net.isolate(3);
    const timeoutNow = { type: 'timeoutNow' as const, from: memberId(1), to: memberId(3) };
    net.member(3).step({ type: 'message', message: { ...timeoutNow, term: 1, epoch: 1 } });
    expect(net.member(3).raft.status.term).toBe(2);
    net.isolate();
    net.advance(5 * ELECTION_MS);
    expect(net.leader?.raft.status.term).toBeGreaterThanOrEqual(2);
    for (const { raft } of net.members.values()) expect(raft.status.leader).toBe(net.leader?.id);
  });

  test('of two needs both members to elect a leader', () => {
    const net = TestNetwork.ofVoters(2);
    net.elect(1);
    net.member(2).down = true;
    net.advance(5 * ELECTION_MS);
    expect(net.leader).toBeNull();
    net.member(2).down = false;
    net.advance(5 * ELECTION_MS);
    expect(net.leader).not.toBeNull();
  });

  test('keeps its leader under a one-way partition', () => {
    const net = TestNetwork.ofVoters(3);
    net.elect(1);
    // Member 3 receives nothing, but the others receive its messages.
    net.lose = ({ to }) => to === memberId(3);
    net.advance(20 * ELECTION_MS);
    expect(net.member(1).raft.status).toMatchObject({ role: 'leader', term: 1 });
  });
});

describe('a single voter', () => {
  test('elects itself at its first tick, and leads once its vote is durable', () => {
    const solo = new Solo({ confState: votersOnly([ME]) });
    solo.member.autoPersist = false;
    solo.wait(0);
    expect(solo.status).toMatchObject({ role: 'candidate', term: 1 });
    solo.member.confirm();
    expect(solo.status.role).toBe('leader');
  });

  test('commits an entry only after its own disk has it', () => {
    const solo = new Solo({ confState: votersOnly([ME]) });
    solo.wait(0);
    solo.member.autoPersist = false;
    solo.member.propose('a');
    expect(solo.member.appliedTexts).toEqual([]);
    solo.member.confirm();
    expect(solo.member.appliedTexts).toEqual(['a']);
  });

  test('quiesces without timers when idle', () => {
    const solo = new Solo({ confState: votersOnly([ME]) });
    solo.wait(0);
    expect(solo.member.deadlineMs).toBeNull();
  });
});

describe('a follower that has rested through its election timeout', () => {
  /** @returns the time until it campaigns, after the pre-vote of a peer with such a log */
  function waitMsAfterPreVote(lastIndex: number): number {
    const solo = new Solo({ log: logOfTerms(1, 1) });
    solo.receive(append({ prevIndex: 2, prevTerm: 1, commit: 2 }));
    solo.network.nowMs += 4 * ELECTION_MS;
    const message = voteRequest({ from: C, term: 2, pre: true, lastIndex, lastTerm: 1 });
    solo.member.step({ type: 'rested' }, { type: 'message', message });
    return (solo.member.deadlineMs ?? Number.NaN) - solo.network.nowMs;
  }

  test('leaves a candidate a whole timeout to win', () => {
    expect(waitMsAfterPreVote(2)).toBeGreaterThanOrEqual(ELECTION_MS);
  });

  test('campaigns sooner if the candidate lacks an entry', () => {
    expect(waitMsAfterPreVote(1)).toBeLessThan(ELECTION_MS);
  });
});
