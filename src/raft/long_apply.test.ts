import { describe, expect, test } from 'vitest';
import type { Entry } from './message.ts';
import { dataText, ELECTION_MS, entry } from './testing.ts';
import { append, B, C, ofType, Solo, voteRequest } from './testing_solo.ts';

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
