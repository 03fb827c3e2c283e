import { describe, expect, it } from 'vitest';
import type { Input } from '../../raft/input.ts';
import type { MemberId, Message } from '../../raft/message.ts';
import { PendingPeerRequests } from './peer_requests.ts';

const envelope = (to: MemberId) => ({ from: 'a', to, term: 1, epoch: 1 });

function appendReply(to: MemberId, round = 1): Message {
  const rest = { accepted: true, index: 1, hintIndex: 0, hintTerm: 0, hasWatchers: false };
  return { type: 'appendReply', ...envelope(to), round, ...rest };
}
function readReply(to: MemberId, id: number): Message {
  return { type: 'readReply', ...envelope(to), id, index: 1 };
}
const commit = (to: MemberId): Message => ({ type: 'commit', ...envelope(to), commit: 1 });
const timeoutNow = (to: MemberId): Message => ({ type: 'timeoutNow', ...envelope(to) });

function request(type: 'append' | 'propose' | 'read'): Message {
  if (type === 'read') return { type, ...envelope('a'), id: 1 };
  if (type === 'propose') return { type, ...envelope('a'), proposals: [new Uint8Array(1)] };
  const rest = { prevIndex: 1, prevTerm: 1, entries: [], commit: 1, round: 1, quiesce: false };
  return { type, ...envelope('a'), ...rest };
}

/** Pending requests, and what was sent. */
class Fixture {
  readonly requests: PendingPeerRequests;
  /**
   * Messages through the peer sender as "peer:types", and responses to requests as "name=types".
   */
  readonly sent: string[] = [];

  constructor() {
    this.requests = new PendingPeerRequests({
      send: (to, messages) => void this.sent.push(`${to}:${types(messages)}`),
      sendSnapshot: () => {},
    });
  }

  open(from: MemberId, wait: 'turn' | 'propose' | 'read', name: string = from, nowMs = 0): void {
    const reply = (messages: readonly Message[]) => {
      this.sent.push(`${name}=${types(messages)}`);
    };
    const message = request(wait === 'turn' ? 'append' : wait);
    this.requests.open(from, [message], reply, nowMs);
  }
}

const types = (messages: readonly Message[]) => messages.map(({ type }) => type).join();

describe('responses', () => {
  it('return on the pending request of their peer, and all other messages by its link', () => {
    const peers = new Fixture();
    peers.open('b', 'turn');
    peers.open('c', 'turn');
    const messages = [appendReply('b'), timeoutNow('b'), appendReply('c'), appendReply('d')];
    peers.requests.release(peers.requests.take(), messages);
    expect(peers.sent).toEqual(['b=appendReply', 'c=appendReply', 'b:timeoutNow', 'd:appendReply']);
  });

  it('return on the first of two pending requests, and both are completed', () => {
    const peers = new Fixture();
    peers.open('b', 'turn', 'first');
    peers.open('b', 'turn', 'second');
    peers.requests.release(peers.requests.take(), [appendReply('b', 1), appendReply('b', 2)]);
    expect(peers.sent).toEqual(['first=appendReply,appendReply', 'second=']);
    expect(peers.requests.take()).toEqual([]);
  });

  it('to proposals wait for the commit, one request at a time', () => {
    const peers = new Fixture();
    peers.open('b', 'propose', 'first');
    peers.open('c', 'propose', 'other');
    expect(peers.requests.take()).toEqual([]);
    peers.requests.sendNow([commit('b'), timeoutNow('b')], []);
    expect(peers.sent).toEqual(['first=commit', 'b:timeoutNow']);
    peers.requests.sendNow([commit('b')], []);
    expect(peers.sent.slice(2)).toEqual(['b:commit']);
  });

  it('to proposals are empty if the member does not lead', () => {
    const peers = new Fixture();
    peers.open('b', 'propose');
    peers.open('c', 'read');
    peers.requests.endProposals();
    expect(peers.sent).toEqual(['b=']);
  });

  it('with a read index complete one read request each, before the turn ends', () => {
    const peers = new Fixture();
    peers.open('b', 'turn', 'append');
    peers.open('b', 'read', 'first');
    peers.open('b', 'read', 'second');
    peers.requests.sendNow([readReply('b', 1), timeoutNow('b')], []);
    expect(peers.sent).toEqual(['first=readReply', 'b:timeoutNow']);
    peers.requests.sendNow([readReply('b', 2), readReply('b', 3)], []);
    expect(peers.sent.slice(2)).toEqual(['second=readReply', 'b:readReply']);
  });

  it('that need not wait for the disk complete one request of the turn each', () => {
    const peers = new Fixture();
    peers.open('b', 'turn', 'first');
    peers.open('c', 'turn');
    peers.open('b', 'turn', 'second');
    const turnRequests = peers.requests.take();
    peers.requests.sendNow([appendReply('b'), timeoutNow('b'), appendReply('d')], turnRequests);
    expect(peers.sent).toEqual(['first=appendReply', 'b:timeoutNow', 'd:appendReply']);
    peers.requests.release(turnRequests, [appendReply('c')]);
    expect(peers.sent.slice(3)).toEqual(['c=appendReply', 'second=']);
  });

  it('leave by the links, grouped by peer, if no request is pending', () => {
    const peers = new Fixture();
    peers.requests.sendNow([], []);
    peers.requests.sendNow([timeoutNow('b'), timeoutNow('c'), timeoutNow('b')], []);
    expect(peers.sent).toEqual(['b:timeoutNow,timeoutNow', 'c:timeoutNow']);
  });

  it('are empty if a request was pending for too long', () => {
    const peers = new Fixture();
    peers.open('b', 'read', 'old', 10);
    peers.open('b', 'read', 'new', 20);
    peers.open('b', 'propose', 'proposed', 25);
    peers.requests.expire(10, 25);
    expect(peers.sent).toEqual([]);
    peers.requests.expire(20, 20);
    peers.requests.expire(20, 20);
    expect(peers.sent).toEqual(['old=']);
    peers.requests.expire(20, 26);
    expect(peers.sent).toEqual(['old=', 'proposed=']);
    peers.requests.sendNow([readReply('b', 2)], []);
    expect(peers.sent.slice(2)).toEqual(['new=readReply']);
  });

  it('are empty for all requests when the member stops', () => {
    const peers = new Fixture();
    peers.open('b', 'turn');
    peers.open('c', 'read');
    peers.requests.releaseAll();
    peers.requests.releaseAll();
    expect(peers.sent).toEqual(['b=', 'c=']);
  });
});

it('queues forwarded proposals until the core gets them', () => {
  const peers = new Fixture();
  peers.open('b', 'propose');
  peers.open('c', 'propose');
  peers.open('c', 'turn');
  expect(peers.requests.proposalCount).toBe(2);
  const inputs: Input[] = [];
  expect(peers.requests.takeProposals(inputs)).toBe(2);
  const input = { type: 'message', message: request('propose') };
  expect(inputs).toEqual([input, input]);
  expect(peers.requests.proposalCount).toBe(0);
  expect(peers.requests.takeProposals(inputs)).toBe(0);
});
