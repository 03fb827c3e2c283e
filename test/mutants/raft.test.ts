/**
 * Each mutant breaks a rule of the core. Every scenario runs with and without its mutant, and
 * returns whether the rule held.
 */
import { describe, expect, test } from 'vitest';
import { encodeConfChange } from '../../src/server/raft/conf_change_codec.ts';
import { type ChangeType, votersOnly } from '../../src/server/raft/configuration.ts';
import type { Input } from '../../src/server/raft/input.ts';
import { EntryKind, type MemberId } from '../../src/server/raft/message.ts';
import { InvariantError } from '../../src/shared/lib/assert.ts';
import { entry, HEARTBEAT_MS } from '../support/raft/cluster.ts';
import {
  append,
  appendReply,
  B,
  C,
  installSnapshot,
  logOfTerms,
  ME,
  ofType,
  Solo,
  type SoloStart,
  voteRequest,
} from '../support/raft/solo.ts';
import { withActive } from './index.ts';
import { RAFT_MUTANTS } from './raft.ts';

/** Returns whether the rule held. */
type Scenario = () => boolean;

function follower(start: SoloStart = {}): Solo {
  return new Solo(start);
}

function leader(start: SoloStart = {}): Solo {
  return Solo.leader(start);
}

/** A leader that has committed its first entry. */
function settledLeader(): Solo {
  const solo = leader();
  solo.settle(B, C);
  return solo;
}

function proposeChange(type: ChangeType, id: MemberId): Input {
  const data = encodeConfChange({ transition: 'auto', changes: [{ type, id }] });
  return { type: 'propose', proposals: [{ kind: EntryKind.confChange, data }] };
}

function readRound(solo: Solo): number {
  solo.sent();
  solo.member.step({ type: 'read', id: 1 });
  return ofType('append', solo.sent())[0]?.round ?? 0;
}

const SCENARIOS: Readonly<Record<string, Scenario>> = {
  'commit-earlier-term-by-counting': () => {
    // Figure 3.7: a majority holds entry 2 of term 2, but no entry of the leader's own term yet.
    const solo = leader({ log: logOfTerms(1, 2) });
    solo.receive(appendReply({ from: B, term: 3, index: 2 }));
    return solo.status.commit === 0;
  },

  'leader-counts-unpersisted': () => {
    const solo = follower({ confState: votersOnly([ME]) });
    solo.wait(0);
    solo.member.autoPersist = false;
    solo.member.propose('a');
    const isApplied = solo.member.appliedTexts.includes('a');
    solo.member.restart();
    return !isApplied || solo.status.lastIndex === 2;
  },

  'ack-before-persist': () => {
    const solo = follower();
    solo.member.autoPersist = false;
    const acked = ofType('appendReply', solo.receive(append({ entries: logOfTerms(1) })));
    solo.member.restart();
    return solo.status.lastIndex >= Math.max(0, ...acked.map(({ index }) => index));
  },

  'vote-before-persist': () => {
    const solo = follower();
    solo.member.autoPersist = false;
    const votes = ofType('voteReply', solo.receive(voteRequest({ from: B, term: 1 })));
    solo.member.restart();
    solo.member.autoPersist = true;
    votes.push(...ofType('voteReply', solo.receive(voteRequest({ from: C, term: 1 }))));
    return votes.filter(({ granted }) => granted).length <= 1;
  },

  'vote-twice-in-term': () => {
    const solo = follower();
    const votes = [B, C].map((from) => solo.ask(voteRequest({ from, term: 1 })));
    return votes.filter((vote) => vote.type === 'voteReply' && vote.granted).length === 1;
  },

  'pre-vote-counts-as-vote': () => {
    const solo = follower();
    solo.member.step({ type: 'campaign' });
    // The second pre-vote arrives when the first one has already started the election.
    solo.grant(true);
    return solo.status.role === 'candidate';
  },

  'pre-vote-changes-term': () => {
    const solo = follower();
    solo.receive(voteRequest({ from: B, term: 5, pre: true }));
    return solo.status.term === 0;
  },

  'vote-ignores-log': () => {
    const solo = follower({ log: logOfTerms(1, 1) });
    const [vote] = ofType(
      'voteReply',
      solo.receive(voteRequest({ term: 2, lastIndex: 1, lastTerm: 1 })),
    );
    return vote?.granted === false;
  },

  'read-without-round': () => {
    const solo = settledLeader();
    solo.member.step({ type: 'read', id: 1 });
    return !solo.member.reads.has(1);
  },

  'read-before-own-term-commit': () => {
    // The leader of term 1 may have committed entry 1; this leader does not know that yet.
    const solo = leader({ log: logOfTerms(1) });
    const round = readRound(solo) || ofType('append', solo.wait(HEARTBEAT_MS))[0]?.round || 0;
    solo.receive(appendReply({ from: B, term: 2, index: 1, round }));
    return !solo.member.reads.has(1);
  },

  'read-confirmed-by-old-round': () => {
    const solo = settledLeader();
    const [heartbeat] = ofType('append', solo.wait(HEARTBEAT_MS));
    readRound(solo);
    solo.receive(appendReply({ from: B, index: 1, round: heartbeat?.round ?? 0 }));
    return !solo.member.reads.has(1);
  },

  'epoch-ignored': () => {
    const solo = settledLeader();
    solo.member.propose('a');
    solo.receive(appendReply({ from: B, epoch: 2, index: 1 }));
    // The superseded instance of B acknowledges an entry that the current one does not have.
    solo.receive(appendReply({ from: B, epoch: 1, index: 2 }));
    return solo.status.commit === 1;
  },

  'append-skips-conflict-check': () => {
    const solo = follower({ log: logOfTerms(1, 1, 1), term: 3 });
    const message = append({ term: 3, prevIndex: 2, prevTerm: 2, entries: [entry(3, 3)] });
    const [answer] = ofType('appendReply', solo.receive(message));
    return answer?.accepted === false;
  },

  'persisted-aba': () => {
    const solo = settledLeader();
    solo.member.autoPersist = false;
    const written = solo.member.propose('of term 1').persist?.sequence ?? 0;
    solo.receive(append({ term: 2, prevIndex: 1, prevTerm: 1, entries: [entry(2, 2)] }));
    // The entry of term 2 is not yet durable when the disk confirms the entry that it replaced.
    solo.member.confirm(written);
    return solo.status.durableIndex === 1;
  },

  'truncate-committed': () => {
    const solo = follower({ log: logOfTerms(1, 1, 1) });
    solo.receive(append({ prevIndex: 1, prevTerm: 1, entries: [entry(2, 1, '2@1')] }));
    return solo.status.lastIndex === 3;
  },

  'install-stale-snapshot': () => {
    const solo = follower({ log: logOfTerms(1, 1, 1), commit: 3 });
    solo.receive(append());
    solo.receive(installSnapshot(2, 1));
    return solo.status.commit === 3;
  },

  'step-down-missing': () => {
    const solo = settledLeader();
    solo.receive(appendReply({ from: B, term: 5, accepted: false }));
    return solo.status.role === 'follower';
  },

  'commit-beyond-match': () => {
    // The follower's third entry differs from the leader's, which has compared only the first two.
    const solo = follower({ log: logOfTerms(1, 1, 1), term: 2 });
    solo.receive(append({ term: 2, prevIndex: 2, prevTerm: 1, commit: 3 }));
    return solo.status.commit === 2;
  },

  'conf-change-while-pending': () => {
    const solo = settledLeader();
    solo.member.step(proposeChange('remove', B));
    solo.member.step(proposeChange('remove', C));
    return solo.status.lastIndex === 2;
  },

  'conf-change-before-own-term-commit': () => {
    const solo = leader();
    solo.member.step(proposeChange('remove', B));
    return solo.status.lastIndex === 1;
  },

  'removed-leader-counts-itself': () => {
    const solo = settledLeader();
    solo.member.step(proposeChange('remove', ME));
    solo.member.propose('a');
    solo.receive(appendReply({ from: B, index: 2 }));
    // One of the two remaining voters, B and C, has the last entry.
    solo.receive(appendReply({ from: B, index: 3 }));
    return solo.status.commit === 2;
  },

  'learner-counts-as-voter': () => {
    const solo = leader({ confState: { ...votersOnly([ME, B]), learners: [C] } });
    solo.settle(B);
    solo.member.propose('a');
    solo.receive(appendReply({ from: C, index: 2 }));
    return solo.status.commit === 1;
  },
};

function holds(scenario: Scenario): boolean {
  try {
    return scenario();
  } catch (error) {
    // An assertion of the core detected the mutant.
    if (error instanceof InvariantError) return false;
    throw error;
  }
}

test('every mutant of the core has a scenario', () => {
  const names = RAFT_MUTANTS.map(({ name }) => name);
  expect(Object.keys(SCENARIOS).sort()).toEqual(names.sort());
});

describe.each(Object.entries(SCENARIOS))('%s', (name, scenario) => {
  test('breaks its scenario', () => {
    expect(withActive([name], () => holds(scenario))).toBe(false);
  });

  test('leaves its scenario intact while inactive', () => {
    expect(scenario()).toBe(true);
  });
});
