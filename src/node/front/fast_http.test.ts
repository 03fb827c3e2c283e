import { Duplex } from 'node:stream';
import { setImmediate as turn } from 'node:timers/promises';
import { create, toBinary } from '@bufbuild/protobuf';
import { describe, expect, it } from 'vitest';
import { Code } from '../../shared/api/errors/error.ts';
import {
  LeaseKeepAliveResponseSchema,
  PutRequestSchema,
  PutResponseSchema,
  RangeResponseSchema,
} from '../../shared/api/gen/rpc_pb.ts';
import { decodeBinary } from '../../shared/api/protobuf/protobuf.ts';
import { textOf } from '../../shared/lib/bytes.ts';
import { FastConnection, type FastPath } from './fast_http.ts';
import type { Operation } from './session_client.ts';

/** The server's side of a connection whose client reads only when the test allows it. */
class SlowSocket extends Duplex {
  answers = '';
  #taken: (() => void) | null = null;

  constructor() {
    super({ writableHighWaterMark: 1 });
  }

  override _read(): void {}

  override _write(bytes: Buffer, _encoding: BufferEncoding, taken: () => void): void {
    this.answers += bytes.toString('latin1');
    this.#taken = taken;
  }

  async arrives(...requests: string[]): Promise<void> {
    for (const request of requests) {
      this.push(request);
      await turn();
    }
  }

  async clientReads(): Promise<void> {
    const taken = this.#taken;
    this.#taken = null;
    taken?.();
    await turn();
  }
}

const PUT_RESPONSE = toBinary(PutResponseSchema, create(PutResponseSchema));

function connection() {
  const socket = new SlowSocket();
  const calls: { request: Uint8Array; operation: Operation }[] = [];
  const spliced: string[] = [];
  const begin = (_method: number, request: Uint8Array, _timeoutMs: number, operation: Operation) =>
    calls.push({ request, operation });
  const pool: FastPath['pool'] = {
    whenAccepted: (_identity, _lane, use) => use({ begin } as never),
  };
  new FastConnection(socket, { pool, isLoopback: false }, (first) => spliced.push(textOf(first)));
  const listener = (i: number) => {
    const operation = calls[i]?.operation;
    const last = { id: i, response: null, more: false, failure: null };
    return {
      answered: (response: Uint8Array) => operation?.answered({ ...last, response }),
      failed: () =>
        operation?.answered({ ...last, failure: { code: Code.unavailable, message: 'no' } }),
      unsent: () => operation?.lost(false, 'closed'),
    };
  };
  const keys = () =>
    calls.map(({ request }) => textOf(decodeBinary(PutRequestSchema, request).key));
  return { socket, spliced, keys, listener };
}

function post(path: string, body: string): string {
  const head = `POST ${path} HTTP/1.1\r\nHost: a\r\nContent-Length: ${body.length}`;
  return `${head}\r\n\r\n${body}`;
}

const put = (key: string): string => post('/v3/kv/put', JSON.stringify({ key: btoa(key) }));

const countResponses = (text: string): number => text.split('HTTP/1.1 200 ').length - 1;

describe('a client that pipelines requests and reads slowly', () => {
  it('gets one response to each request, in order', async () => {
    const { socket, keys, listener } = connection();
    await socket.arrives(put('a'));
    listener(0).answered(PUT_RESPONSE);
    await socket.arrives(put('b'), put('c'));
    listener(1).answered(PUT_RESPONSE);
    // The client has not read the response to `a`. The one to `b` waits for it, and `c` for both.
    expect(keys()).toEqual(['a', 'b']);
    expect(countResponses(socket.answers)).toBe(1);
    await socket.clientReads();
    expect(keys()).toEqual(['a', 'b', 'c']);
    listener(2).answered(PUT_RESPONSE);
    await socket.clientReads();
    await socket.clientReads();
    expect(keys()).toEqual(['a', 'b', 'c']);
    expect(countResponses(socket.answers)).toBe(3);
  });

  it('has no request sent twice when the connection is passed through', async () => {
    const { socket, keys, listener, spliced } = connection();
    await socket.arrives(put('a'));
    listener(0).answered(PUT_RESPONSE);
    await socket.arrives(put('b'), put('c'));
    listener(1).unsent();
    await socket.clientReads();
    expect(keys()).toEqual(['a', 'b']);
    expect([...spliced, textOf(socket.read())]).toEqual([put('b'), put('c')]);
  });

  it('gets the last response after it has ended its side', async () => {
    const { socket, keys, listener } = connection();
    await socket.arrives(put('a'));
    listener(0).answered(PUT_RESPONSE);
    await socket.arrives(put('b'));
    socket.push(null);
    await turn();
    await socket.clientReads();
    expect(keys()).toEqual(['a', 'b']);
    expect(socket.writableEnded).toBe(false);
    listener(1).answered(PUT_RESPONSE);
    await socket.clientReads();
    expect(countResponses(socket.answers)).toBe(2);
    expect(socket.writableEnded).toBe(true);
  });
});

describe('a list', () => {
  const list = (fields: object): string => {
    return post('/v3/kv/range', JSON.stringify({ key: 'AA==', range_end: 'AA==', ...fields }));
  };

  it.each([{ limit: 100 }, { countOnly: true }])('with %j uses a session', async (fields) => {
    const { socket, listener, spliced } = connection();
    await socket.arrives(list(fields));
    listener(0).answered(toBinary(RangeResponseSchema, create(RangeResponseSchema)));
    expect(countResponses(socket.answers)).toBe(1);
    expect(spliced).toEqual([]);
  });

  it.each([{}, { limit: 101 }, { limit: -1 }])('with %j goes to the member', async (fields) => {
    const { socket, spliced } = connection();
    await socket.arrives(list(fields));
    expect(spliced).toEqual([list(fields)]);
  });
});

describe('a keepalive', () => {
  const keepAlive = (body: string): string => post('/v3/lease/keepalive', body);

  it('gets the response of a stream', async () => {
    const { socket, listener } = connection();
    await socket.arrives(keepAlive('{"ID": 7}'));
    const response = create(LeaseKeepAliveResponseSchema, { ID: 7n, TTL: 60n });
    listener(0).answered(toBinary(LeaseKeepAliveResponseSchema, response));
    const line = '{"result":{"ID":"7","TTL":"60"}}\n';
    const chunks = `\r\n\r\n${line.length.toString(16)}\r\n${line}\r\n0\r\n\r\n`;
    expect(socket.answers.slice(-chunks.length)).toBe(chunks);
    expect(socket.answers).toMatch(/^HTTP\/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n/);
  });

  it('is sent to the member as received if it has several requests, or fails', async () => {
    const several = connection();
    await several.socket.arrives(keepAlive('{"ID":7}{"ID":8}'));
    expect(several.spliced).toEqual([keepAlive('{"ID":7}{"ID":8}')]);
    const failing = connection();
    await failing.socket.arrives(keepAlive('{"ID":7}'));
    failing.listener(0).failed();
    expect(failing.spliced).toEqual([keepAlive('{"ID":7}')]);
  });
});
