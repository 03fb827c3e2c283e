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

describe('the server resets only the stream for', () => {
  const malformed =
    (...fields: (readonly [string, string])[]) =>
    () => {
      const block = Buffer.concat([REQUEST, encodeHeaders(fields)]);
      client.send(FrameType.headers, WHOLE, 1, block);
    };
  const open = (): void => client.send(FrameType.headers, OPEN, 1, REQUEST);
  const { protocolError, flowControlError, streamClosed, enhanceYourCalm } = ErrorCode;
  const late = Buffer.from('late');
  const cases: readonly (readonly [string, ErrorCode, () => void])[] = [
    ['an upper-case name', protocolError, malformed(['Name', 'x'])],
    ['a value with a line break', protocolError, malformed(['name', 'x\ny: z'])],
    ['an unknown pseudo-header', protocolError, malformed([':name', 'x'])],
    ['two paths', protocolError, malformed([':path', '/b'])],
    [
      'a pseudo-header after other headers',
      protocolError,
      malformed(['a', 'b'], [':authority', 'x']),
    ],
    ['an HTTP/1 header', protocolError, malformed(['connection', 'close'])],
    ['a status in a request', protocolError, malformed([':status', '200'])],
    [
      'no path',
      protocolError,
      () => client.send(FrameType.headers, WHOLE, 1, REQUEST.subarray(0, 2)),
    ],
    [
      'headers that expand beyond the limit',
      enhanceYourCalm,
      () => {
        // A field that enters the dynamic table, and then many references to it.
        const field = Buffer.concat([
          Buffer.of(0x40, 1, 0x61, 0x7f, 0xd1, 0x1e),
          Buffer.alloc(4_048),
        ]);
        const value = Buffer.from(field.map((byte, at) => (at < 6 ? byte : 0x61)));
        const again = Buffer.alloc(4_200, 0xbe);
        client.send(FrameType.headers, WHOLE, 1, Buffer.concat([REQUEST, value, again]));
      },
    ],
    [
      'a window update of zero',
      protocolError,
      () => {
        open();
        client.send(FrameType.windowUpdate, 0, 1, uint32(0));
      },
    ],
    [
      'a window above the maximum',
      flowControlError,
      () => {
        open();
        client.send(FrameType.windowUpdate, 0, 1, uint32(2 ** 31 - 1));
      },
    ],
    [
      'data after the end of the stream',
      streamClosed,
      () => {
        client.send(FrameType.headers, WHOLE, 1, REQUEST);
        client.send(FrameType.data, 0, 1, late);
      },
    ],
    [
      'trailers that do not end the stream',
      protocolError,
      () => {
        open();
        client.send(FrameType.headers, OPEN, 1, encodeHeaders([['a', 'b']]));
      },
    ],
  ];
  it.each(cases)('%s', async (_, code, work) => {
    client.greet();
    work();
    client.send(FrameType.headers, WHOLE, 3, REQUEST);
    await until('the next request', () => taken.at(-1)?.ended === true && taken.length > 0);
    await until('the reset', () => client.of(FrameType.reset).length === 1);
    expect(client.of(FrameType.reset)[0]).toMatchObject({ id: 1, payload: uint32(code) });
    server.last.stream.out.answer(HEAD, Buffer.from('three'), TRAILERS);
    await until('its answer', () => client.dataBytes(3) === 5);
    expect(server.connection.streamCount).toBe(0);
  });
});

describe('the server closes the connection for', () => {
  const ping = Buffer.alloc(8);
  const cases: readonly (readonly [string, ErrorCode, () => void])[] = [
    ['no settings', ErrorCode.protocolError, () => client.send(FrameType.ping, 0, 0, ping)],
    [
      'an even stream',
      ErrorCode.protocolError,
      () => client.send(FrameType.headers, WHOLE, 2, REQUEST),
    ],
    [
      'data for an unknown stream',
      ErrorCode.protocolError,
      () => client.send(FrameType.data, 0, 1),
    ],
    ['a push', ErrorCode.protocolError, () => client.send(FrameType.pushPromise, 0, 1)],
    [
      'a short ping',
      ErrorCode.frameSizeError,
      () => client.send(FrameType.ping, 0, 0, ping.subarray(1)),
    ],
    ['a priority without a stream', ErrorCode.protocolError, () => client.send(2, 0, 0, ping)],
    ['a GOAWAY on a stream', ErrorCode.protocolError, () => client.send(7, 0, 1, ping)],
    [
      'an invalid ENABLE_PUSH',
      ErrorCode.protocolError,
      () => client.socket.write(encodeSettings([[2, 2]])),
    ],
    [
      'a stream id that decreases',
      ErrorCode.protocolError,
      () => {
        client.send(FrameType.headers, WHOLE, 3, REQUEST);
        client.send(FrameType.headers, WHOLE, 1, REQUEST);
      },
    ],
    [
      'a connection window update of zero',
      ErrorCode.protocolError,
      () => client.send(FrameType.windowUpdate, 0, 0, uint32(0)),
    ],
    [
      'a connection window above the maximum',
      ErrorCode.flowControlError,
      () => client.send(FrameType.windowUpdate, 0, 0, uint32(2 ** 31 - 1)),
    ],
    [
      'a reset of an unknown stream',
      ErrorCode.protocolError,
      () => client.send(FrameType.reset, 0, 1, uint32(0)),
    ],
    [
      'an initial window above the maximum',
      ErrorCode.flowControlError,
      () => client.socket.write(encodeSettings([[4, 2 ** 31]])),
    ],
    [
      'a continuation without headers',
      ErrorCode.protocolError,
      () => client.send(FrameType.continuation, OPEN, 1, REQUEST),
    ],
    [
      'a ping between headers and continuation',
      ErrorCode.protocolError,
      () => {
        client.send(FrameType.headers, 0, 1, REQUEST);
        client.send(FrameType.ping, 0, 0, ping);
      },
    ],
    [
      'headers that cannot be decoded',
      ErrorCode.compressionError,
      () => client.send(FrameType.headers, WHOLE, 1, Buffer.of(0x80)),
    ],
    [
      'more padding than payload',
      ErrorCode.protocolError,
      () => client.send(FrameType.headers, WHOLE | Flag.padded, 1, Buffer.of(9, 1)),
    ],
    [
      'a frame that is too large',
      ErrorCode.frameSizeError,
      () => client.send(FrameType.headers, WHOLE, 1, Buffer.alloc(16_385)),
    ],
    [
      'too many continuations',
      ErrorCode.enhanceYourCalm,
      () => {
        client.send(FrameType.headers, 0, 1, REQUEST);
        for (let i = 0; i < 20_000; i++) client.send(FrameType.continuation, 0, 1);
      },
    ],
  ];
  it.each(cases)('%s', async (what, code, work) => {
    if (what === 'no settings') client.socket.write(PREFACE);
    else client.greet();
    work();
    await until('the end', () => client.closed);
    const [goAway] = client.of(FrameType.goAway);
    expect(goAway?.payload.readUInt32BE(4)).toBe(code);
    expect(server.connection.streamCount).toBe(0);
  });

  it('data beyond the window', async () => {
    client.greet();
    client.send(FrameType.headers, OPEN, 1, REQUEST);
    await until('a request', () => taken.length === 1);
    const frame = encodeFrame(FrameType.data, 0, 1, Buffer.alloc(16_384));
    const keep = server.last.stream;
    expect(() => keep.keep(grpcProxyLimits.receivingBytesMax + 1)).toThrow('not whole');
    client.socket.write(frame);
    await until('it', () => server.last.text.length === 16_384);
  });

  it('a client that sends pings without reading', async () => {
    client.socket.pause();
    client.greet();
    const pings = Buffer.concat(Array(4_096).fill(encodeFrame(FrameType.ping, 0, 0, ping)));
    let isOpen = true;
    for (let i = 0; i < 10_000 && isOpen; i++) {
      client.socket.write(pings);
      await sleep(1);
      server.listener.getConnections((_, count) => {
        isOpen = count > 0;
      });
    }
    expect(isOpen).toBe(false);
  });

  it('another protocol', async () => {
    client.socket.write('PRI * HTTP/2.0\r\n\r\nXX\r\n\r\n');
    await until('the end', () => client.closed);
  });
});
