import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import { FakeSocket } from '../../../test/support/transport/fake_socket.ts';
import { peerLinkLimits } from '../../shared/config/peer_link.ts';
import { limits } from '../../shared/config.ts';
import { must } from '../../shared/lib/assert.ts';
import { textOf, utf8 } from '../../shared/lib/bytes.ts';
import { httpLink } from './connect_peer.ts';
import type { LinkOptions, PeerLink } from './peer_link.ts';
import { serveSocket } from './peer_socket.ts';
import { WebSocketLink } from './websocket_link.ts';

const TIMEOUT_MS = 1_000;
const IDLE_MS = 10_000;
const OPTIONS: LinkOptions = {
  timeoutMs: TIMEOUT_MS,
  idleMs: IDLE_MS,
  mayUsePieces: () => true,
  isSteady: () => true,
  after: (callback, ms) => {
    const timer = setTimeout(callback, ms);
    return () => clearTimeout(timer);
  },
};
const { pieceBytes, backlogTimeouts, upgradeTimeouts } = peerLinkLimits;
const LARGE = 'x'.repeat(20 * pieceBytes + 1);

/** A link with sockets that the test controls, and a fallback that echoes its requests. */
class Rig {
  readonly sockets: FakeSocket[] = [];
  readonly fallback: string[] = [];
  opens = 0;
  refuse = false;
  readonly link: WebSocketLink;

  constructor(options = OPTIONS) {
    const fallback: PeerLink = {
      request: async (body) => {
        this.fallback.push(textOf(body));
        return utf8(`fallback ${textOf(body)}`);
      },
    };
    const open = async () => {
      this.opens++;
      if (this.refuse) throw new Error('no WebSocket here');
      const socket = new FakeSocket();
      this.sockets.push(socket);
      return socket.socket;
    };
    this.link = new WebSocketLink(open, fallback, options);
  }

  /** Opens the socket. The first request uses the fallback. */
  async open(): Promise<FakeSocket> {
    await this.request('first');
    return must(this.sockets.at(-1), 'a socket');
  }

  /** The response as text, or the error message. */
  request(text: string, mayOvertake = false, waitMs = 0): Promise<string> {
    return this.link
      .request(utf8(text), mayOvertake, waitMs)
      .then(textOf, (error: Error) => error.message);
  }
}

/** The number and the text of a message. */
function read(message: Uint8Array | undefined): { id: number; text: string } {
  const bytes = must(message, 'a message');
  return { id: new DataView(bytes.buffer).getUint32(0), text: textOf(bytes.subarray(4)) };
}

function answer(socket: FakeSocket, id: number, text: string): void {
  const body = utf8(text);
  const message = new Uint8Array(4 + body.length);
  new DataView(message.buffer).setUint32(0, id);
  message.set(body, 4);
  socket.deliver(message.buffer);
}

beforeEach(() => {
  vi.useFakeTimers();
});
afterEach(() => {
  vi.useRealTimers();
  vi.unstubAllGlobals();
});

describe('a request with a time of its own', () => {
  const WAIT_MS = 5 * TIMEOUT_MS;

  it('outlasts the timeout of a socket, and ends after that time', async () => {
    const rig = new Rig();
    const socket = await rig.open();
    const [served, late] = [rig.request('a', true, WAIT_MS), rig.request('b', true, WAIT_MS)];
    await vi.advanceTimersByTimeAsync(WAIT_MS - 1);
    answer(socket, read(socket.sent[0]).id, 'A');
    expect(await served).toBe('A');
    await vi.advanceTimersByTimeAsync(WAIT_MS + TIMEOUT_MS);
    expect(await late).toBe('the peer did not answer in time');
  });

  it('takes one connection to a silent peer for that time, and holds up no vote', async () => {
    const open = new Set<string>();
    const fetch = (_: string, { body, signal }: RequestInit) =>
      new Promise<Response>((_resolve, reject) => {
        const name = body ? textOf(body as Uint8Array) : 'upgrade';
        open.add(name);
        signal?.addEventListener('abort', () => {
          open.delete(name);
          reject(signal.reason);
        });
      });
    const link = httpLink({ fetch }, 'http://peer', 's', { ...OPTIONS, isSteady: () => false });
    for (const call of 'abc') link.request(utf8(call), true, WAIT_MS).catch(() => {});
    link.request(utf8('vote'), true).catch(() => {});
    expect([...open]).toEqual(['a', 'upgrade', 'vote']);
    await vi.advanceTimersByTimeAsync(WAIT_MS - 1);
    expect([...open]).toEqual(['a']);
    await vi.advanceTimersByTimeAsync(1);
    expect([open.size, vi.getTimerCount()]).toEqual([0, 0]);
  });
});

describe('a WebSocket link', () => {
  it('uses the fallback until its socket is open, and opens only one', async () => {
    const rig = new Rig();
    const [first, pending] = [rig.request('a'), rig.request('c')];
    expect(await first).toBe('fallback a');
    expect(rig.opens).toBe(1);
    const [socket] = rig.sockets;
    expect(rig.fallback).toEqual(['a']);
    const { id, text } = read(socket?.sent[0]);
    expect(text).toBe('c');
    answer(must(socket, 'socket'), id, 'C');
    expect(await pending).toBe('C');
  });

  it('leaves no socket and no timer after the last response of a sleeping cluster', async () => {
    const rig = new Rig();
    const socket = await rig.open();
    const last = rig.request('sleep');
    rig.link.setQuiescent(true);
    answer(socket, read(socket.sent[0]).id, 'asleep');
    expect(await last).toBe('asleep');
    expect(await rig.request('read')).toBe('fallback read');
    expect([rig.opens, vi.getTimerCount()]).toEqual([1, 0]);
    rig.link.setQuiescent(false);
    expect(await rig.open()).not.toBe(socket);
  });

  it('closes a socket that opens after the cluster has fallen asleep', async () => {
    const rig = new Rig();
    const opening = rig.open();
    rig.link.setQuiescent(true);
    await opening;
    expect(vi.getTimerCount()).toBe(0);
  });

  it('sends two requests to a peer that starts, before its first response', () => {
    const rig = new Rig({ ...OPTIONS, isSteady: () => false });
    for (const text of 'abc') void rig.request(text);
    expect(rig.fallback).toEqual(['a', 'b']);
  });

  it('reopens its socket, but not for every request', async () => {
    const rig = new Rig();
    rig.refuse = true;
    expect(await rig.request('a')).toBe('fallback a');
    expect(await rig.request('b')).toBe('fallback b');
    expect(rig.opens).toBe(1);
    rig.refuse = false;
    await vi.advanceTimersByTimeAsync(TIMEOUT_MS / 2);
    await rig.open();
    expect(rig.opens).toBe(2);
    expect(rig.sockets).toHaveLength(1);
  });

  it('matches responses to requests by id, in any order', async () => {
    const rig = new Rig();
    const socket = await rig.open();
    const pending = Promise.all(['a', 'b', 'c'].map((text) => rig.request(text)));
    for (const message of [...socket.sent].reverse()) {
      const { id, text } = read(message);
      answer(socket, id, text.toUpperCase());
      answer(socket, id, 'once more');
    }
    expect(await pending).toEqual(['A', 'B', 'C']);
  });

  it('rejects a request at its timeout and ignores a late response', async () => {
    const rig = new Rig();
    const socket = await rig.open();
    const late = rig.request('late');
    await vi.advanceTimersByTimeAsync(TIMEOUT_MS / 2);
    const other = rig.request('other');
    answer(socket, read(socket.sent[1]).id, 'in time');
    await vi.advanceTimersByTimeAsync(TIMEOUT_MS / 2);
    expect(await late).toBe('the peer did not answer in time');
    answer(socket, read(socket.sent[0]).id, 'too late');
    expect(await other).toBe('in time');
    expect(socket.open).toBe(true);
  });

  it("closes a connection that received nothing during a request's timeout", async () => {
    const rig = new Rig();
    const dead = await rig.open();
    const pending = [rig.request('a')];
    await vi.advanceTimersByTimeAsync(TIMEOUT_MS * 0.6);
    pending.push(rig.request('b'));
    await vi.advanceTimersByTimeAsync(TIMEOUT_MS * 0.4);
    const reasons = ['the peer did not answer in time', 'the connection to the peer was lost'];
    expect(await Promise.all(pending)).toEqual(reasons);
    expect(dead.open).toBe(false);
    expect(await rig.request('c')).toBe('fallback c');
    expect(rig.sockets).toHaveLength(2);
  });

  it.each(['close', 'error'])(
    'rejects all pending requests when the socket reports %s',
    async (event) => {
      const rig = new Rig();
      const socket = await rig.open();
      const pending = [rig.request('a'), rig.request('b')];
      socket.dispatchEvent(new Event(event));
      const lost = 'the connection to the peer was lost';
      expect(await Promise.all(pending)).toEqual([lost, lost]);
      expect(await rig.request('c')).toBe('fallback c');
    },
  );

  it('closes a socket that cannot send', async () => {
    const rig = new Rig();
    const socket = await rig.open();
    socket.broken = new TypeError('cannot send after close');
    expect(await rig.request('a')).toBe('the connection to the peer was lost');
    expect(await rig.request('b')).toBe('fallback b');
  });

  it.each([['text'], [new ArrayBuffer(3)]])('closes a socket that sends %j', async (data) => {
    const rig = new Rig();
    const socket = await rig.open();
    const pending = rig.request('a');
    socket.deliver(data);
    expect(await pending).toBe('the connection to the peer was lost');
    expect(socket.open).toBe(false);
  });

  it('closes an idle socket only', async () => {
    const rig = new Rig();
    const socket = await rig.open();
    for (let i = 0; i < 3; i++) {
      await vi.advanceTimersByTimeAsync(IDLE_MS - 1);
      const pending = rig.request('a');
      answer(socket, read(socket.sent.at(-1)).id, 'A');
      await pending;
    }
    expect(socket.open).toBe(true);
    await vi.advanceTimersByTimeAsync(2 * IDLE_MS);
    expect(socket.open).toBe(false);
    expect(vi.getTimerCount()).toBe(0);
  });
});

describe('a slow link', () => {
  it('may take any time for a frame, and for those behind it, while pieces arrive', async () => {
    const rig = new Rig();
    const socket = await rig.open();
    const pending = Promise.all([rig.request(LARGE), rig.request('behind')]);
    expect(socket.sent).toHaveLength(22);
    for (const message of socket.sent) {
      await vi.advanceTimersByTimeAsync(2 * TIMEOUT_MS);
      answer(socket, read(message).id, 'done');
    }
    expect(await pending).toEqual(['done', 'done']);
  });

  it('closes when the pieces stop arriving', async () => {
    const rig = new Rig();
    const socket = await rig.open();
    const pending = rig.request(LARGE);
    answer(socket, 0, '');
    await vi.advanceTimersByTimeAsync(backlogTimeouts * TIMEOUT_MS);
    expect([await pending, socket.open]).toEqual(['the peer did not answer in time', false]);
  });

  it('sends whole frames, with more time, while a member knows no pieces', async () => {
    const rig = new Rig({ ...OPTIONS, mayUsePieces: () => false });
    const socket = await rig.open();
    const pending = rig.request(LARGE);
    expect(socket.sent.map((message) => read(message).text.length)).toEqual([LARGE.length]);
    await vi.advanceTimersByTimeAsync(2 * backlogTimeouts * TIMEOUT_MS);
    answer(socket, read(socket.sent[0]).id, 'done');
    expect(await pending).toBe('done');
  });

  it('has a second socket for heartbeats, only while the first has a backlog', async () => {
    const rig = new Rig();
    const main = await rig.open();
    void rig.request('before', true);
    expect(rig.opens).toBe(1);
    void rig.request(LARGE);
    const { id } = read(main.sent.at(-1));
    void rig.request('opens it', true);
    await vi.advanceTimersByTimeAsync(0);
    void rig.request('heartbeat', true);
    void rig.request('entry');
    answer(main, id, '');
    void rig.request('after', true);
    const texts = (socket?: FakeSocket) => socket?.sent.map((message) => read(message).text);
    expect(texts(rig.sockets[1])).toEqual(['heartbeat']);
    expect(texts(main)?.slice(-3)).toEqual(['opens it', 'entry', 'after']);
  });

  it('keeps a large frame for the socket, and the order of those behind it', async () => {
    const rig = new Rig();
    void rig.request(LARGE);
    void rig.request('entry');
    expect(await rig.request('heartbeat', true)).toBe('fallback heartbeat');
    expect(rig.fallback).toEqual(['heartbeat']);
    expect(read(rig.sockets[0]?.sent[21]).text).toBe('entry');
  });
});

describe('a peer without a socket', () => {
  it('occupies two connections while it is silent, and not for good', async () => {
    const signals: AbortSignal[] = [];
    const fetch = (_url: string, { signal }: RequestInit) =>
      new Promise<Response>((_resolve, reject) => {
        signals.push(must(signal, 'a time limit'));
        signal?.addEventListener('abort', () => reject(new Error('late')));
      });
    const link = httpLink({ fetch }, 'http://peer', 'secret', OPTIONS);
    const bodies = [...Array<string>(12).fill('heartbeat'), LARGE];
    const ends = Promise.allSettled(bodies.map((text) => link.request(utf8(text), true)));
    expect(signals).toHaveLength(2);
    await vi.advanceTimersByTimeAsync(TIMEOUT_MS);
    expect(new Set((await ends).map(({ status }) => status))).toEqual(new Set(['rejected']));
    await vi.advanceTimersByTimeAsync(upgradeTimeouts * TIMEOUT_MS);
    expect(signals.map(({ aborted }) => aborted)).toEqual([true, true]);
  });

  it('gets all requests by the fallback if it responds, but refuses the upgrade', async () => {
    const posted: number[] = [];
    const request = (body: Uint8Array) => new Promise<Uint8Array>(() => posted.push(body.length));
    const link = new WebSocketLink(async () => null, { request }, OPTIONS);
    for (const text of ['a', LARGE, 'bb']) void link.request(utf8(text));
    await vi.advanceTimersByTimeAsync(0);
    expect(posted).toEqual([1, LARGE.length, 2]);
  });
});

describe('the server side', () => {
  it('joins the pieces of each frame', async () => {
    vi.stubGlobal('WebSocket', { OPEN: 1 });
    const [near, far] = FakeSocket.pair();
    serveSocket(far.socket, async (body) => body);
    const link = new WebSocketLink(async () => near.socket, { request: vi.fn() }, OPTIONS);
    const texts = [pieceBytes + 1, 3, 2 * pieceBytes, pieceBytes].map((length) =>
      '0123456'.repeat(length).slice(0, length),
    );
    const echoes = texts.map((text) => link.request(utf8(text)).then(textOf));
    expect(await Promise.all(echoes)).toEqual(texts);
  });

  it('closes a socket whose pieces never end', () => {
    vi.stubGlobal('WebSocket', { OPEN: 1 });
    const far = new FakeSocket();
    serveSocket(far.socket, async (body) => body);
    for (let i = 0; i < 3; i++) far.deliver(new ArrayBuffer(limits.peerBodyBytesMax));
    expect(far.open).toBe(false);
  });

  it('responds to each message with its id', async () => {
    vi.stubGlobal('WebSocket', { OPEN: 1 });
    const [near, far] = FakeSocket.pair();
    const gates: (() => void)[] = [];
    serveSocket(far.socket, async (body) => {
      await new Promise<void>((resolve) => gates.push(resolve));
      return utf8(textOf(body).toUpperCase());
    });
    expect(far.accepted).toBe(true);
    const link = new WebSocketLink(
      async () => near.socket,
      { request: async () => utf8('fallback') },
      OPTIONS,
    );
    await link.request(utf8('open'));
    const pending = ['a', 'b', 'c'].map((text) => link.request(utf8(text)).then(textOf));
    await vi.advanceTimersByTimeAsync(0);
    for (const open of gates.reverse()) open();
    expect(await Promise.all(pending)).toEqual(['A', 'B', 'C']);
  });

  it('sends nothing on a socket that was closed in the meantime', async () => {
    vi.stubGlobal('WebSocket', { OPEN: 1 });
    const far = new FakeSocket();
    let finish = (_: Uint8Array): void => {};
    serveSocket(far.socket, () => new Promise((resolve) => (finish = resolve)));
    far.deliver(Uint8Array.of(0, 0, 0, 1, 9).buffer);
    far.close();
    finish(utf8('answer'));
    await vi.advanceTimersByTimeAsync(0);
    expect(far.sent).toEqual([]);
  });

  it('closes a socket that sends an invalid message', () => {
    const far = new FakeSocket();
    serveSocket(far.socket, async (body) => body);
    far.deliver('hello');
    expect(far.open).toBe(false);
  });
});
