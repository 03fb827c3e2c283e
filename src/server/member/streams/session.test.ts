import { create, toBinary } from '@bufbuild/protobuf';
import { beforeEach, describe, expect, it, vi } from 'vitest';
import {
  type Call,
  type FakeSocket,
  frame,
  frameWith,
  operation,
  Platform,
  PUT,
  WATCH,
} from '../../../../test/support/member/fake_platform.ts';
import { ANYBODY } from '../../../../test/support/member/fake_service.ts';
import { Code, EtcdError } from '../../../shared/api/errors/error.ts';
import { WatchRequestSchema } from '../../../shared/api/gen/rpc_pb.ts';
import {
  methodNumber,
  SESSION_FRAME_BYTES_MAX,
  SESSION_PATH,
} from '../../../shared/api/session/methods.ts';
import { Action, ClientFrameWriter } from '../../../shared/api/session/request.ts';
import { responseLimits, unreadLimits } from '../../../shared/config/memory.ts';
import { limits } from '../../../shared/config.ts';
import { must } from '../../../shared/lib/assert.ts';
import { utf8 } from '../../../shared/lib/bytes.ts';
import { Pieces } from '../rpc/pieces.ts';

const LOCK = methodNumber('/v3/lock/lock');
const settled = (): Promise<void> => new Promise((resolve) => setTimeout(resolve, 0));
const watchRequest = toBinary(
  WatchRequestSchema,
  create(WatchRequestSchema, {
    requestUnion: { case: 'createRequest', value: { key: utf8('a') } },
  }),
);

describe('a session', () => {
  let platform: Platform;
  let member: ReturnType<Platform['instance']>;
  let socket: FakeSocket;

  beforeEach(() => {
    vi.stubGlobal(
      'WebSocketPair',
      class {
        readonly 0 = {};
        readonly 1 = platform.socket.webSocket;
      },
    );
    vi.stubGlobal('Response', class {});
    platform = new Platform();
    member = platform.instance();
    socket = platform.socket;
    member.sockets.accept({ delivery: 'socket', path: SESSION_PATH, context: ANYBODY });
    return () => vi.unstubAllGlobals();
  });

  const send = (data: string | ArrayBuffer): void =>
    member.sockets.received(socket.webSocket, data);

  async function greeted(token?: string): Promise<void> {
    member.start();
    send(frameWith({ hello: token === undefined ? {} : { token } }));
    await settled();
    expect(socket.answered()).toEqual([['welcome 1']]);
  }

  const call = (i: number): Call => must(member.calls[i], `call ${i} was made`);

  it('cuts a large response into frames that every WebSocket client accepts', async () => {
    const bytes = responseLimits.frameBytesMax;
    member.start();
    send(frameWith({ hello: { takesPieces: true } }, operation({ id: 1, method: PUT })));
    await settled();
    call(0).done(new Uint8Array(2 * bytes + 7), null);
    await settled();
    expect(socket.answered()).toEqual([['welcome 1'], [`1 ${bytes}`], [`1 ${bytes}`], ['1 7']]);
  });

  describe('with a response of three large pieces', () => {
    const PIECE_BYTES = responseLimits.unreadBytesMax;
    let isReleased: boolean;

    async function respond(takesPieces: boolean): Promise<void> {
      member.start();
      send(frameWith({ hello: { takesPieces } }, operation({ id: 1, method: PUT })));
      await settled();
      const source = Array(3).fill(new Uint8Array(PIECE_BYTES)).values();
      isReleased = false;
      const release = () => {
        isReleased = true;
      };
      call(0).done(new Pieces(source, 0, release, member.member.environment), null);
    }

    it('sends the next one when the client has read the last', async () => {
      await respond(true);
      let received = 0;
      const rounds: string[][] = [];
      while (socket.frames.length > 0) {
        for (const { length } of socket.frames) received += length;
        rounds.push(socket.answered().flat());
        send(frameWith({ received }));
        await settled();
      }
      const piece = `1 ${PIECE_BYTES}`;
      expect(rounds).toEqual([['welcome 1', piece], [piece], [piece], ['1 0']]);
      expect(isReleased).toBe(true);
    });

    it('sends all in one to a client that takes no pieces', async () => {
      await respond(false);
      expect(socket.answered().flat()).toEqual(['welcome 1', `1 ${3 * PIECE_BYTES}`]);
      expect(isReleased).toBe(true);
    });

    it.each([
      ['cancels', () => send(frame(operation({ id: 1, action: Action.cancel })))],
      ['disconnects', () => member.sockets.closed(socket.webSocket, 1000)],
    ])('drops the rest if the client %s', async (_, leave) => {
      await respond(true);
      expect(isReleased).toBe(false);
      leave();
      expect(isReleased).toBe(true);
    });
  });

  it('starts all operations of a frame, and sends completed responses together', async () => {
    await greeted();
    send(frame(...[1, 2, 3].map((id) => operation({ id, method: PUT }))));
    expect(member.calls.map(({ path }) => path)).toEqual(Array(3).fill('/v3/kv/put'));
    call(2).done(new Uint8Array(5), null);
    call(0).done(null, EtcdError.of('noSpace'));
    expect(socket.frames).toEqual([]);
    await settled();
    expect(socket.answered()).toEqual([
      ['3 5', '1 failed: etcdserver: mvcc: database space exceeded'],
    ]);
    call(1).done(new Uint8Array(0), null);
    await settled();
    expect(socket.answered()).toEqual([['2 0']]);
  });

  it('executes operations that arrived before the member ran', async () => {
    send(frameWith({ hello: {} }, operation({ id: 1, method: PUT })));
    expect(socket.closed).toBe(null);
    member.start();
    expect(member.calls.length).toBe(1);
  });

  it('uses the token of the last hello and the timeout of the operation', async () => {
    await greeted('first');
    send(frame(operation({ id: 1, method: PUT, timeoutMs: 70 })));
    send(frameWith({ hello: { token: 'second' } }, operation({ id: 2, method: PUT })));
    expect(member.calls.map(({ token, timeoutMs }) => [token, timeoutMs])).toEqual([
      ['first', 70],
      ['second', null],
    ]);
  });

  it('rejects only the invalid operations of a frame', async () => {
    await greeted();
    const good = operation({ id: 1, method: PUT });
    send(
      frame(
        operation({ id: 2, method: 99 }),
        operation({ id: 3, method: PUT, action: 7 }),
        operation({ id: 4 }),
        operation({ id: 5, method: WATCH, request: Uint8Array.of(255) }),
        good,
      ),
    );
    call(0).done(new Uint8Array(1), null);
    await settled();
    const [answers = []] = socket.answered();
    expect(answers.map((text) => text.replace(/(request: ).*/, '$1…'))).toEqual([
      '2 failed: edgetcd: unknown method',
      '3 failed: edgetcd: unknown action',
      '4 failed: edgetcd: no operation of that id is open',
      '5 failed: grpc: error unmarshalling request: …',
      '1 1',
    ]);
    expect(socket.closed).toBe(null);
  });

  it('rejects operations above the limit', async () => {
    await greeted();
    const ids = Array.from({ length: limits.sessionOperationsMax + 2 }, (_, i) => i + 1);
    send(frame(...ids.map((id) => operation({ id, method: PUT }))));
    await settled();
    expect(member.calls.length).toBe(limits.sessionOperationsMax);
    expect(socket.answered()).toEqual([
      ids.slice(-2).map((id) => `${id} failed: edgetcd: too many operations in one session`),
    ]);
    call(0).done(new Uint8Array(1), null);
    send(frame(operation({ id: 1, method: PUT })));
    expect(member.calls.length).toBe(limits.sessionOperationsMax + 1);
  });

  it('drops a cancelled call, and aborts it if it waits', async () => {
    await greeted();
    send(frame(operation({ id: 1, method: PUT }), operation({ id: 2, method: LOCK })));
    send(frame(operation({ id: 1, action: 2 }), operation({ id: 2, action: 2 })));
    expect([call(0).signal, call(1).signal?.aborted]).toEqual([null, true]);
    // The id is free again, so a response under it belongs to the new call.
    send(frame(operation({ id: 1, method: PUT })));
    call(0).done(new Uint8Array(9), null);
    call(1).done(null, EtcdError.of('canceled'));
    call(2).done(new Uint8Array(3), null);
    await settled();
    expect(socket.answered()).toEqual([['1 3']]);
  });

  it('retains the request of a waiting call, not the whole frame', async () => {
    await greeted();
    const large = new Uint8Array(100_000);
    const request = Uint8Array.of(10, 1, 7);
    send(
      frame(
        operation({ id: 1, method: PUT, request: large }),
        operation({ id: 2, method: LOCK, request }),
      ),
    );
    expect(call(1).request).toEqual(request);
    expect(call(1).request.buffer.byteLength).toBe(request.length);
  });

  it('supports streams and calls at the same time', async () => {
    await greeted();
    send(frame(operation({ id: 7, method: WATCH, request: watchRequest })));
    member.service.send(1n);
    member.service.send(2n);
    await settled();
    expect(socket.answered()).toEqual([['7+ 2', '7+ 2']]);
    send(frame(operation({ id: 7, request: watchRequest }), operation({ id: 7, action: 1 })));
    expect(member.service.record).toEqual([
      'open null',
      'receive createRequest',
      'receive createRequest',
      'halfClosed',
    ]);
    member.service.sink.end(new EtcdError(Code.unavailable, 'gone'));
    await settled();
    expect(socket.answered()).toEqual([['7 failed: gone']]);
    expect(member.service.record.at(-1)).toBe('closed');
  });

  it('releases all resources when its client disconnects', async () => {
    await greeted();
    send(frame(operation({ id: 1, method: LOCK }), operation({ id: 2, method: WATCH })));
    member.sockets.closed(socket.webSocket, 1000);
    expect(call(0).signal?.aborted).toBe(true);
    expect(member.service.record.at(-1)).toBe('closed');
    expect(member.sessions.count).toBe(0);
    call(0).done(null, EtcdError.of('canceled'));
    await settled();
    expect(socket.answered()).toEqual([]);
  });

  it.each<readonly [string, () => string | ArrayBuffer, string]>([
    ['text', () => '{}', '1003 frames are binary'],
    ['a malformed frame', () => Uint8Array.of(18, 9).buffer, '1002 the frame is cut short'],
    [
      'a frame above the size limit',
      () => new ArrayBuffer(SESSION_FRAME_BYTES_MAX + 1),
      `1009 a frame of ${SESSION_FRAME_BYTES_MAX + 1} bytes is too large`,
    ],
    [
      'an unsupported version',
      () => frameWith({ hello: { version: 9 } }),
      '4001 version 9 is not spoken here: 1 is',
    ],
    [
      'operations without a hello',
      () => frame(operation({ id: 1, method: PUT })),
      '4000 a session begins with a hello',
    ],
    [
      'operations before the first hello',
      () => {
        const writer = new ClientFrameWriter();
        writer.operation(operation({ id: 1, method: PUT }));
        writer.hello({ version: 1, token: null, requireLeader: false });
        return writer.take().slice().buffer as ArrayBuffer;
      },
      '4000 a session begins with a hello',
    ],
    [
      'an acknowledgement of bytes that were not sent',
      () => frameWith({ hello: {}, received: 5 }),
      '1002 5 bytes were not sent',
    ],
    [
      'a duplicate id',
      () => frameWith({ hello: {} }, ...[1, 1].map((id) => operation({ id, method: PUT }))),
      '1002 operation 1 is open already',
    ],
  ])('is closed after %s', (_, data, reason) => {
    member.start();
    send(data());
    expect(socket.closed).toBe(reason);
    expect(member.sessions.count).toBe(0);
    // The session ignores further frames.
    const before = member.calls.length;
    send(frameWith({ hello: {} }, operation({ id: 9, method: PUT })));
    expect(member.calls.length).toBe(before);
  });

  it('tracks the bytes that its client acknowledged, and pauses for a slow one', async () => {
    await greeted();
    send(frame(operation({ id: 1, method: WATCH, request: watchRequest })));
    const { sink } = member.service;
    const welcomeBytes = 10;
    let sent = 0;
    while (sink.bufferedBytes <= limits.streamHighWaterBytes) {
      member.service.send(2n ** 62n);
      sent++;
    }
    await settled();
    const drained = vi.fn();
    sink.drained(drained);
    await settled();
    expect(drained).not.toHaveBeenCalled();
    const bytes = socket.frames.reduce((sum, { length }) => sum + length, 0);
    expect(sent).toBeGreaterThan(1_000);
    send(frameWith({ received: welcomeBytes + bytes }));
    expect(drained).toHaveBeenCalledOnce();
    expect(sink.bufferedBytes).toBe(0);
  });

  it('disconnects a client that does not read', async () => {
    await greeted();
    send(frame(operation({ id: 1, method: PUT }), operation({ id: 2, method: PUT })));
    const large = new Uint8Array(unreadLimits.bytesMax / 2 + 1);
    call(0).done(large, null);
    await settled();
    expect(socket.closed).toBe(null);
    call(1).done(large, null);
    expect(socket.closed).toBe('1013 the client does not read');
  });

  it('resumes after a hibernation if only streams were open', async () => {
    vi.useFakeTimers();
    member.start();
    send(frameWith({ hello: { token: 'me' } }));
    member.service.saved = { at: 5 };
    send(frame(operation({ id: 3, method: WATCH, request: watchRequest })));
    await vi.advanceTimersByTimeAsync(limits.socketSaveMs);
    vi.useRealTimers();
    socket.answered();
    member = platform.instance();
    member.start();
    expect(member.service.record).toEqual(['resume {"at":5}']);
    member.service.send(1n);
    send(frame(operation({ id: 4, method: PUT })));
    await settled();
    expect(call(0).token).toBe('me');
    expect(socket.answered()).toEqual([['3+ 2']]);
    expect(socket.closed).toBe(null);
  });

  it('is closed after a restart if the outcome of a call is unknown', async () => {
    vi.useFakeTimers();
    member.start();
    send(frameWith({ hello: {} }));
    send(frame(operation({ id: 4, method: PUT })));
    await vi.advanceTimersByTimeAsync(limits.socketSaveMs);
    vi.useRealTimers();
    member = platform.instance();
    member.start();
    expect(socket.closed).toBe('1012 etcdserver: server stopped');
  });

  it('ends when the member stops', async () => {
    await greeted();
    send(frame(operation({ id: 1, method: LOCK })));
    member.sockets.stop();
    expect(socket.closed).toBe('1012 etcdserver: server stopped');
    expect(call(0).signal?.aborted).toBe(true);
  });
});
