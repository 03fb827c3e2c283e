import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import { SESSION_RECEIVED_EVERY_BYTES } from '../../shared/api/session/methods.ts';
import { Action, type ClientFrame, decodeClientFrame } from '../../shared/api/session/request.ts';
import { ServerFrameWriter } from '../../shared/api/session/response.ts';
import type { EtcdError } from '../error.ts';
import type { CallContext } from './channel.ts';
import { type Answered, ClientSession } from './client_session.ts';
import { SessionChannel } from './session_channel.ts';
import { type Operation, SessionConnection } from './session_connection.ts';
import type { SocketEvent, SocketLike } from './socket.ts';

/** The server's end of a socket, controlled by the test. */
class FakeSocket implements SocketLike {
  binaryType = 'blob';
  readonly sent: (ClientFrame | string)[] = [];
  closed = false;
  readonly #listeners = new Map<string, (event: SocketEvent) => void>();

  send(data: Uint8Array | string): void {
    this.sent.push(typeof data === 'string' ? data : decodeClientFrame(data.slice()));
  }

  close(): void {
    this.closed = true;
  }

  addEventListener(type: string, listener: (event: SocketEvent) => void): void {
    this.#listeners.set(type, listener);
  }

  emit(type: string, event: SocketEvent = {}): void {
    this.#listeners.get(type)?.(event);
  }

  answer(fill: (writer: ServerFrameWriter) => void): void {
    const writer = new ServerFrameWriter();
    fill(writer);
    this.emit('message', { data: writer.take().slice().buffer });
  }

  welcome(): void {
    const ids = { clusterId: 1n, memberId: 2n, leaderId: 2n };
    this.answer((writer) => writer.welcome({ version: 1, ...ids }));
  }

  /** The operations of each frame, as "id:method". */
  frames(): string[][] {
    return this.sent.splice(0).map((frame) => {
      if (typeof frame === 'string') return [frame];
      return frame.sections.flatMap(({ hello, operations }) => {
        const texts = operations.map(({ id, method, action }) =>
          action === 2 ? `cancel ${id}` : `${id}:${method}`,
        );
        return hello === null ? texts : [`hello ${hello.token}`, ...texts];
      });
    });
  }
}

const context: CallContext = {
  token: null,
  deadlineMs: Infinity,
  requireLeader: false,
  signal: null,
};
const request = new Uint8Array(1);

class Waiting implements Answered {
  readonly results: string[] = [];

  answer(response: Uint8Array | null, more: boolean): void {
    this.results.push(`${response?.length ?? 'end'}${more ? '+' : ''}`);
  }

  fail(error: EtcdError): void {
    this.results.push(`${error.outcome}: ${error.message}`);
  }
}

describe('a session connection', () => {
  let socket: FakeSocket;
  let connection: ClientSession;
  const settled = () => vi.advanceTimersByTimeAsync(0);

  beforeEach(() => {
    vi.useFakeTimers();
    socket = new FakeSocket();
    connection = new ClientSession('ws://etcd', socket, null, false);
  });
  afterEach(() => vi.useRealTimers());

  const begin = (to: Answered, fields: Partial<CallContext> = {}, isStream = false): number =>
    connection.call('/v3/kv/put', request, { ...context, ...fields }, to, isStream);

  it('packs all operations of one event-loop turn into one frame', async () => {
    const all = [new Waiting(), new Waiting(), new Waiting()];
    begin(all[0] as Waiting);
    socket.emit('open');
    await settled();
    expect(socket.frames()).toEqual([['hello null', '1:2']]);
    begin(all[1] as Waiting);
    void Promise.resolve()
      .then(() => undefined)
      .then(() => begin(all[2] as Waiting));
    await settled();
    expect(socket.frames()).toEqual([['2:2', '3:2']]);
    socket.answer((writer) => {
      writer.answer(3, new Uint8Array(4), false);
      writer.fail(1, { code: 9, message: 'no' });
    });
    expect(all.map(({ results }) => results)).toEqual([['none: no'], [], ['4']]);
  });

  it('joins the pieces of a response, between which others arrive', async () => {
    const [large, small] = [new Waiting(), new Waiting()];
    begin(large);
    begin(small);
    socket.emit('open');
    await settled();
    socket.answer((writer) => {
      writer.piece(1, new Uint8Array(10));
      writer.answer(2, new Uint8Array(1), false);
      writer.piece(1, new Uint8Array(20));
    });
    expect([large.results, small.results]).toEqual([[], ['1']]);
    socket.answer((writer) => writer.answer(1, new Uint8Array(0), false));
    expect(large.results).toEqual(['30']);
  });

  it('joins the pieces of each response of a stream on their own', async () => {
    const stream = new Waiting();
    begin(stream);
    socket.emit('open');
    await settled();
    socket.answer((writer) => {
      writer.piece(1, new Uint8Array(10));
      writer.answer(1, new Uint8Array(1), true);
      writer.answer(1, new Uint8Array(2), true);
    });
    expect(stream.results).toEqual(['11+', '2+']);
  });

  it('keeps its frames small while the socket is not open yet', async () => {
    const large = new Uint8Array(1_000_000);
    for (let i = 0; i < 3; i++) connection.call('/v3/kv/put', large, context, new Waiting());
    socket.emit('open');
    await settled();
    expect(socket.frames()).toEqual([['hello null'], ['1:2'], ['2:2'], ['3:2']]);
  });

  it('sends the hello with the first call if the socket is already open', async () => {
    const opened = Object.assign(new FakeSocket(), { readyState: 1 });
    const channel = new SessionChannel('http://etcd', async () => opened);
    void channel.unary('/v3/kv/put', request, context);
    await settled();
    expect(opened.frames()).toEqual([['hello null', '1:2']]);
  });

  it('sends another hello, in a new frame, when the token changes', async () => {
    socket.emit('open');
    await settled();
    begin(new Waiting());
    begin(new Waiting(), { token: 'me' });
    begin(new Waiting(), { token: 'me' });
    await settled();
    expect(socket.frames()).toEqual([['hello null'], ['1:2'], ['hello me', '2:2', '3:2']]);
  });

  it('drops cancelled calls', async () => {
    socket.emit('open');
    const waiting = new Waiting();
    const id = begin(waiting);
    await settled();
    connection.cancel(id);
    connection.cancel(id);
    await settled();
    expect(socket.frames()).toEqual([['hello null', '1:2'], ['cancel 1']]);
    socket.answer((writer) => writer.answer(1, new Uint8Array(1), false));
    expect(waiting.results).toEqual([]);
  });

  it('acknowledges received bytes', async () => {
    socket.emit('open');
    begin(new Waiting(), {}, true);
    await settled();
    socket.frames();
    const half = new Uint8Array(SESSION_RECEIVED_EVERY_BYTES / 2 + 1);
    socket.answer((writer) => writer.answer(1, half, true));
    await settled();
    expect(socket.sent).toEqual([]);
    socket.answer((writer) => writer.answer(1, half, true));
    await settled();
    const [frame] = socket.sent as ClientFrame[];
    expect(frame?.receivedBytes).toBeGreaterThan(SESSION_RECEIVED_EVERY_BYTES);
  });

  it('distinguishes sent from unsent calls when the connection is lost', async () => {
    const sent = new Waiting();
    const unsent = new Waiting();
    socket.emit('open');
    begin(sent);
    await settled();
    begin(unsent);
    socket.emit('close', { code: 1012, reason: 'server stopped' });
    expect([sent.results, unsent.results]).toEqual([
      ['unknown: the connection was lost: 1012 server stopped'],
      ['none: no connection: 1012 server stopped'],
    ]);
    expect(connection.over).toBe(true);
  });

  it('fails if the server sends no welcome', async () => {
    const waiting = new Waiting();
    begin(waiting);
    await vi.advanceTimersByTimeAsync(7_000);
    expect(waiting.results).toEqual(['none: no connection: no welcome']);
    expect(socket.closed).toBe(true);
  });

  it('pings a silent server, and fails if there is no response', async () => {
    const waiting = new Waiting();
    socket.emit('open');
    socket.welcome();
    begin(waiting);
    await vi.advanceTimersByTimeAsync(7_000);
    expect(socket.frames().at(-1)).toEqual(['ping']);
    socket.emit('message', { data: 'pong' });
    await vi.advanceTimersByTimeAsync(7_000);
    expect(socket.frames().at(-1)).toEqual(['ping']);
    expect(waiting.results).toEqual([]);
    await vi.advanceTimersByTimeAsync(6_000);
    expect(waiting.results).toEqual(['unknown: the connection was lost: the server fell silent']);
  });

  it('closes when idle, and pings less often while only streams are open', async () => {
    socket.emit('open');
    socket.welcome();
    const id = begin(new Waiting(), {}, true);
    await vi.advanceTimersByTimeAsync(19_000);
    expect(socket.frames().flat()).not.toContain('ping');
    await vi.advanceTimersByTimeAsync(3_000);
    expect(socket.frames()).toEqual([['ping']]);
    connection.cancel(id);
    expect(socket.closed).toBe(false);
    await vi.advanceTimersByTimeAsync(6_000);
    expect([socket.closed, vi.getTimerCount()]).toEqual([true, 0]);
  });

  it('cancels a call at its deadline', async () => {
    const waiting = new Waiting();
    socket.emit('open');
    socket.welcome();
    begin(waiting, { deadlineMs: performance.now() + 100 });
    await vi.advanceTimersByTimeAsync(100);
    expect(waiting.results).toEqual(['unknown: context deadline exceeded']);
    expect(socket.frames().at(-1)).toEqual(['cancel 1']);
  });

  it('fails on a malformed frame', async () => {
    const waiting = new Waiting();
    socket.emit('open');
    begin(waiting);
    await settled();
    socket.emit('message', { data: Uint8Array.of(18, 9).buffer });
    expect(waiting.results).toEqual(['unknown: the connection was lost: the frame is cut short']);
  });

  it('rejects a request that exceeds the frame limit', () => {
    const large = new Uint8Array(2_200_000);
    expect(() => connection.call('/v3/kv/put', large, context, new Waiting())).toThrow('too large');
  });
});

describe('a connection with streams', () => {
  const opened = () => {
    const socket = new FakeSocket();
    const heard: string[] = [];
    const connection = new SessionConnection({
      identity: { token: null, requireLeader: false },
      open: () => socket,
      afterTurn: (callback) => void setImmediate(callback),
      welcomeMs: Infinity,
      idleMs: 60_000,
      ended: (wasOpen) => heard.push(`ended ${wasOpen}`),
      welcomed: () => heard.push('welcomed'),
    });
    const to = (name: string): Operation => ({
      answered: ({ response }) => heard.push(`${name} ${response?.length ?? 'end'}`),
      lost: (sent, why) => heard.push(`${name} lost ${sent}: ${why}`),
    });
    connection.opened();
    return { socket, connection, heard, to };
  };
  const answer = (fill: (writer: ServerFrameWriter) => void): Uint8Array => {
    const writer = new ServerFrameWriter();
    fill(writer);
    return writer.take();
  };
  const turn = () => new Promise((resolve) => setImmediate(resolve));

  it('sends further requests until the stream ends', async () => {
    const { socket, connection, heard, to } = opened();
    const id = connection.begin(6, request, 0, to('watch'));
    connection.more(id, request);
    connection.more(id, request, Action.finish);
    await turn();
    expect(socket.frames()).toEqual([['hello null', '1:6', '1:0', '1:0']]);
    connection.received(answer((writer) => writer.answer(id, new Uint8Array(3), true)));
    connection.received(answer((writer) => writer.end(id)));
    connection.more(id, request);
    connection.cancel(id);
    await turn();
    expect([heard, socket.frames()]).toEqual([['watch 3', 'watch end'], []]);
    connection.close();
  });

  it('acknowledges nothing while it is paused', async () => {
    const { socket, connection, to } = opened();
    const id = connection.begin(6, request, 0, to('watch'));
    await turn();
    socket.sent.splice(0);
    connection.pause(true);
    const large = new Uint8Array(SESSION_RECEIVED_EVERY_BYTES);
    connection.received(answer((writer) => writer.answer(id, large, true)));
    connection.more(id, request);
    await turn();
    connection.pause(false);
    await turn();
    const acknowledged = (socket.sent as ClientFrame[]).map(({ receivedBytes }) => receivedBytes);
    expect(acknowledged).toEqual([null, expect.any(Number)]);
    connection.close();
  });

  it('reports its end first, then which operations were sent', async () => {
    const { connection, heard, to } = opened();
    connection.received(
      answer((writer) => writer.welcome({ version: 1, clusterId: 1n, memberId: 1n, leaderId: 1n })),
    );
    // Each fills most of a frame, so the second one pushes out the first.
    connection.begin(2, new Uint8Array(200_000), 0, to('first'));
    connection.begin(2, new Uint8Array(200_000), 0, to('second'));
    expect(connection.openCount).toBe(2);
    connection.lost('gone');
    expect(heard).toEqual([
      'welcomed',
      'ended true',
      'first lost true: gone',
      'second lost false: gone',
    ]);
    expect(connection.over).toBe(true);
  });
});
