import { describe, expect, test } from 'vitest';
import { ELECTION_MS, entry } from '../../../test/support/raft/cluster.ts';
import { append, B, logOfTerms, ME, Solo } from '../../../test/support/raft/solo.ts';
import type { Entry } from './message.ts';

function terms(solo: Solo): number[] {
  return solo.member.disk.log.map(({ term }) => term);
}

/** The append that carries `log` from after `prevIndex` on. */
function appendOf(log: readonly Entry[], prevIndex: number, term: number, commit = 0) {
  const prevTerm = log[prevIndex - 1]?.term ?? 0;
  return append({ term, prevIndex, prevTerm, entries: log.slice(prevIndex), commit });
}

describe('consistency check (thesis §3.5)', () => {
  test('accepts entries that follow an entry of the log', () => {
    const solo = new Solo({ log: logOfTerms(1, 1) });
    const message = append({ prevIndex: 2, prevTerm: 1, entries: [entry(3, 1)], round: 8 });
    const answer = { type: 'appendReply', to: B, accepted: true, index: 3, round: 8, epoch: 1 };
    expect(solo.ask(message)).toMatchObject(answer);
    expect(terms(solo)).toEqual([1, 1, 1]);
  });

  test.each([
    ['a gap', logOfTerms(1), 3, 1, { hintIndex: 1, hintTerm: 1 }],
    ['another term', logOfTerms(1, 1, 2, 2), 4, 3, { hintIndex: 4, hintTerm: 2 }],
    ['terms unknown to the leader', logOfTerms(1, 2, 2, 2), 4, 1, { hintIndex: 1, hintTerm: 1 }],
    ['nothing in common', logOfTerms(2, 2), 2, 1, { hintIndex: 0, hintTerm: 0 }],
  ])('rejects an append after %s, with a hint', (_name, log, prevIndex, prevTerm, hint) => {
    const solo = new Solo({ log, term: 4 });
    const answer = solo.ask(append({ term: 4, prevIndex, prevTerm, round: 5 }));
    expect(answer).toMatchObject({ accepted: false, index: prevIndex, round: 5, ...hint });
    expect(terms(solo)).toEqual(log.map(({ term }) => term));
  });

  test('never returns a hint below the commit index', () => {
    const solo = new Solo({ log: logOfTerms(1, 1, 3), commit: 2, term: 4 });
    const answer = solo.ask(append({ term: 4, prevIndex: 3, prevTerm: 0 }));
    expect(answer).toMatchObject({ accepted: false, hintIndex: 2 });
  });

  test('replaces only the conflicting suffix', () => {
    const solo = new Solo({ log: logOfTerms(1, 2, 2, 2) });
    solo.receive(append({ term: 3, prevIndex: 1, prevTerm: 1, entries: [entry(2, 3)] }));
    expect(terms(solo)).toEqual([1, 3]);
    expect(solo.lastOutput.persist ?? solo.member.outputs.at(-2)?.persist).toMatchObject({
      entries: [{ index: 2, term: 3 }],
    });
  });

  test('keeps newer entries when an old append arrives late', () => {
    const solo = new Solo({ log: logOfTerms(1, 1, 1, 1) });
    const answer = solo.ask(append({ prevIndex: 1, prevTerm: 1, entries: [entry(2, 1)] }));
    expect(answer).toMatchObject({ accepted: true, index: 2 });
    expect(terms(solo)).toEqual([1, 1, 1, 1]);
  });

  test('writes a repeated append once', () => {
    const solo = new Solo();
    const message = append({ entries: logOfTerms(1, 1) });
    solo.receive(message);
    const before = solo.member.outputs.length;
    expect(solo.ask(message)).toMatchObject({ accepted: true, index: 2 });
    const writes = solo.member.outputs.slice(before).filter(({ persist }) => persist !== null);
    expect(writes).toEqual([]);
  });

  test('checks only the uncommitted part of an overlapping append', () => {
    const solo = new Solo({ log: logOfTerms(1, 1, 1), commit: 2 });
    const answer = solo.ask(append({ entries: logOfTerms(1, 1, 1, 1) }));
    expect(answer).toMatchObject({ accepted: true, index: 4 });
    expect(terms(solo)).toEqual([1, 1, 1, 1]);
  });

  test('acknowledges appends below the commit index up to that index', () => {
    const solo = new Solo({ log: logOfTerms(1, 1, 1), commit: 3 });
    const answer = solo.ask(append({ entries: logOfTerms(1) }));
    expect(answer).toMatchObject({ accepted: true, index: 3 });
  });

  test('writes two appends of one step as one batch', () => {
    const solo = new Solo();
    const before = solo.member.outputs.length;
    const second = append({ prevIndex: 1, prevTerm: 1, entries: [entry(2, 1)] });
    const answers = solo.receive(append({ entries: logOfTerms(1) }), second);
    expect(answers).toMatchObject([{ index: 1 }, { index: 2 }]);
    const writes = solo.member.outputs.slice(before).flatMap(({ persist }) => persist ?? []);
    expect(writes.map(({ entries }) => entries.length)).toEqual([2]);
  });
});

describe('figure 7 of the Raft paper: every follower converges to the log of the leader', () => {
  const leader = logOfTerms(1, 1, 1, 4, 4, 5, 5, 6, 6, 6);
  test.each([
    ['a', [1, 1, 1, 4, 4, 5, 5, 6, 6]],
    ['b', [1, 1, 1, 4]],
    ['c', [1, 1, 1, 4, 4, 5, 5, 6, 6, 6, 6]],
    ['d', [1, 1, 1, 4, 4, 5, 5, 6, 6, 6, 7, 7]],
    ['e', [1, 1, 1, 4, 4, 4, 4]],
    ['f', [1, 1, 1, 2, 2, 2, 3, 3, 3, 3, 3]],
  ])('%s', (_name, follower) => {
    const solo = new Solo({ log: logOfTerms(...follower), term: 7 });
    const full = [...leader, entry(11, 8)];
    let prevIndex = 10;
    for (let attempts = 1; ; attempts++) {
      expect(attempts).toBeLessThan(5);
      const answer = solo.ask(appendOf(full, prevIndex, 8));
      if (answer.type !== 'appendReply' || answer.accepted) break;
      // The leader's reaction to the hint.
      prevIndex = Math.min(prevIndex - 1, answer.hintIndex);
      while (prevIndex > 0 && (full[prevIndex - 1]?.term ?? 0) > answer.hintTerm) prevIndex--;
    }
    expect(terms(solo)).toEqual(full.map(({ term }) => term));
  });
});

describe('commit index (thesis figure 3.1, step 5)', () => {
  test.each([
    ['follows the leader', 2, 3, 2],
    ['stops at the last matching entry', 3, 9, 3],
    ['of an empty append stops at its previous index', 1, 3, 1],
  ])('%s', (_name, compared, commit, expected) => {
    const solo = new Solo({ log: logOfTerms(1, 1, 1) });
    const prevTerm = compared === 0 ? 0 : 1;
    solo.receive(append({ prevIndex: compared, prevTerm, commit }));
    expect(solo.status.commit).toBe(expected);
  });

  test('never decreases', () => {
    const solo = new Solo({ log: logOfTerms(1, 1), commit: 2 });
    solo.receive(append({ prevIndex: 2, prevTerm: 1, commit: 1 }));
    expect(solo.status.commit).toBe(2);
  });

  test('reaches a follower that missed it with the next heartbeat', () => {
    const solo = new Solo();
    solo.receive(append({ entries: logOfTerms(1, 1), commit: 0 }));
    solo.receive(append({ prevIndex: 2, prevTerm: 1, commit: 2 }));
    expect(solo.member.appliedTexts).toEqual(['1@1', '2@1']);
  });
});

describe('an acknowledgement (L9)', () => {
  test('is sent once its entries are durable', () => {
    const solo = new Solo();
    solo.member.autoPersist = false;
    expect(solo.receive(append({ entries: logOfTerms(1) }))).toEqual([]);
    // A repeated append changes nothing, but its response makes the same promise, so it waits too.
    expect(solo.receive(append({ entries: logOfTerms(1) }))).toEqual([]);
    solo.member.confirm();
    expect(solo.sent()).toMatchObject([{ index: 1 }, { index: 1 }]);
  });

  test('waits for the write of the same step', () => {
    const solo = new Solo();
    const output = solo.member.raft.step(
      [{ type: 'message', message: append({ entries: logOfTerms(1) }) }],
      0,
    );
    expect(output.messages).toEqual([]);
    expect(output.persist).toMatchObject({ entries: [{ index: 1 }], hardState: { term: 1 } });
    expect(output.messagesAfterAppend).toMatchObject([{ type: 'appendReply', index: 1 }]);
  });
});

test('an append from the leader postpones the election', () => {
  const solo = new Solo({ term: 1 });
  solo.wait(ELECTION_MS / 2);
  solo.receive(append());
  expect(solo.member.deadlineMs).toBeGreaterThanOrEqual(1.5 * ELECTION_MS);
  expect(solo.status.leader).toBe(B);
});

describe('a commit notice', () => {
  const notice = (term: number, commit: number) =>
    ({ type: 'commit', from: B, to: ME, term, epoch: 1, commit }) as const;

  test('commits only entries that match the log of the leader, without a response', () => {
    const solo = new Solo({ log: logOfTerms(1, 1, 1) });
    solo.receive(append({ prevIndex: 1, prevTerm: 1, entries: [entry(2, 1)] }));
    const before = solo.member.outputs.length;
    solo.receive(notice(1, 3));
    expect(solo.status.commit).toBe(2);
    const outputs = solo.member.outputs.slice(before);
    expect(outputs.flatMap((o) => [...o.messages, ...o.messagesAfterAppend])).toEqual([]);
  });

  test('from a new leader commits nothing before its first append', () => {
    const solo = new Solo({ log: logOfTerms(1, 1) });
    solo.receive(append({ prevIndex: 2, prevTerm: 1, entries: [] }));
    solo.receive(notice(2, 2));
    expect(solo.status).toMatchObject({ term: 2, leader: B, commit: 0 });
  });
});
