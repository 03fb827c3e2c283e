import { describe, expect, test } from 'vitest';
import { dataText, ELECTION_MS, entry } from '../../../test/support/raft/cluster.ts';
import {
  accept,
  append,
  B,
  C,
  ofType,
  Solo,
  voteRequest,
} from '../../../test/support/raft/solo.ts';
import type { Entry } from './message.ts';

const LONG_MS = 10 * ELECTION_MS;
const applyMs = (entries: readonly Entry[]) =>
  entries.some(({ data }) => dataText(data) === 'long') ? LONG_MS : 0;

/** A follower that holds this entry of its leader B, and does not know that it is committed. */
function followerWith(text: string): Solo {
  const solo = new Solo({ options: { applyMs } });
  solo.receive(append({ from: B, term: 1, entries: [entry(1, 1, text)] }));
  return solo;
}

const campaignsWithin = (solo: Solo, ms: number) => ofType('vote', solo.wait(ms)).length > 0;
const PRE_VOTE = voteRequest({ from: C, term: 2, pre: true, lastIndex: 1, lastTerm: 1 });

test.each([
  ['long', [B, C]],
  ['short', []],
])('a leader that commits a %s entry announces it at once to %j', (text, peers) => {
  const solo = Solo.leader({ options: { applyMs, commitDelayMs: 10 } });
  solo.settle(B, C);
  solo.member.step({ type: 'propose', proposals: [entry(2, 1, text)] });
  const quorum = ofType('append', solo.sent()).slice(0, 1);
  const sent = solo.receive(...quorum.map(accept));
  const knowing = sent.filter((message) => 'commit' in message && message.commit === 2);
  expect(knowing.map(({ to }) => to).sort()).toEqual(peers);
  const committing = solo.member.outputs.find(({ committedEntries }) =>
    committedEntries.some(({ index }) => index === 2),
  );
  expect(committing?.isLongApply).toBe(text === 'long');
});

describe('a follower whose leader is silent', () => {
  test('waits as long as the leader may need for the last entries, and only once', () => {
    const solo = followerWith('long');
    expect(campaignsWithin(solo, LONG_MS + ELECTION_MS)).toBe(false);
    expect(campaignsWithin(solo, 3 * ELECTION_MS)).toBe(true);
  });

  test('does not wait for ordinary entries', () => {
    expect(campaignsWithin(followerWith('short'), 2 * ELECTION_MS)).toBe(true);
  });

  test.each([
    ['long', false],
    ['short', true],
  ])('with a %s entry answers a pre-vote with %s', (text, granted) => {
    const solo = followerWith(text);
    solo.network.nowMs += ELECTION_MS;
    expect(ofType('voteReply', solo.receive(PRE_VOTE))).toMatchObject([{ granted }]);
  });

  test('has its usual timeout again once it has heard the leader', () => {
    const solo = followerWith('long');
    solo.wait(3 * ELECTION_MS);
    solo.receive(append({ from: B, term: 1, prevIndex: 1, prevTerm: 1, commit: 1 }));
    expect(campaignsWithin(solo, 2 * ELECTION_MS)).toBe(true);
  });
});

describe('after a long apply of its own', () => {
  test('a follower does not take that time for the silence of its leader', () => {
    const solo = followerWith('short');
    solo.network.nowMs += 3 * ELECTION_MS;
    solo.member.step({ type: 'longApply', ms: LONG_MS });
    expect(solo.status).toMatchObject({ role: 'follower', leader: B });
  });

  test.each([
    ['waits for a leader whose messages may be older', [4, 5, 5], false],
    ['has its usual timeout after a later round', [4, 5, 6], true],
  ])('a follower %s', (_, rounds, campaigns) => {
    const solo = followerWith('long');
    const heartbeat = (round: number, commit: number) =>
      solo.receive(append({ from: B, term: 1, prevIndex: 1, prevTerm: 1, commit, round }));
    heartbeat(5, 1);
    solo.member.step({ type: 'longApply', ms: LONG_MS });
    for (const round of rounds) heartbeat(round, round < 5 ? 0 : 1);
    expect(campaignsWithin(solo, LONG_MS)).toBe(campaigns);
    expect(campaignsWithin(solo, 4 * ELECTION_MS)).toBe(true);
  });

  test('a leader gives its followers as long, and then steps down', () => {
    const solo = Solo.leader();
    solo.settle(B, C);
    solo.network.nowMs += 3 * ELECTION_MS;
    solo.member.step({ type: 'longApply', ms: LONG_MS });
    solo.wait(LONG_MS);
    expect(solo.status.role).toBe('leader');
    solo.wait(ELECTION_MS);
    expect(solo.status.role).toBe('follower');
  });
});
