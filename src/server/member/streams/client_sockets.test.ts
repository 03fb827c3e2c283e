import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import {
  ANYBODY,
  StreamingMember,
  schedule,
} from '../../../../test/support/member/fake_service.ts';
import type { CallReply } from '../../../shared/api/call.ts';
import { ERRORS } from '../../../shared/api/errors/error.ts';
import { limits } from '../../../shared/config.ts';
import { must } from '../../../shared/lib/assert.ts';
import { utf8 } from '../../../shared/lib/bytes.ts';
import { AccessVariables } from '../../settings/access_variables.ts';
import { ClientSockets } from './client_sockets.ts';
import { SessionRegistry } from './session_registry.ts';
import { StreamRegistry } from './stream_registry.ts';
import { WebSocketSink } from './websocket_sink.ts';

const CREATE = '{"create_request":{"key":"YQ=="}}';

/** A WebSocket with the methods that hibernation adds. */
class FakeSocket {
  readonly record: string[] = [];
  attachment: string | null = null;

  send(text: string): void {
    this.record.push(text);
  }

  close(code: number, reason: string): void {
    this.record.push(`close ${code} ${reason}`);
  }

  serializeAttachment(value: unknown): void {
    const text = JSON.stringify(value);
    if (text.length > 16_384) throw new Error('too large');
    this.attachment = text;
  }

  deserializeAttachment(): unknown {
    return this.attachment === null ? null : JSON.parse(this.attachment);
  }

  get webSocket(): WebSocket {
    return this as unknown as WebSocket;
  }
}

/** The platform, which keeps sockets open from one instance of the member to the next. */
class Platform {
  readonly sockets: FakeSocket[] = [];

  acceptWebSocket(): void {}

  getWebSocketAutoResponseTimestamp(): null {
    return null;
  }

  getWebSockets(): WebSocket[] {
    return this.sockets.map(({ webSocket }) => webSocket);
  }

  /** An instance of the member, by default running. */
  instance({ running = true } = {}) {
    const member = new StreamingMember();
    const sockets = new ClientSockets(this, schedule, new AccessVariables({}));
    const calls: { body: string; signal: AbortSignal; answer: (reply: string) => void }[] = [];
    const { dispatcher } = member;
    const streams = new StreamRegistry(dispatcher, schedule);
    dispatcher.call = (_path, body, _context, signal) =>
      new Promise<CallReply>((resolve) => {
        const answer = (text: string) =>
          resolve({ status: 200, body: text, leader: null, retry: false });
        calls.push({ body, signal: signal as AbortSignal, answer });
      });
    const nowMs = () => member.environment.nowMs();
    const start = () =>
      sockets.start({
        dispatcher,
        streams,
        sessions: new SessionRegistry(dispatcher.member.environment),
        nowMs,
      });
    if (running) start();
    return {
      member,
      record: member.service.record,
      service: member.service,
      sockets,
      calls,
      start,
    };
  }

  /** A client connects. Node lacks the platform's `WebSocketPair` and its 101 response. */
  connect({ sockets }: { sockets: ClientSockets }, path: string): FakeSocket {
    const ours = new FakeSocket();
    const pair = function pair() {
      return { 0: new FakeSocket(), 1: ours };
    };
    vi.stubGlobal('WebSocketPair', pair);
    vi.stubGlobal('Response', function response() {});
    sockets.accept({ delivery: 'socket', path, context: ANYBODY });
    vi.unstubAllGlobals();
    this.sockets.push(ours);
    return ours;
  }
}

beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers());

describe('a WebSocket for a stream', () => {
  it('accepts any number of requests in one message', () => {
    const platform = new Platform();
    const { sockets, record, service, ...rest } = platform.instance();
    const socket = platform.connect({ sockets, ...rest }, '/v3/watch');
    service.onReceive = () => service.send(3n);
    sockets.received(socket.webSocket, CREATE);
    sockets.received(socket.webSocket, utf8(CREATE + CREATE).slice().buffer);
    expect(record).toEqual(['open null', ...Array(3).fill('receive createRequest')]);
    expect(socket.record).toEqual(Array(3).fill('{"result":{"watch_id":"3"}}'));
    sockets.closed(socket.webSocket, null);
    expect(record.at(-1)).toBe('closed');
  });

  it.each([
    [1000, ['close 1000 ']],
    [1005, ['close 1000 ']],
    [1006, ['close 1000 ']],
    [2999, ['close 1000 ']],
    [3000, ['close 3000 ']],
    [4999, ['close 4999 ']],
    [5000, ['close 1000 ']],
    [null, []],
  ])('responds to a close with %s', (code, answer) => {
    const platform = new Platform();
    const { sockets, record, ...rest } = platform.instance();
    const socket = platform.connect({ sockets, ...rest }, '/v3/watch');
    sockets.closed(socket.webSocket, code);
    expect(socket.record).toEqual(answer);
    expect(record.at(-1)).toBe('closed');
  });

  it('reports an error and is closed', () => {
    const platform = new Platform();
    const instance = platform.instance();
    const socket = platform.connect(instance, '/v3/watch');
    instance.sockets.received(socket.webSocket, 'hello');
    expect(socket.record[0]).toMatch(/^\{"error":"invalid character/);
    expect(socket.record[1]).toBe(
      "close 1011 invalid character 'h' looking for beginning of value",
    );
  });

  it('uses only the first message if the method takes one request', () => {
    const platform = new Platform();
    const instance = platform.instance();
    const socket = platform.connect(instance, '/v3/election/observe');
    expect(instance.record).toEqual([]);
    instance.sockets.received(socket.webSocket, '{"name":"YWI="}');
    instance.sockets.received(socket.webSocket, '{"name":"YQ=="}');
    expect(instance.record).toEqual(['receive 2', 'halfClosed']);
  });

  it('for an unknown method reports that', () => {
    const platform = new Platform();
    const socket = platform.connect(platform.instance(), '/v3/nope');
    expect(socket.record).toEqual(['Not Found', 'close 1000 ']);
  });
});

describe('a WebSocket for a unary method', () => {
  it('is closed after the response', async () => {
    const platform = new Platform();
    const instance = platform.instance();
    const socket = platform.connect(instance, '/v3/kv/range');
    instance.sockets.received(socket.webSocket, '{"key":"YQ=="}');
    instance.sockets.received(socket.webSocket, '{"key":"Yg=="}');
    expect(instance.calls.map(({ body }) => body)).toEqual(['{"key":"YQ=="}']);
    must(instance.calls[0], 'a call').answer('{"kvs":[]}');
    await vi.advanceTimersByTimeAsync(0);
    expect(socket.record).toEqual(['{"kvs":[]}', 'close 1000 ']);
  });

  it('cancels a waiting method when its client disconnects', () => {
    const platform = new Platform();
    const instance = platform.instance();
    const socket = platform.connect(instance, '/v3/lock/lock');
    instance.sockets.received(socket.webSocket, '{}');
    const { signal } = must(instance.calls[0], 'a call');
    expect(signal.aborted).toBe(false);
    instance.sockets.closed(socket.webSocket, null);
    expect(signal.aborted).toBe(true);
  });
});

describe('hibernation', () => {
  const open = (platform: Platform) => {
    const instance = platform.instance();
    const socket = platform.connect(instance, '/v3/watch');
    instance.sockets.received(socket.webSocket, CREATE);
    instance.service.saved = { revision: 3 };
    return { ...instance, socket };
  };

  it('resumes a stream from the state saved after its last change', () => {
    const platform = new Platform();
    const { socket } = open(platform);
    vi.advanceTimersByTime(limits.socketSaveMs);
    expect(vi.getTimerCount()).toBe(0);
    const next = platform.instance();
    expect(next.record).toEqual(['resume {"revision":3}']);
    next.sockets.received(socket.webSocket, CREATE);
    expect(next.record).toEqual(['resume {"revision":3}', 'receive createRequest']);
  });

  it.each([
    ['the first message of its leader after the delay', limits.socketSaveMs, true, 0],
    ['the end of its rest', 400, false, limits.socketSaveMs - 400],
    ['the sleep of its cluster', 400, null, 0],
  ])('has no timer at a resting follower until %s', (_, restMs, isResting, leftMs) => {
    const platform = new Platform();
    const { member, sockets } = open(platform);
    sockets.setResting(true);
    expect(vi.getTimerCount()).toBe(0);
    member.environment.advance(restMs);
    if (isResting === null) sockets.setQuiescent(true);
    else sockets.setResting(isResting);
    vi.advanceTimersByTime(leftMs);
    expect(vi.getTimerCount()).toBe(0);
    expect(platform.instance().record).toEqual(['resume {"revision":3}']);
  });

  it.each([
    ['changed after it was saved', { revision: 3 }, limits.socketSaveMs - 1],
    ['cannot be saved', null, limits.socketSaveMs],
    ['is too large to be saved', 'x'.repeat(20_000), limits.socketSaveMs],
  ])('ends a stream that %s, with a reason to reconnect', (_what, saved, waitMs) => {
    const platform = new Platform();
    const { socket, service } = open(platform);
    service.saved = saved;
    vi.advanceTimersByTime(waitMs);
    expect(platform.instance().record).toEqual([]);
    expect(socket.record.at(-1)).toBe('close 1013 etcdserver: server stopped');
  });

  it('does not affect a socket without a request', () => {
    const platform = new Platform();
    const socket = platform.connect(platform.instance(), '/v3/election/observe');
    const next = platform.instance();
    next.sockets.received(socket.webSocket, '{"name":"YQ=="}');
    expect(next.record).toEqual(['receive 1', 'halfClosed']);
  });

  it('queues a limited number of messages until the member runs', () => {
    const platform = new Platform();
    const { socket } = open(platform);
    vi.advanceTimersByTime(limits.socketSaveMs);
    const next = platform.instance({ running: false });
    for (let i = 0; i < limits.socketQueueMessagesMax; i++) {
      next.sockets.received(socket.webSocket, CREATE);
    }
    expect(socket.record).toEqual([]);
    next.sockets.received(socket.webSocket, CREATE);
    expect(socket.record).toEqual([`close 1013 ${ERRORS.tooManyEarlyMessages[1]}`]);
    next.start();
    expect(next.record).toEqual([]);
  });

  it('leaves no socket open when the member stops', () => {
    const platform = new Platform();
    const instance = platform.instance();
    const socket = platform.connect(instance, '/v3/kv/range');
    instance.sockets.stop();
    expect(socket.record.at(-1)).toBe('close 1013 etcdserver: server stopped');
  });
});

describe('the buffered bytes of a WebSocket', () => {
  it('are estimated from the throughput of a connection', () => {
    let now = 0;
    const sink = new WebSocketSink(new FakeSocket(), () => now, schedule);
    sink.frame('a'.repeat(limits.socketBytesPerSecond));
    expect(sink.bufferedBytes).toBeGreaterThanOrEqual(limits.socketBytesPerSecond);
    let drained = false;
    sink.drained(() => {
      drained = true;
    });
    vi.advanceTimersByTime(900);
    expect(drained).toBe(false);
    now = 1_000;
    vi.advanceTimersByTime(100);
    expect(drained).toBe(true);
    expect(sink.bufferedBytes).toBeLessThan(limits.streamHighWaterBytes);
  });
});
