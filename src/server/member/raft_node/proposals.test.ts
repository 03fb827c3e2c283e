import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { ERRORS, EtcdError } from '../../../shared/api/errors/error.ts';
import { peerLinkLimits } from '../../../shared/config/peer_link.ts';
import { limits } from '../../../shared/config.ts';
import type { ApplyResult } from '../../state/apply_result.ts';
import { type ProposalOutcome, Proposals } from './proposals.ts';

/** The result of applying the command with that sequence number; the test reads nothing else. */
function result(sequence: number): ApplyResult {
  return { origin: { memberId: 'm', epoch: 1, sequence } } as ApplyResult;
}

const OWN_MS = 7_000;
const late = () => EtcdError.of('timeout');

/** Encodes commands as "name#sequence" and records outcomes as "name:outcome". */
class Rig {
  readonly proposals = new Proposals(limits.pendingProposalBytesMax, OWN_MS);
  readonly outcomes: string[] = [];
  lastTaken = 0;
  nowMs = 0;

  add(name: string, timeoutMs = 1_000, bytes = 10, isUrgent = false): void {
    const encode = (sequence: number) => new TextEncoder().encode(`${name}#${sequence}`);
    const done = ({ result: applied, error }: ProposalOutcome) => {
      this.outcomes.push(`${name}:${applied ? applied.origin.sequence : error?.message}`);
    };
    this.proposals.add(encode, bytes, this.nowMs, timeoutMs, done, isUrgent);
  }

  take(countMax = 99, bytesMax = 1_000): string[] {
    const taken = this.proposals
      .take(countMax, bytesMax)
      .map((bytes) => new TextDecoder().decode(bytes));
    this.lastTaken = taken.length;
    return taken;
  }

  applied(...sequences: number[]): void {
    for (const sequence of sequences) this.proposals.applied(result(sequence));
  }
}

describe('large proposals', () => {
  function filled(timeoutMs = 1_000): Rig {
    const rig = new Rig();
    for (const name of 'abcd') rig.add(name, timeoutMs, limits.inflightProposalBytesMax / 2);
    expect(rig.take(99, Infinity)).toEqual(['a#1', 'b#2']);
    return rig;
  }

  it('wait until earlier ones are applied', () => {
    const rig = filled();
    expect([rig.proposals.queuedCount, rig.take(99, Infinity)]).toEqual([0, []]);
    rig.applied(1);
    expect(rig.take(99, Infinity)).toEqual(['c#3']);
  });

  it('leave no room taken if the core returns them in the turn in which the leader changes', () => {
    const rig = new Rig();
    const bytes = limits.inflightProposalBytesMax * 0.75;
    for (const sequence of [1, 2]) {
      rig.add('a', 1_000, bytes);
      rig.take();
      rig.proposals.resend();
      rig.proposals.putBack(1);
      rig.take();
      rig.take();
      rig.applied(sequence);
    }
    rig.add('b');
    expect(rig.take()).toEqual(['b#3']);
  });

  it('wait for longer than the timeout of the member while their line moves', () => {
    const rig = filled(60_000);
    for (const sequence of [1, 2, 3, 4]) {
      rig.proposals.expire(3_000 * sequence, late);
      rig.applied(sequence);
      rig.take(99, Infinity);
    }
    expect(rig.outcomes).toEqual(['a:1', 'b:2', 'c:3', 'd:4']);
  });

  it('are refused when those before them reach that timeout', () => {
    const rig = filled(60_000);
    rig.proposals.expire(OWN_MS - 1, late);
    expect(rig.outcomes).toEqual([]);
    rig.proposals.expire(OWN_MS, late);
    expect(rig.outcomes).toEqual([
      ...['a', 'b'].map((name) => `${name}:${late().message}`),
      ...['c', 'd'].map((name) => `${name}:${ERRORS.lateWrite[1]}`),
    ]);
  });

  it('let a release go first', () => {
    const rig = filled();
    rig.add('release', 1_000, 10, true);
    rig.applied(1);
    expect(rig.take(99, Infinity)).toEqual(['release#3', 'c#4']);
  });

  it('are refused after a long wait, unless a leader may have them', () => {
    const rig = filled();
    rig.applied(1);
    rig.take(99, Infinity);
    rig.proposals.resend();
    expect(rig.take(1, Infinity)).toEqual(['b#2']);
    rig.proposals.putBack(1);
    expect(rig.take(99, Infinity)).toEqual(['b#2', 'c#3']);
    for (const nowMs of [100, 666]) rig.proposals.expire(nowMs, late);
    expect(rig.outcomes).toEqual(['a:1']);
    for (const nowMs of [667, 1_000]) rig.proposals.expire(nowMs, late);
    expect(rig.outcomes.slice(1)).toEqual([
      `d:${ERRORS.tooManyWrites[1]}`,
      'b:etcdserver: request timed out',
      'c:etcdserver: request timed out',
    ]);
  });
});

describe('proposals', () => {
  it('are sent once, in order, in batches of limited length', () => {
    const rig = new Rig();
    for (const name of 'abcd') rig.add(name);
    expect(rig.take(3)).toEqual(['a#1', 'b#2', 'c#3']);
    expect(rig.proposals.queuedCount).toBe(1);
    expect(rig.take(3)).toEqual(['d#4']);
    expect(rig.take(3)).toEqual([]);
    rig.applied(1, 2, 3, 4);
    expect(rig.outcomes).toEqual(['a:1', 'b:2', 'c:3', 'd:4']);
    expect(rig.proposals.pendingCount).toBe(0);
  });

  it('are sent again in the same order if they were not applied', () => {
    const rig = new Rig();
    for (const name of 'abc') rig.add(name);
    rig.take(2);
    rig.applied(1);
    rig.proposals.resend();
    rig.proposals.resend();
    rig.add('d');
    expect(rig.take()).toEqual(['b#2', 'c#3', 'd#4']);
  });

  it('are sent in batches of limited size, with at least one proposal', () => {
    const rig = new Rig();
    for (const name of 'abc') rig.add(name, 1_000, 400);
    expect(rig.take(9, 800)).toEqual(['a#1', 'b#2']);
    expect(rig.take(9, 1)).toEqual(['c#3']);
  });

  it('are rejected if their total size is too large, until others complete', () => {
    const rig = new Rig();
    rig.add('a', 1_000, limits.pendingProposalBytesMax);
    rig.add('b');
    expect(rig.outcomes).toEqual([`b:${ERRORS.tooManyWrites[1]}`]);
    rig.take(1);
    rig.applied(1);
    rig.add('c');
    expect(rig.take()).toEqual(['c#2']);
  });

  it('that the core returns are the next to be sent', () => {
    const rig = new Rig();
    for (const name of 'abc') rig.add(name);
    expect(rig.take(3)).toEqual(['a#1', 'b#2', 'c#3']);
    rig.add('d');
    rig.proposals.putBack(2);
    expect(rig.take(3)).toEqual(['b#2', 'c#3', 'd#4']);
    rig.proposals.putBack(0);
    expect(rig.take(3)).toEqual([]);
    expect(() => rig.proposals.putBack(1)).toThrow('more is given back than was taken');
  });

  it('are sent again if none was applied for some time', () => {
    const rig = new Rig();
    const at = (nowMs: number) => {
      rig.proposals.resendStalled(nowMs, 100);
      return rig.take();
    };
    for (const name of 'abc') rig.add(name);
    expect(at(1_000)).toEqual(['a#1', 'b#2', 'c#3']);
    expect(at(1_099)).toEqual([]);
    rig.applied(1);
    expect(at(1_099)).toEqual([]);
    expect(at(1_198)).toEqual([]);
    expect(at(1_199)).toEqual(['b#2', 'c#3']);
    expect(at(1_200)).toEqual([]);
    rig.applied(2, 3);
    expect(at(9_000)).toEqual([]);
  });

  it('get the time of a slow link if they are large, unless the leader has dropped them', () => {
    const rig = new Rig();
    const at = (nowMs: number) => {
      rig.proposals.resendStalled(nowMs, 100);
      return rig.take();
    };
    rig.add('a', 9_000, 5 * peerLinkLimits.backlogBytes);
    expect([at(0), at(599), at(600)]).toEqual([['a#1'], [], ['a#1']]);
    rig.proposals.noticed(7);
    rig.proposals.reached(6);
    expect(at(700)).toEqual([]);
    rig.proposals.reached(7);
    expect([at(701), at(900)]).toEqual([['a#1'], []]);
  });

  it('get one response even if they are applied twice', () => {
    const rig = new Rig();
    rig.add('a');
    rig.take();
    rig.proposals.resend();
    rig.applied(1, 1);
    expect(rig.take()).toEqual([]);
    expect(rig.outcomes).toEqual(['a:1']);
  });

  it('are sent with a new number if a later one was applied first', () => {
    const rig = new Rig();
    for (const name of 'abcd') rig.add(name);
    rig.take();
    rig.applied(3);
    expect(rig.outcomes).toEqual(['c:3']);
    expect(rig.take()).toEqual(['a#5', 'b#6']);
    rig.applied(4, 5, 6);
    expect(rig.outcomes).toEqual(['c:3', 'd:4', 'a:5', 'b:6']);
  });

  it('are renumbered only once, even if they are waiting to be sent again', () => {
    const rig = new Rig();
    for (const name of 'abc') rig.add(name);
    rig.take();
    rig.proposals.resend();
    rig.applied(3);
    expect(rig.take()).toEqual(['a#4', 'b#5']);
    rig.proposals.resend();
    expect(rig.take()).toEqual(['a#4', 'b#5']);
  });

  it('are renumbered even if the later one had timed out', () => {
    const rig = new Rig();
    rig.add('a', 1_000);
    rig.add('b', 10);
    rig.take();
    rig.proposals.expire(10, late);
    rig.applied(2);
    expect(rig.take()).toEqual(['a#3']);
    expect(rig.outcomes).toEqual(['b:etcdserver: request timed out']);
  });

  it('are rejected if a snapshot hides their outcome, except for later ones', () => {
    const rig = new Rig();
    for (const name of 'abc') rig.add(name);
    rig.take();
    rig.proposals.installed(2);
    const lost = 'etcdserver: request timed out, possibly due to connection lost';
    expect(rig.outcomes).toEqual([`a:${lost}`, `b:${lost}`]);
    rig.proposals.resend();
    expect(rig.take()).toEqual(['c#3']);
  });

  it('time out, and are then not sent', () => {
    const rig = new Rig();
    rig.add('a', 30);
    rig.add('b', 20);
    rig.add('c', 10);
    expect(rig.proposals.deadlineMs).toBe(10);
    rig.proposals.expire(9, late);
    expect(rig.outcomes).toEqual([]);
    rig.proposals.expire(20, late);
    expect(rig.outcomes).toEqual(['b', 'c'].map((name) => `${name}:${late().message}`));
    expect(rig.proposals.deadlineMs).toBe(30);
    expect(rig.take()).toEqual(['a#1']);
    rig.proposals.expire(30, late);
    expect(rig.proposals.deadlineMs).toBeNull();
    expect(rig.proposals.pendingCount).toBe(0);
  });

  it('are rejected above the limit and accepted again below it', () => {
    const rig = new Rig();
    for (let i = 0; i < limits.pendingProposalsMax; i++) rig.add(`p${i}`);
    rig.add('over');
    expect(rig.outcomes).toEqual([`over:${ERRORS.tooManyWrites[1]}`]);
    rig.take(1);
    rig.applied(1);
    rig.add('again');
    expect(rig.outcomes).toHaveLength(2);
  });

  it('are all rejected when the member stops', () => {
    const rig = new Rig();
    rig.add('a');
    rig.take();
    rig.add('b');
    rig.proposals.failAll(EtcdError.of('stopped'));
    const stopped = 'etcdserver: server stopped';
    expect(rig.outcomes).toEqual([`a:${stopped}`, `b:${stopped}`]);
    expect(rig.take()).toEqual([]);
  });
});

type Step = 'add' | 'take' | 'giveBack' | 'resend' | 'apply' | 'drop' | 'expire';

/**
 * A leader that sometimes loses proposals, and a state machine that, like the real one, applies
 * each sequence number at most once and only in rising order.
 */
function run(steps: readonly Step[]): { rig: Rig; names: string[]; appliedNames: string[] } {
  const rig = new Rig();
  const names: string[] = [];
  const appliedNames: string[] = [];
  let log: string[] = [];
  let lastApplied = 0;
  const apply = (command: string | undefined) => {
    const [name = '', number = '0'] = command?.split('#') ?? [];
    const sequence = Number(number);
    if (sequence <= lastApplied) return;
    lastApplied = sequence;
    appliedNames.push(name);
    rig.applied(sequence);
  };
  for (const step of steps) {
    if (step === 'add') {
      names.push(`c${names.length}`);
      rig.add(`c${names.length - 1}`, 5);
    } else if (step === 'take') log.push(...rig.take(3));
    else if (step === 'giveBack') {
      log.push(...rig.take(3).slice(0, 1));
      rig.proposals.putBack(rig.lastTaken > 1 ? rig.lastTaken - 1 : 0);
    } else if (step === 'resend') rig.proposals.resend();
    else if (step === 'apply') apply(log.shift());
    else if (step === 'drop') log = log.slice(1);
    else rig.proposals.expire(++rig.nowMs, late);
  }
  while (rig.proposals.pendingCount > 0) {
    rig.proposals.resend();
    for (const command of rig.take()) apply(command);
  }
  return { rig, names, appliedNames };
}

it('each proposal is applied at most once and gets one response, even if the leader loses some', () => {
  const step = fc.constantFrom<Step>(
    'add',
    'add',
    'take',
    'giveBack',
    'resend',
    'apply',
    'drop',
    'expire',
  );
  fc.assert(
    fc.property(fc.array(step, { maxLength: 60 }), (steps) => {
      const { rig, names, appliedNames } = run(steps);
      expect(new Set(appliedNames).size).toBe(appliedNames.length);
      const answered = rig.outcomes.map((outcome) => outcome.split(':')[0]);
      expect([...answered].sort()).toEqual([...names].sort());
      const succeeded = rig.outcomes.filter((each) => /:\d+$/.test(each));
      for (const each of succeeded) expect(appliedNames).toContain(each.split(':')[0]);
    }),
    { numRuns: 200 },
  );
});
