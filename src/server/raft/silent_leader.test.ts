import { describe, expect, it } from 'vitest';
import { entry, type TestMember, TestNetwork } from '../../../test/support/raft/cluster.ts';
import { append, appendReply, B, C, ME, ofType, Solo } from '../../../test/support/raft/solo.ts';
import { encodeConfChange } from './conf_change_codec.ts';
import { votersOnly } from './configuration.ts';
import { type Entry, EntryKind, type Message } from './message.ts';

const SILENCE_MS = 125;
const options = { leaderSilenceMs: SILENCE_MS };

/**
 * Followers that commit without their leader (R11). In the simulator, the checkers of the log and
 * of the reads cover such entries like any others.
 */

/** Member 1 has sent the entry `a` to the members that hear it, and sends and hears no more. */
function stalled(size = 3, hears = (_member: number) => true): TestNetwork {
  const net = TestNetwork.ofVoters(size, options);
  const leader = net.elect(1);
  net.lose = ({ to }) => to === leader.id || !hears(Number.parseInt(to, 16));
  leader.autoPersist = false;
  leader.propose('a');
  net.deliver();
  net.isolate(1);
  return net;
}

function read(member: TestMember, id = 1): number | undefined {
  member.step({ type: 'read', id });
  member.network.advance(SILENCE_MS);
  return member.reads.get(id);
}

/** A follower of B, whose silence has made it ask C. @returns C's reply with these fields */
function asking(entries: Entry[], fields = {}): [Solo, (own: object) => Message] {
  const solo = new Solo({ options });
  const term = entries.at(-1)?.term ?? 1;
  solo.receive(append({ term, entries, heedsReports: true, ...fields }));
  const [request] = ofType('quorumRead', solo.wait(SILENCE_MS));
  const head = { type: 'quorumReadReply', from: C, to: ME, term, epoch: 1 } as const;
  const { length } = entries;
  const whole = { ...head, id: request?.id ?? 0, lastIndex: length, durableIndex: length };
  return [solo, (own) => ({ ...whole, ...own })];
}

describe('the followers of a silent leader', () => {
  it.each([3, 5])('commit its last entry and serve reads, in a group of %i', (size) => {
    const net = stalled(size);
    expect(read(net.member(2))).toBe(2);
    expect(net.member(3).appliedTexts).toEqual(['a']);
    expect(net.member(2).raft.status.term).toBe(1);
  });

  it('ask nobody while heartbeats arrive', () => {
    const net = TestNetwork.ofVoters(3, options);
    net.elect(1).propose('a');
    net.lose = ({ type }) => type === 'quorumRead' && expect.unreachable();
    net.deliver();
    expect(read(net.member(2))).toBe(2);
    net.advance(5_000);
  });

  it('do not count the copy of the leader', () => {
    const net = stalled(5, (member) => member <= 3);
    expect(read(net.member(2))).toBeUndefined();
    expect(net.member(2).appliedTexts).toEqual([]);
  });

  it('serve no read below an entry that the leader may have committed', () => {
    const net = stalled(3, (member) => member === 3);
    expect(read(net.member(2))).toBeUndefined();
  });

  it('wait for the disk of the reader', () => waitsForDisk(2));
  it('wait for the disk of the voter', () => waitsForDisk(3));

  function waitsForDisk(slow: number): void {
    const net = TestNetwork.ofVoters(3, options);
    const leader = net.elect(1);
    net.member(slow).autoPersist = false;
    net.lose = ({ to }) => to === leader.id;
    leader.propose('a');
    net.deliver();
    net.isolate(1);
    net.advance(SILENCE_MS);
    expect(net.member(2).appliedTexts).toEqual([]);
    net.member(slow).confirm();
    net.deliver();
    expect(net.member(2).appliedTexts).toEqual(['a']);
  }

  it('commit no entry of an earlier term by counting', () => {
    const [solo, reply] = asking([entry(1, 1), entry(2, 2)]);
    solo.receive(reply({ durableIndex: 1 }));
    expect(solo.status.commit).toBe(0);
  });

  it.each([1, 2])(
    'do not count a log of their own that the leader replaces meanwhile, at a report of %i',
    (durableIndex) => {
      const [solo, reply] = asking([entry(1, 1), entry(2, 1), entry(3, 1)], { term: 2 });
      solo.member.autoPersist = false;
      solo.receive(append({ term: 2, entries: [entry(1, 2)], heedsReports: true }));
      solo.receive(reply({ term: 2, lastIndex: durableIndex, durableIndex }));
      expect(solo.status).toMatchObject({ lastIndex: 1, commit: 0 });
    },
  );

  it('report no log that another leader has written', () => {
    const solo = new Solo({ options, log: [entry(1, 1)], term: 2 });
    const request = { type: 'quorumRead', from: C, to: ME, term: 2, epoch: 1, id: 1 } as const;
    expect(solo.ask(request)).not.toHaveProperty('durableIndex');
    solo.receive(append({ term: 2, entries: [entry(1, 2)] }));
    expect(solo.ask(request)).toMatchObject({ durableIndex: 1 });
  });

  it('report nothing after a vote in a later term', () => {
    const solo = new Solo({ options, log: [entry(1, 1)], term: 2 });
    const request = { type: 'quorumRead', from: C, to: ME, term: 1, epoch: 1, id: 1 } as const;
    expect(solo.ask(request)).not.toHaveProperty('durableIndex');
    solo.receive(append({ term: 2, entries: [entry(1, 2)] }));
    expect(solo.ask(request)).not.toHaveProperty('durableIndex');
  });

  it('leave a change of members to the leader', () => {
    const data = encodeConfChange({ transition: 'auto', changes: [{ type: 'remove', id: B }] });
    const [solo, reply] = asking([{ ...entry(1, 1), kind: EntryKind.confChange, data }]);
    solo.receive(reply({}));
    expect(solo.status.commit).toBe(0);
  });

  it('serve no read before they know the voters', () => {
    const solo = new Solo({ options, confState: votersOnly([]) });
    solo.receive(append({ heedsReports: true }));
    solo.member.step({ type: 'read', id: 1 });
    solo.wait(4 * SILENCE_MS);
    expect(solo.member.reads.size).toBe(0);
  });

  it('ignore a superseded instance of a voter', () => {
    const [solo, reply] = asking([entry(1, 1)]);
    solo.receive(reply({ epoch: 2, id: 0 }), reply({}));
    expect(solo.status.commit).toBe(0);
    solo.receive(reply({ epoch: 2 }));
    expect(solo.status.commit).toBe(1);
  });

  it('commit nothing with a voter of release 0.4.0', () => {
    const [solo, reply] = asking([entry(1, 1)]);
    solo.receive(reply({ durableIndex: undefined }));
    expect(solo.status.commit).toBe(0);
  });

  it('do not ask under a leader of release 0.4.0', () => {
    const solo = new Solo({ options });
    solo.receive(append({ entries: [entry(1, 1)] }));
    expect(ofType('quorumRead', solo.wait(4 * SILENCE_MS))).toEqual([]);
  });
});

describe('a leader whose followers have committed without it', () => {
  /** Only member 2 knows of the commit. The leader then hears one follower again. */
  function readAtLeader(heard: number, before = (_member: TestMember) => {}): number | undefined {
    const net = stalled();
    const { id } = net.member(3);
    const isCut = net.lose;
    net.lose = (message) =>
      isCut(message) || (message.type === 'quorumRead' && message.from === id);
    net.advance(SILENCE_MS);
    expect([2, 3].map((n) => net.member(n).appliedTexts)).toEqual([['a'], []]);
    before(net.member(heard));
    net.isolate(5 - heard);
    net.member(1).step({ type: 'read', id: 1 });
    net.deliver();
    expect(net.member(1).reads.get(1)).toBeUndefined();
    net.member(1).confirm();
    net.advance(400);
    return net.member(1).reads.get(1);
  }

  it('waits for the entry that the reader has committed', () => {
    expect(readAtLeader(2)).toBe(2);
  });

  it('waits for the entry that a voter has reported', () => {
    expect(readAtLeader(3)).toBe(2);
  });

  it('waits for the entry that an earlier instance has reported', () => {
    expect(readAtLeader(3, (member) => member.restart())).toBe(2);
  });

  it('waits for the entry before it confirms the request of a follower', () => {
    const solo = Solo.leader();
    solo.settle(B, C);
    solo.member.propose('a');
    const request = { type: 'read', from: B, to: ME, term: 1, epoch: 1, id: 1 } as const;
    expect(ofType('readReply', solo.receive({ ...request, reportedIndex: 2 }))).toEqual([]);
    const replies = ofType('readReply', solo.receive(appendReply({ from: C, index: 2 })));
    expect(replies).toMatchObject([{ index: 2 }]);
  });

  it('waits for its whole log if a follower has been rolled back to 0.4.0', () => {
    const solo = Solo.leader();
    solo.settle(B, C);
    solo.member.propose('a');
    const request = { type: 'read', from: B, to: ME, term: 1, epoch: 1, id: 1 } as const;
    expect(ofType('readReply', solo.receive(request))).toEqual([]);
  });
});
