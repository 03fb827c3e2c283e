import { once } from 'node:events';
import { connect as connectHttp2, constants } from 'node:http2';
import { setTimeout as sleep } from 'node:timers/promises';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { type RawClient, until } from '../../../../test/support/node/raw_client.ts';
import {
  HEAD,
  OPEN,
  RawServer,
  REQUEST,
  type Taken,
  TRAILERS,
  WHOLE,
} from '../../../../test/support/node/raw_server.ts';
import { grpcProxyLimits } from '../../../shared/config/node/bridge.ts';
import { must } from '../../../shared/lib/assert.ts';
import { encodeHeaders } from './hpack.ts';
import {
  ErrorCode,
  encodeFrame,
  encodeSettings,
  Flag,
  FrameType,
  PREFACE,
  uint32,
} from './http2_frame.ts';

let server: RawServer;
let client: RawClient;
let taken: Taken[];

beforeEach(async () => {
  server = await RawServer.start();
  client = server.connect();
  taken = server.taken;
});
afterEach(() => {
  client.socket.destroy();
  server.listener.close();
});

describe('an HTTP/2 connection', () => {
  it('sends its settings, and acknowledges settings and pings', async () => {
    client.greet();
    client.send(FrameType.ping, 0, 0, Buffer.from('12345678'));
    await until('an answer', () => client.of(FrameType.ping).length === 1);
    expect(client.frames.map(({ type, flags }) => [type, flags])).toEqual([
      [FrameType.settings, 0],
      [FrameType.windowUpdate, 0],
      [FrameType.settings, Flag.ack],
      [FrameType.ping, Flag.ack],
    ]);
    expect(String(client.frames[3]?.payload)).toBe('12345678');
  });

  it('accepts a request in pieces of any size', async () => {
    const frames = Buffer.concat([
      PREFACE,
      encodeSettings([]),
      encodeFrame(FrameType.headers, OPEN, 1, REQUEST),
      encodeFrame(FrameType.data, 0, 1, Buffer.from('hel')),
      encodeFrame(FrameType.data, Flag.endStream, 1, Buffer.from('lo')),
    ]);
    for (const byte of frames) {
      client.socket.write(Buffer.of(byte));
      await sleep(0);
    }
    await until('all of it', () => taken[0]?.ended === true);
    expect(server.last.headers.get(':path')).toBe('/a');
    expect(server.last.text).toBe('hello');
  });

  it('accepts padding, priorities and continued headers', async () => {
    client.greet();
    const [head, middle, tail] = [
      REQUEST.subarray(0, 1),
      REQUEST.subarray(1, 3),
      REQUEST.subarray(3),
    ];
    const padded = Buffer.concat([Buffer.of(2), Buffer.alloc(5), head, Buffer.alloc(2)]);
    client.send(FrameType.headers, Flag.padded | Flag.priority, 1, padded);
    client.send(FrameType.continuation, 0, 1, middle);
    client.send(FrameType.continuation, Flag.endHeaders, 1, tail);
    client.send(FrameType.priority, 0, 1, Buffer.alloc(5));
    const data = Buffer.concat([Buffer.of(3), Buffer.from('text'), Buffer.alloc(3)]);
    client.send(FrameType.data, Flag.padded | Flag.endStream, 1, data);
    await until('all of it', () => taken[0]?.ended === true);
    expect(server.last.headers.get(':path')).toBe('/a');
    expect(server.last.text).toBe('text');
  });

  it('sends a complete response and releases the stream', async () => {
    client.greet();
    client.send(FrameType.headers, WHOLE, 1, REQUEST);
    await until('a request', () => taken.length === 1);
    server.last.stream.out.answer(HEAD, Buffer.from('body'), TRAILERS);
    await until('the answer', () => client.of(FrameType.headers).length === 2);
    const [head, trailers] = client.of(FrameType.headers);
    expect(head?.payload).toEqual(HEAD);
    expect(trailers).toMatchObject({ flags: WHOLE, id: 1, payload: TRAILERS });
    expect(String(client.of(FrameType.data)[0]?.payload)).toBe('body');
    expect(server.connection.streamCount).toBe(0);
    expect(client.of(FrameType.reset)).toEqual([]);
    expect(server.last.closed).toBe(false);
  });

  it('resets a stream that is answered before its request ends', async () => {
    client.greet();
    client.send(FrameType.headers, OPEN, 1, REQUEST);
    await until('a request', () => taken.length === 1);
    server.last.stream.out.end(TRAILERS);
    await until('the end', () => client.of(FrameType.reset).length === 1);
    expect(client.of(FrameType.reset)[0]?.payload).toEqual(uint32(ErrorCode.noError));
    // The client sends these frames before it receives the reset.
    client.send(FrameType.data, Flag.endStream, 1, Buffer.from('late'));
    client.send(FrameType.headers, WHOLE, 3, REQUEST);
    await until('the next request', () => taken.length === 2);
    expect(client.closed).toBe(false);
  });

  it('reports a reset and a lost connection', async () => {
    client.greet();
    client.send(FrameType.headers, OPEN, 1, REQUEST);
    client.send(FrameType.headers, OPEN, 3, REQUEST);
    client.send(FrameType.reset, 0, 1, uint32(ErrorCode.cancel));
    await until('a reset', () => taken[0]?.closed === true);
    expect(taken[1]?.closed).toBe(false);
    client.socket.destroy();
    await until('the loss', () => taken[1]?.closed === true);
    expect(server.connection.streamCount).toBe(0);
  });
});

describe('output', () => {
  it('continues when the kernel accepts every write at once', async () => {
    client.socket.write(Buffer.concat([PREFACE, encodeSettings([[4, 2 ** 31 - 1]])]));
    client.send(FrameType.windowUpdate, 0, 0, uint32(2 ** 30));
    for (const id of [1, 3, 5]) client.send(FrameType.headers, WHOLE, id, REQUEST);
    await until('requests', () => taken.length === 3);
    const bytes = 3 * grpcProxyLimits.socketBytes;
    for (const { stream } of taken) stream.out.answer(HEAD, Buffer.alloc(bytes), TRAILERS);
    await until('all', () => [1, 3, 5].every((id) => client.dataBytes(id) === bytes));
  });

  it('acknowledges a smaller header table in the next header block only', async () => {
    client.socket.write(Buffer.concat([PREFACE, encodeSettings([[1, 0]])]));
    for (const id of [1, 3]) client.send(FrameType.headers, WHOLE, id, REQUEST);
    await until('requests', () => taken.length === 2);
    for (const { stream } of taken) stream.out.answer(HEAD, Buffer.from('x'), TRAILERS);
    await until('answers', () => client.of(FrameType.headers).length === 4);
    const blocks = client.of(FrameType.headers).map(({ payload }) => payload);
    expect(blocks).toEqual([Buffer.concat([Buffer.of(0x20), HEAD]), TRAILERS, HEAD, TRAILERS]);
  });

  it('supports headers of any size', async () => {
    client.greet();
    client.send(FrameType.headers, WHOLE, 1, REQUEST);
    await until('a request', () => taken.length === 1);
    const trailers = encodeHeaders([['grpc-message', 'x'.repeat(40_000)]]);
    server.last.stream.out.end(trailers);
    await until('all parts', () => client.of(FrameType.continuation).length === 2);
    const parts = [...client.of(FrameType.headers), ...client.of(FrameType.continuation)];
    expect(parts.map(({ flags }) => flags)).toEqual([Flag.endStream, 0, Flag.endHeaders]);
    expect(Buffer.concat(parts.map(({ payload }) => payload))).toEqual(trailers);
  });
});

describe('a draining connection', () => {
  it('completes active requests and those sent before the client received GOAWAY', async () => {
    client.greet();
    client.send(FrameType.headers, WHOLE, 1, REQUEST);
    await until('a request', () => taken.length === 1);
    server.connection.drain();
    await until('a ping', () => client.of(FrameType.ping).length === 1);
    client.send(FrameType.headers, WHOLE, 3, REQUEST);
    const [ping] = client.of(FrameType.ping);
    client.send(FrameType.ping, Flag.ack, 0, must(ping, 'a ping').payload);
    await until('the last word', () => client.of(FrameType.goAway).length === 2);
    const told = client.of(FrameType.goAway).map(({ payload }) => payload.readUInt32BE());
    expect(told).toEqual([2 ** 31 - 1, 3]);
    client.send(FrameType.headers, WHOLE, 5, REQUEST);
    await until('a refusal', () => client.of(FrameType.reset).length === 1);
    expect(client.of(FrameType.reset)[0]).toMatchObject({
      id: 5,
      payload: uint32(ErrorCode.refusedStream),
    });
    for (const { stream } of taken) stream.out.answer(HEAD, Buffer.from('body'), TRAILERS);
    await until('the end', () => client.closed);
    expect([client.dataBytes(1), client.dataBytes(3)]).toEqual([4, 4]);
  });

  it('also ends if the client does not respond', async () => {
    client.greet();
    await until('settings', () => client.of(FrameType.settings).length === 2);
    server.connection.drain();
    await until('the end', () => client.closed);
  });
});

it('the connection survives thousands of cancelled calls', async () => {
  client.greet();
  client.send(FrameType.headers, OPEN, 1, REQUEST);
  const pairs = Array.from({ length: grpcProxyLimits.resetsBurst + 5_000 }, (_, i) => [
    encodeFrame(FrameType.headers, OPEN, 2 * i + 3, REQUEST),
    encodeFrame(FrameType.reset, 0, 2 * i + 3, uint32(ErrorCode.cancel)),
  ]);
  client.socket.write(Buffer.concat(pairs.flat()));
  await until('all of them', () => taken.length === pairs.length + 1);
  client.send(FrameType.data, Flag.endStream, 1, Buffer.from('still here'));
  await until('the first', () => taken[0]?.ended === true);
  expect(taken[0]?.text).toBe('still here');
  expect(server.connection.streamCount).toBe(1);
});

describe('flow-control windows', () => {
  it('delay data, both of a stream and of the connection', async () => {
    client.greet();
    client.send(FrameType.headers, WHOLE, 1, REQUEST);
    client.send(FrameType.headers, WHOLE, 3, REQUEST);
    await until('requests', () => taken.length === 2);
    let written = 0;
    for (const { stream } of taken) {
      stream.out.headers(HEAD);
      stream.out.data(Buffer.alloc(50_000), () => written++);
      stream.out.data(Buffer.alloc(50_000), () => written++);
      stream.out.end(TRAILERS);
    }
    await until('a full window', () => client.dataBytes(1) === 65_535);
    await sleep(50);
    expect([client.dataBytes(3), written]).toEqual([0, 1]);
    client.send(FrameType.windowUpdate, 0, 0, uint32(1_000_000));
    await until("the other's", () => client.dataBytes(3) === 65_535);
    // A new window size also applies to open streams.
    client.socket.write(encodeSettings([[4, 70_000]]));
    await until(
      'some more',
      () => client.dataBytes(1) === 70_000 && client.dataBytes(3) === 70_000,
    );
    client.send(FrameType.windowUpdate, 0, 1, uint32(30_000));
    client.send(FrameType.windowUpdate, 0, 3, uint32(30_000));
    await until('all', () => client.dataBytes(1) === 100_000 && client.dataBytes(3) === 100_000);
    await until('both ends', () => client.of(FrameType.headers).length === 4);
    expect(written).toBe(4);
    expect(server.connection.streamCount).toBe(0);
  });

  it('can become negative and recover', async () => {
    client.greet();
    client.send(FrameType.headers, WHOLE, 1, REQUEST);
    await until('a request', () => taken.length === 1);
    server.last.stream.out.data(Buffer.alloc(60_000), null);
    await until('it', () => client.dataBytes(1) === 60_000);
    client.socket.write(encodeSettings([[4, 10_000]]));
    await until('settings', () => client.of(FrameType.settings).length === 3);
    server.last.stream.out.data(Buffer.of(1), null);
    client.send(FrameType.windowUpdate, 0, 1, uint32(50_000));
    await sleep(50);
    expect(client.dataBytes(1)).toBe(60_000);
    client.send(FrameType.windowUpdate, 0, 1, uint32(1));
    await until('the rest', () => client.dataBytes(1) === 60_001);
  });

  it('are extended for requests of any size', async () => {
    client.greet();
    client.send(FrameType.headers, OPEN, 1, REQUEST);
    const piece = Buffer.alloc(16_384, 'x');
    const pieces = (3 * grpcProxyLimits.connectionWindowBytes) / piece.length;
    let room = grpcProxyLimits.streamWindowBytes;
    for (let sent = 0, seen = 0; sent < pieces; sent++) {
      await until('room', () => {
        for (; seen < client.frames.length; seen++) {
          const { type, id, payload } = must(client.frames[seen], 'a frame');
          if (type === FrameType.windowUpdate && id === 1) room += payload.readUInt32BE();
        }
        return room >= piece.length;
      });
      room -= piece.length;
      client.send(FrameType.data, 0, 1, piece);
    }
    await until('all', () => server.last.text.length === pieces * piece.length);
  });
});

it('the server works with the HTTP/2 client of Node', async () => {
  const session = connectHttp2(`http://127.0.0.1:${server.port}`);
  const answers = Array.from({ length: 50 }, async (_, i) => {
    const request = session.request({ ':method': 'POST', ':path': `/${i}`, te: 'trailers' });
    request.end('x'.repeat(i * 5_000));
    await until('it', () =>
      taken.some(({ headers, ended }) => headers.get(':path') === `/${i}` && ended),
    );
    const { stream, text } = must(
      taken.find(({ headers }) => headers.get(':path') === `/${i}`),
      'the request',
    );
    stream.out.headers(HEAD);
    for (let at = 0; at < text.length; at += 70_000) {
      stream.out.data(Buffer.from(text.slice(at, at + 70_000)), null);
    }
    stream.out.end(TRAILERS);
    let bytes = 0;
    request.on('data', (chunk: Buffer) => {
      bytes += chunk.length;
    });
    const [[trailers]] = await Promise.all([once(request, 'trailers'), once(request, 'end')]);
    return [request.rstCode, trailers['grpc-status'], bytes === i * 5_000];
  });
  const { NGHTTP2_NO_ERROR } = constants;
  const found = await Promise.all(answers);
  expect(found).toEqual(found.map(() => [NGHTTP2_NO_ERROR, '0', true]));
  session.destroy();
});
