import { describe, expect, test } from 'vitest';
import {
  ELECTION_MS,
  HEARTBEAT_MS,
  memberId,
  TestNetwork,
} from '../../../test/support/raft/cluster.ts';
import {
  accept,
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
import type { Message } from './message.ts';
import type { Raft } from './raft.ts';

/** A leader whose first entry is on B and C. */
function settledLeader(options = {}): Solo {
  const solo = Solo.leader({ options });
  solo.settle(B, C);
  return solo;
}

function peer(solo: Solo, id = B) {
  return solo.status.progress.get(id);
}

describe('a new leader', () => {
  test('starts its term with an empty entry, sent to all members at once', () => {
    const solo = new Solo({ log: logOfTerms(1, 1) });
    solo.member.step({ type: 'campaign' });
    solo.grant(true);
    solo.grant(false);
    const appends = ofType('append', solo.sent());
    expect(appends.map(({ to }) => to)).toEqual([B, C]);
    expect(appends[0]).toMatchObject({ prevIndex: 2, prevTerm: 1, term: 2, commit: 0 });
    expect(appends[0]?.entries).toMatchObject([{ index: 3, term: 2, data: new Uint8Array() }]);
  });

  test('sends its entries before they are durable on its own disk', () => {
    const solo = settledLeader();
    solo.member.autoPersist = false;
    const output = solo.member.propose('a');
    expect(ofType('append', output.messages).length).toBe(2);
    expect(output.persist?.entries.length).toBe(1);
    expect(output.messagesAfterAppend).toEqual([]);
  });
});

describe('commit', () => {
  test('needs a quorum, to which the leader belongs only once its entry is durable', () => {
    const solo = settledLeader();
    solo.member.autoPersist = false;
    solo.member.propose('a');
    solo.acknowledge(B);
    expect(solo.status.commit).toBe(1);
    solo.member.confirm();
    expect(solo.status.commit).toBe(2);
  });

  test('does not need the disk of the leader if there is a quorum without it', () => {
    const solo = settledLeader();
    solo.member.autoPersist = false;
    solo.member.propose('a');
    solo.acknowledge(B, C);
    expect([solo.status.commit, solo.member.appliedTexts]).toEqual([2, ['a']]);
  });

  test('of an earlier term needs an entry of the current term (figure 3.7)', () => {
    const solo = Solo.leader({ log: logOfTerms(1, 2) });
    solo.receive(appendReply({ from: B, term: 3, index: 2 }));
    expect(solo.status.commit).toBe(0);
    solo.receive(appendReply({ from: B, term: 3, index: 3 }));
    expect(solo.status.commit).toBe(3);
  });

  test('needs both halves of a joint configuration', () => {
    const confState = { ...votersOnly([ME, B]), votersOutgoing: [ME, C, D] };
    const solo = Solo.leader({ confState });
    solo.acknowledge(B);
    expect(solo.status.commit).toBe(0);
    solo.receive(appendReply({ from: D, index: 1 }));
    expect(solo.status.commit).toBe(1);
  });

  test('never counts learners (M3)', () => {
    const confState = { ...votersOnly([ME, B, C]), learners: [D] };
    const solo = Solo.leader({ confState });
    solo.acknowledge(D);
    expect(solo.status.commit).toBe(0);
  });

  test('is sent at once to a peer without pending appends', () => {
    const solo = Solo.leader();
    const sent = ofType('append', solo.acknowledge(B));
    expect(sent).toMatchObject([{ to: B, prevIndex: 1, entries: [], commit: 1 }]);
  });

  test('is sent to a busy peer with its next append', () => {
    const solo = settledLeader();
    solo.member.propose('a');
    const [first] = ofType('append', solo.sent());
    solo.member.propose('b');
    solo.sent();
    if (first === undefined) throw new Error('an append was sent');
    expect(ofType('append', solo.receive(accept(first)))).toEqual([]);
    solo.member.propose('c');
    expect(ofType('append', solo.sent())[0]).toMatchObject({ to: B, commit: 2 });
  });
});

describe('pipelining', () => {
  test('stops when the window is full and continues after acknowledgements', () => {
    const solo = settledLeader({ inflightAppendsMax: 2 });
    for (const text of ['a', 'b', 'c', 'd']) solo.member.propose(text);
    const sent = ofType('append', solo.sent()).filter(({ to }) => to === B);
    expect(sent.map(({ prevIndex }) => prevIndex)).toEqual([1, 2]);
    expect(peer(solo)).toMatchObject({ inflight: 2, next: 4 });
    const [first] = sent;
    if (first === undefined) throw new Error('an append was sent');
    // One append carries all entries that waited.
    const more = ofType('append', solo.receive(accept(first)));
    expect(more).toMatchObject([{ to: B, prevIndex: 3, entries: [{ index: 4 }, { index: 5 }] }]);
  });

  test('limits the size of appends', () => {
    const solo = settledLeader({ appendBytesMax: 200 });
    solo.member.propose(...new Array<string>(5).fill('x'.repeat(30)));
    const sent = ofType('append', solo.sent()).filter(({ to }) => to === B);
    expect(sent.map(({ entries }) => entries.length)).toEqual([2, 2, 1]);
  });

  test('tolerates late, repeated and reordered responses', () => {
    const solo = settledLeader();
    for (const text of ['a', 'b', 'c']) solo.member.propose(text);
    const sent = ofType('append', solo.sent()).filter(({ to }) => to === B);
    const replies = sent.map(accept).reverse();
    const late = appendReply({ from: B, accepted: false, index: 1 });
    solo.network.post(solo.receive(...replies, ...replies, late));
    expect(peer(solo)).toMatchObject({ match: 4, next: 5, state: 'replicate' });
    solo.settle(B);
    expect(peer(solo)).toMatchObject({ match: 4, next: 5, inflight: 0 });
  });

  test('ignores acknowledgements of entries that were never sent', () => {
    const solo = settledLeader();
    solo.receive(appendReply({ from: B, index: 99 }));
    expect(solo.status).toMatchObject({ role: 'leader', commit: 1 });
    expect(peer(solo)).toMatchObject({ match: 0, state: 'snapshot' });
  });

  test('ignores responses from non-members', () => {
    const solo = settledLeader();
    solo.receive(appendReply({ from: memberId(9), index: 1 }));
    expect(solo.status.progress.has(memberId(9))).toBe(false);
  });
});

describe('lost appends', () => {
  test('are detected by a heartbeat and sent again', () => {
    const net = TestNetwork.ofVoters(3);
    const leader = net.elect(1);
    net.lose = ({ to }) => to === memberId(3);
    leader.propose('a', 'b');
    leader.propose('c');
    net.deliver();
    net.lose = () => false;
    net.advance(5 * HEARTBEAT_MS);
    expect(net.member(3).appliedTexts).toEqual(['a', 'b', 'c']);
    expect(leader.raft.status.progress.get(memberId(3))?.state).toBe('replicate');
  });

  test('do not block the window forever', () => {
    const net = TestNetwork.ofVoters(3, { inflightAppendsMax: 1 });
    const leader = net.elect(1);
    net.lose = ({ to }) => to === memberId(3);
    for (const text of ['a', 'b', 'c']) leader.propose(text);
    net.deliver();
    net.lose = () => false;
    net.advance(5 * HEARTBEAT_MS);
    expect(net.member(3).appliedTexts).toEqual(['a', 'b', 'c']);
  });

  test('are also detected for a probe', () => {
    const net = TestNetwork.ofVoters(3);
    net.lose = ({ to, type }) => to === memberId(3) && type === 'append';
    const leader = net.elect(1);
    leader.propose('a');
    net.deliver();
    net.lose = () => false;
    net.advance(5 * HEARTBEAT_MS);
    expect(net.member(3).appliedTexts).toEqual(['a']);
  });

  test('lead to a snapshot if their entries are compacted', () => {
    const net = TestNetwork.ofVoters(3, { inflightAppendsMax: 1 });
    const leader = net.elect(1);
    net.lose = ({ to }) => to === memberId(3);
    leader.propose('a');
    leader.propose('b');
    net.deliver();
    leader.step({ type: 'compact', index: 3 });
    net.lose = () => false;
    net.advance(5 * HEARTBEAT_MS);
    expect(leader.snapshotsWanted).toEqual([memberId(3)]);
  });

  test('are not assumed when a busy peer responds slowly to a heartbeat', () => {
    const solo = settledLeader();
    solo.wait(HEARTBEAT_MS - 1);
    solo.member.propose('a');
    solo.sent();
    const early = ofType('append', solo.wait(HEARTBEAT_MS));
    expect(early[0]).toMatchObject({ to: B, entries: [], prevIndex: 1 });
    solo.receive(appendReply({ from: B, index: 1, round: early[0]?.round ?? 0 }));
    const late = ofType('append', solo.wait(3 * HEARTBEAT_MS)).filter(({ to }) => to === B);
    expect(late.at(-1)).toMatchObject({ prevIndex: 2 });
  });

  test('cause a probe at once if the connection is known to be lost', () => {
    const solo = settledLeader();
    solo.member.propose('a');
    solo.sent();
    solo.member.step({ type: 'unreachable', peer: B });
    expect(ofType('append', solo.sent())).toMatchObject([{ to: B, prevIndex: 1 }]);
    expect(peer(solo)?.state).toBe('probe');
    solo.member.propose('b');
    expect(ofType('append', solo.sent()).filter(({ to }) => to === B)).toEqual([]);
  });
});

describe('heartbeats', () => {
  test('are sent at every interval, with the commit index and an increasing round', () => {
    const solo = settledLeader();
    const sent = ofType('append', solo.wait(3 * HEARTBEAT_MS)).filter(({ to }) => to === B);
    expect(sent.length).toBe(3);
    expect(sent.every(({ entries, commit }) => entries.length === 0 && commit === 1)).toBe(true);
    const rounds = sent.map(({ round }) => round);
    expect(rounds).toEqual([...new Set(rounds)].sort((a, b) => a - b));
  });

  test('are also sent to a peer with a full window', () => {
    const solo = settledLeader({ inflightAppendsMax: 1 });
    solo.member.propose('a');
    solo.member.propose('b');
    solo.sent();
    const sent = ofType('append', solo.wait(HEARTBEAT_MS)).filter(({ to }) => to === B);
    expect(sent).toMatchObject([{ entries: [] }]);
  });
});

describe('peer instance (P1)', () => {
  test('is ignored after a newer one appeared', () => {
    const solo = settledLeader();
    solo.member.propose('a');
    solo.sent();
    solo.receive(appendReply({ from: B, epoch: 5, index: 1 }));
    solo.receive(appendReply({ from: B, epoch: 4, index: 2 }));
    expect(peer(solo)?.match).toBe(1);
    expect(solo.status.commit).toBe(1);
  });

  test('is probed if it is new, because appends to the old one are lost', () => {
    const solo = settledLeader();
    solo.member.propose('a');
    solo.sent();
    const sent = solo.receive(appendReply({ from: B, epoch: 2, index: 0, accepted: false }));
    expect(ofType('append', sent)).toMatchObject([
      { to: B, prevIndex: 1, entries: [{ index: 2 }] },
    ]);
  });
});

test('the leader repairs a lagging member by term, not by entry', () => {
  const confState = votersOnly([memberId(1), memberId(2)]);
  const net = new TestNetwork({ ...confState, voters: [] });
  const disks = [logOfTerms(...new Array<number>(50).fill(1), 3), logOfTerms(1, 1, 2, 2, 2, 2, 2)];
  for (const [i, log] of disks.entries()) {
    const member = TestNetwork.ofVoters(2).member(i + 1);
    member.disk.log = log;
    member.disk.hardState = { term: 3, vote: null };
    net.add(memberId(i + 1), member.disk);
  }
  net.member(1).step({ type: 'campaign' });
  let refusals = 0;
  net.lose = (message) => {
    if (message.type === 'appendReply' && !message.accepted) refusals++;
    return false;
  };
  net.advance(ELECTION_MS / 2);
  expect(net.member(2).raft.status.lastIndex).toBe(52);
  expect(refusals).toBeLessThanOrEqual(2);
});

describe('on a slow link', () => {
  const LARGE = 'x'.repeat(300);
  const toB = (messages: readonly Message[]) =>
    ofType('append', messages).filter(({ to }) => to === B);

  /** The appends for B during this time, in which only C responds. */
  function wait(solo: Solo, ms: number) {
    const sent: Message[] = [];
    for (let left = ms; left > 0; left -= HEARTBEAT_MS) {
      const appends = ofType('append', solo.wait(HEARTBEAT_MS));
      sent.push(...appends, ...solo.receive(...appends.filter(({ to }) => to === C).map(accept)));
    }
    return toB(sent);
  }

  test('heartbeats look for a loss only when the slowest link has had its time', () => {
    const solo = settledLeader({ backlogBytes: 100 });
    solo.member.propose(LARGE);
    const compared = (ms: number) => new Set(wait(solo, ms).map(({ prevIndex }) => prevIndex));
    expect(compared(3 * ELECTION_MS + HEARTBEAT_MS)).toEqual(new Set([1]));
    expect(compared(ELECTION_MS)).toEqual(new Set([2]));
  });

  test('an append behind a backlog does not replace the heartbeat', () => {
    const solo = settledLeader({ backlogBytes: 100 });
    solo.member.propose(LARGE);
    solo.network.nowMs += HEARTBEAT_MS;
    const sent = toB(solo.member.propose('a').messages);
    expect(sent.map(({ entries }) => entries.length)).toEqual([1, 0]);
  });

  test('the leader knows how much of the log a peer needs, while that peer responds', () => {
    const solo = settledLeader();
    solo.member.propose(LARGE);
    wait(solo, ELECTION_MS - HEARTBEAT_MS);
    expect((solo.member.raft as Raft).slowestPeerIndex).toBe(1);
    wait(solo, HEARTBEAT_MS);
    expect((solo.member.raft as Raft).slowestPeerIndex).toBe(2);
  });

  test('a large entry waits until a probe has found its place', () => {
    const solo = settledLeader({ backlogBytes: 100 });
    solo.member.propose(LARGE);
    const [probe] = toB(solo.member.step({ type: 'unreachable', peer: B }).messages);
    expect(probe).toMatchObject({ prevIndex: 1, entries: [] });
    const sent = toB(solo.receive(appendReply({ from: B, index: 1 })));
    expect(sent).toMatchObject([{ entries: [{ index: 2 }] }]);
  });
});
