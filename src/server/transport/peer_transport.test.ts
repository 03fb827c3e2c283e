import { describe, expect, it } from 'vitest';
import { must } from '../../shared/lib/assert.ts';
import type { MemberId, Message } from '../raft/message.ts';
import {
  decodeFrame,
  encodeReply,
  type Frame,
  type FrameReply,
  type PeerIdentity,
} from './frame.ts';
import type { SnapshotSource } from './peer_sender.ts';
import { PeerTransport } from './peer_transport.ts';

const self: PeerIdentity = { clusterId: 'c', memberId: 'a', databaseId: 'da' };
const peer: PeerIdentity = { clusterId: 'c', memberId: 'b', databaseId: 'db' };

const UNKNOWN: PeerIdentity = { clusterId: '', memberId: '', databaseId: '' };

const OK: FrameReply = { sender: peer, status: 'ok', reason: '', messages: [], call: null };
const NO_VOTERS = { voters: [], votersOutgoing: [], learners: [], learnersNext: [] };

function read(id: number): Message {
  return { type: 'read', from: 'a', to: 'b', term: 1, epoch: 1, id };
}
function propose(text: number): Message {
  const proposals = [Uint8Array.of(text)];
  return { type: 'propose', from: 'a', to: 'b', term: 1, epoch: 1, proposals };
}
const timeoutNow: Message = { type: 'timeoutNow', from: 'a', to: 'b', term: 1, epoch: 1 };

/** The transport of member a with a link to b, which the test controls. Records all events. */
class Rig {
  readonly frames: Frame[] = [];
  /** For each frame, whether it may overtake others. */
  readonly overtaking: boolean[] = [];
  readonly events: string[] = [];
  readonly received: Message[] = [];
  readonly links: PeerTransport;
  /** Calls back after a delay. */
  after = (callback: () => void): void => callback();
  /** The response of b. An error is a failed connection, and a promise a slow response. */
  answer: (frame: Frame) => FrameReply | Error | Uint8Array | Promise<FrameReply> = () => OK;

  constructor() {
    const request = async (body: Uint8Array, mayOvertake = false): Promise<Uint8Array> => {
      this.overtaking.push(mayOvertake);
      const frame = decodeFrame(body);
      this.frames.push(frame);
      const answer = await this.answer(frame);
      if (answer instanceof Error) throw answer;
      return answer instanceof Uint8Array ? answer : encodeReply(answer);
    };
    const note = (event: string) => void this.events.push(event);
    this.links = new PeerTransport(
      self,
      new Map([['b', { request }]]),
      {
        received: (messages) => void this.received.push(...messages),
        after: (callback) => this.after(callback),
        nextSlice: (callback) => this.after(callback),
        unreachable: (id) => note(`unreachable ${id}`),
        snapshotStatus: (to, { transferId }, ok) => note(`snapshot ${transferId} ${to} ${ok}`),
        exchanged: (id, sent, got, ms) => note(`exchanged ${id} ${sent > 0} ${got > 0} ${ms}`),
        failed: (id, reason) => note(`failed ${id}: ${reason}`),
        check: ({ databaseId }) => (databaseId === 'db' ? null : `${databaseId} is not db`),
        removed: () => note('removed'),
      },
      () => 0,
    );
  }

  async send(to: MemberId, ...messages: Message[]): Promise<void> {
    this.links.send(to, messages);
    await settled();
  }
}

/** Waits until everything in flight has completed. */
const settled = () => new Promise((resolve) => setImmediate(resolve));

describe('sending', () => {
  it('includes the sender and returns the response of the peer', async () => {
    const rig = new Rig();
    rig.answer = () => ({ ...OK, messages: [timeoutNow] });
    await rig.send('b', read(1));
    expect(rig.frames).toEqual([{ sender: self, body: { kind: 'messages', messages: [read(1)] } }]);
    expect(rig.received).toEqual([timeoutNow]);
    expect(rig.events).toEqual(['exchanged b true true 0']);
  });

  it('does not report a lost heartbeat while entries are on their way', async () => {
    const rig = new Rig();
    const base = { from: 'a', to: 'b', term: 1, epoch: 1, prevIndex: 0, prevTerm: 0 } as const;
    const heartbeat = { ...base, type: 'append', commit: 0, round: 1, quiesce: false } as const;
    const entries = [{ index: 1, term: 1, kind: 0, data: Uint8Array.of(1) }] as const;
    let lose = (_: Error): void => {};
    const slow = new Promise<FrameReply>((_resolve, reject) => (lose = reject));
    rig.answer = () => (rig.frames.length === 1 ? slow : new Error('late'));
    await rig.send('b', { ...heartbeat, entries }, { ...heartbeat, entries: [] });
    expect(rig.overtaking).toEqual([false, true]);
    expect(rig.events).toEqual(['failed b: late']);
    lose(new Error('lost'));
    await settled();
    expect(rig.events.at(-1)).toBe('unreachable b');
  });

  it('to an unknown member does nothing', async () => {
    const rig = new Rig();
    await rig.send('z', read(1));
    expect(rig.frames).toEqual([]);
    expect(rig.events).toEqual([]);
  });

  it('keeps proposals in order, with separate queues for reads and other messages', async () => {
    const rig = new Rig();
    const open: (() => void)[] = [];
    rig.answer = () => new Promise((resolve) => open.push(() => resolve(OK)));
    await rig.send('b', propose(1), read(1), timeoutNow, propose(2));
    await rig.send('b', propose(3), read(2), timeoutNow);
    const kinds = () =>
      rig.frames.map(({ body }) =>
        body.kind === 'messages' ? body.messages.map(({ type }) => type).join() : body.kind,
      );
    // The second proposal waits for the first; reads and other messages overlap.
    expect(kinds()).toEqual(['propose,propose', 'read', 'timeoutNow', 'read', 'timeoutNow']);
    for (const answer of open.splice(0)) answer();
    await settled();
    expect(kinds().slice(5)).toEqual(['propose']);
  });
});

describe('errors', () => {
  it.each<[string, FrameReply | Error | Uint8Array, RegExp]>([
    ['no connection', new Error('connection refused'), /connection refused/],
    ['a malformed response', new Uint8Array(0), /not CBOR/],
    ['a rejection', { ...OK, status: 'refused', reason: 'lost its data' }, /lost its data/],
    ['a starting peer', { ...OK, status: 'starting', reason: 'waiting for m3' }, /for m3/],
    [
      'a peer with wrong settings',
      { ...OK, sender: UNKNOWN, status: 'starting', reason: 'ETCD_LOG_LEVEL is wrong' },
      /ETCD_LOG_LEVEL is wrong/,
    ],
    ['a failure', { ...OK, status: 'failed', reason: 'not a frame' }, /not a frame/],
    ['another database', { ...OK, sender: { ...peer, databaseId: 'dx' } }, /dx is not db/],
    ['another member', { ...OK, sender: { ...peer, memberId: 'x' } }, /of b leads to x/],
    ['oneself', { ...OK, sender: { ...self, databaseId: 'db' } }, /of b leads to a/],
  ])('%s is reported, and the peer is unreachable', async (_, answer, reason) => {
    const rig = new Rig();
    rig.answer = () =>
      answer instanceof Error || answer instanceof Uint8Array
        ? answer
        : { ...answer, messages: [timeoutNow] };
    await rig.send('b', read(1));
    const events = rig.events.filter((event) => !event.startsWith('exchanged'));
    expect(events).toEqual([expect.stringMatching(reason), 'unreachable b']);
    expect(rig.received).toEqual([]);
    // The queue continues with the next message.
    rig.answer = () => OK;
    await rig.send('b', read(2));
    expect(rig.frames).toHaveLength(2);
  });

  it('a request to an unknown member is rejected', async () => {
    await expect(new Rig().links.request('z', { kind: 'hello' })).rejects.toThrow('no link to z');
  });

  it('a request returns a rejection to its caller', async () => {
    const rig = new Rig();
    rig.answer = () => ({ ...OK, status: 'refused', reason: 'no' });
    expect((await rig.links.request('b', { kind: 'hello' })).status).toBe('refused');
  });
});

/** A snapshot of three chunks. A class, because its methods need their object. */
class Source implements SnapshotSource {
  readonly stateBytes = 3;
  readonly meta = { index: 9, term: 2, confState: { ...NO_VOTERS, autoLeave: false } };
  readonly transferId = 't1';
  closed = 0;
  #left = [1, 2, 3];

  next(): Uint8Array | null {
    const chunk = this.#left.shift();
    return chunk === undefined ? null : Uint8Array.of(chunk);
  }

  close(): void {
    this.closed++;
  }
}

describe('sending a snapshot', () => {
  const chunksOf = (rig: Rig) =>
    rig.frames.map(({ body }) => (body.kind === 'chunk' ? [body.sequence, ...body.chunk] : []));

  it('transfers one chunk at a time, closes the snapshot and reports the result', async () => {
    const rig = new Rig();
    const source = new Source();
    let underWay = 0;
    rig.answer = async () => {
      expect(++underWay).toBe(1);
      await settled();
      underWay--;
      return OK;
    };
    rig.links.sendSnapshot('b', source);
    for (let i = 0; i < 6; i++) await settled();
    expect(chunksOf(rig)).toEqual([
      [0, 1],
      [1, 2],
      [2, 3],
    ]);
    expect(source.closed).toBe(1);
    expect(rig.events.at(-1)).toBe('snapshot t1 b true');
  });

  it.each([
    ['refused', () => ({ ...OK, status: 'refused' as const, reason: 'out of order' })],
    ['lost', () => new Error('gone')],
  ])('stops at the first chunk that is %s', async (_, bad) => {
    const rig = new Rig();
    const source = new Source();
    rig.answer = ({ body }) => (body.kind === 'chunk' && body.sequence === 1 ? bad() : OK);
    rig.links.sendSnapshot('b', source);
    await settled();
    expect(chunksOf(rig)).toEqual([
      [0, 1],
      [1, 2],
    ]);
    expect(source.closed).toBe(1);
    expect(rig.events.at(-1)).toBe('snapshot t1 b false');
    expect(must(rig.events.at(-2), 'event')).toMatch(/^failed b: snapshot: /);
  });

  it('pauses after each chunk, so that the member can serve its clients', async () => {
    const rig = new Rig();
    const timers: (() => void)[] = [];
    rig.after = (callback) => void timers.push(callback);
    rig.links.sendSnapshot('b', new Source());
    await settled();
    expect(chunksOf(rig)).toEqual([[0, 1]]);
    expect(timers).toHaveLength(1);
    timers.pop()?.();
    await settled();
    expect(chunksOf(rig)).toHaveLength(2);
  });

  it('to an unknown member fails', async () => {
    const rig = new Rig();
    const source = new Source();
    rig.links.sendSnapshot('z', source);
    await settled();
    expect(rig.events.at(-1)).toBe('snapshot t1 z false');
    expect(source.closed).toBe(1);
  });
});
