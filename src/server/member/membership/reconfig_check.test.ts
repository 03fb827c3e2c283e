import { describe, expect, it } from 'vitest';
import { FakeEnvironment } from '../../../../test/support/member/fake_environment.ts';
import type { PeerStatus, RaftStatus } from '../../raft/raft.ts';
import type { MemberInfo } from '../../state/member_table.ts';
import { idFromUint64 } from '../identity.ts';
import { confStateOf } from '../raft_node/conf_state.ts';
import type { Node } from '../raft_node/node.ts';
import {
  checkAdd,
  checkPeerUrls,
  checkPromote,
  checkRemove,
  transferTarget,
} from './reconfig_check.ts';

const ELECTION_MS = 1_000;
const NOW_MS = 10_000;
const LAST_INDEX = 100;

/**
 * A leader, member 1, and other members: `2` is active, `2-` has not started, `2!` is inactive,
 * `2?` is a learner.
 */
function view(others: string, strict = true, match = LAST_INDEX) {
  const words = ['1', ...others.split(' ').filter(Boolean)];
  const all: MemberInfo[] = words.map((word) => ({
    id: BigInt(Number.parseInt(word, 10)),
    name: word.includes('-') ? '' : `m${word}`,
    clientUrls: [],
    peerUrls: [],
    isLearner: word.includes('?'),
  }));
  const progress = new Map<string, PeerStatus>();
  for (const word of words.slice(1)) {
    const silent = word.includes('!') || word.includes('-');
    progress.set(idFromUint64(BigInt(Number.parseInt(word, 10))), {
      match: word.includes('-') ? 0 : match,
      next: match + 1,
      state: 'replicate',
      inflight: 0,
      lastContactMs: silent ? NOW_MS - ELECTION_MS : NOW_MS - 1,
      hasResponded: true,
    });
  }
  const confState = confStateOf(all);
  const raft = { id: idFromUint64(1n), progress, lastIndex: LAST_INDEX, confState };
  const environment = new FakeEnvironment({
    strictReconfigCheck: strict,
    electionTimeoutMs: ELECTION_MS,
  });
  environment.timeMs = NOW_MS;
  const node = { status: { raft }, machine: { membership: { all } } } as unknown as Node;
  return [environment, node] as const;
}

const UNHEALTHY = 'etcdserver: unhealthy cluster';
const TOO_FEW = 'etcdserver: re-configuration failed due to not enough started members';

/** The error message of the check, or null. */
function said(check: () => void): string | null {
  try {
    check();
    return null;
  } catch (error) {
    return error instanceof Error ? error.message : String(error);
  }
}

describe('the URL of a new member', () => {
  const OBJECTS_ONLY = /all members are objects of this deployment/;
  const NO_OBJECTS = /all members have deployments of their own/;
  it.each<[string, string, RegExp | null]>([
    ['do://m1 do://m2', 'do://m4', null],
    ['do://m1 do://m2', 'do://m4?location=weur', null],
    ['do://m1 do://m2', 'http://a:1', OBJECTS_ONLY],
    ['do://m1', 'do://m4 https://a:1', OBJECTS_ONLY],
    ['http://a:1 https://b:1', 'http://c:1', null],
    ['http://a:1 https://b:1', 'https://c:1 http://d:1', null],
    ['http://a:1', 'do://m4', NO_OBJECTS],
    ['http://a:1', 'http://c:1 do://m4', NO_OBJECTS],
    ['http://a:1 do://m2', 'do://m4', null],
    ['http://a:1 do://m2', 'http://c:1', null],
  ])('next to %s at %s: %s', (present, urls, expected) => {
    const all = present.split(' ').map((url) => ({ peerUrls: [url] }));
    const node = { machine: { membership: { all } } } as unknown as Node;
    const check = () => checkPeerUrls(node, urls.split(' '));
    if (expected === null) expect(said(check)).toBeNull();
    else expect(said(check)).toMatch(expected);
  });
});

describe('a member can be added', () => {
  it.each<[string, string, string | null]>([
    ['next to a single member', '', null],
    ['if all members are healthy', '2 3', null],
    ['if one of four is down, because the others remain a quorum', '2 3 4!', null],
    ['but not if the healthy members would be no quorum', '2 3!', UNHEALTHY],
    ['but not if one of two is down', '2!', UNHEALTHY],
    ['but not if too few members have started', '2 3-', TOO_FEW],
    ['but not next to a member that has not started', '2-', TOO_FEW],
  ])('%s', (_, others, expected) => {
    expect(said(() => checkAdd(...view(others), false))).toBe(expected);
  });

  it('as a learner regardless of unstarted members, but only with a healthy quorum', () => {
    expect(said(() => checkAdd(...view('2 3'), true))).toBeNull();
    expect(said(() => checkAdd(...view('2 3!'), true))).toBe(UNHEALTHY);
  });

  it('in any case without strict reconfiguration checks', () => {
    expect(said(() => checkAdd(...view('2! 3-', false), false))).toBeNull();
  });
});

describe('a member can be removed', () => {
  it.each<[string, string, bigint, string | null]>([
    ['if all members are healthy', '2 3', 3n, null],
    ['if it is down', '2 3!', 3n, null],
    ['if it has never started', '2 3-', 3n, null],
    ['if it is the leader', '2 3', 1n, null],
    ['if it is a learner, regardless of the others', '2! 3! 4?', 4n, null],
    ['but not if the remaining healthy members would be no quorum', '2 3!', 2n, UNHEALTHY],
    ['but not if the remaining members have not started', '2 3- 4-', 2n, TOO_FEW],
    ['but not if it is the last one', '', 1n, TOO_FEW],
  ])('%s', (_, others, id, expected) => {
    expect(said(() => checkRemove(...view(others), id))).toBe(expected);
  });

  it('even if it is unknown, which the state machine rejects later', () => {
    expect(said(() => checkRemove(...view('2 3!'), 9n))).toBeNull();
  });
});

describe('a learner can be promoted', () => {
  const promote = (others: string, match: number, strict = true) =>
    said(() => checkPromote(...view(others, strict, match), 4n));

  it("if it has 90% of the leader's log", () => {
    expect(promote('2 3 4?', 90)).toBeNull();
    expect(promote('2 3 4?', 89)).toMatch(/in sync with leader$/);
    expect(promote('2 3 4?', 89, false)).toMatch(/in sync with leader$/);
  });

  it('only if it exists and is a learner', () => {
    expect(promote('2 3 4', 100)).toBe('etcdserver: can only promote a learner member');
    expect(promote('2 3', 100)).toBe('etcdserver: member not found');
  });

  it('only if enough members have started', () => {
    expect(promote('2- 3- 4?', 100)).toBe(TOO_FEW);
    expect(promote('2- 3- 4?', 100, false)).toBeNull();
  });
});

describe('the target of a leadership transfer', () => {
  const peer = (match: number, heardMs: number): PeerStatus => {
    return {
      match,
      next: match + 1,
      state: 'replicate',
      inflight: 0,
      lastContactMs: heardMs,
      hasResponded: true,
    };
  };
  const successor = (peers: Record<string, PeerStatus>, learners: string[] = []) => {
    const voters = Object.keys(peers).filter((id) => !learners.includes(id));
    const rest = { votersOutgoing: [], learnersNext: [], autoLeave: false };
    const confState = { voters, learners, ...rest };
    const progress = new Map(Object.entries(peers));
    return transferTarget({ progress, confState } as unknown as RaftStatus);
  };

  it('is the voter with the highest match index and the latest contact', () => {
    expect(successor({ a: peer(5, 1), b: peer(9, 1), c: peer(7, 9) })).toBe('b');
    expect(successor({ a: peer(9, 1), b: peer(9, 3), c: peer(9, 2) })).toBe('b');
    expect(successor({ a: peer(5, 1), b: peer(9, 1) }, ['b'])).toBe('a');
  });

  it('is null if there is no other voter', () => {
    expect(successor({})).toBeNull();
    expect(successor({ b: peer(9, 1) }, ['b'])).toBeNull();
  });
});
