import { Duplex } from 'node:stream';
import { setImmediate as turn } from 'node:timers/promises';
import { create, toBinary } from '@bufbuild/protobuf';
import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest';
import { FakeMember } from '../../../test/support/node/fake_member.ts';
import { POLL } from '../../../test/support/polls.ts';
import { Code } from '../../shared/api/errors/error.ts';
import {
  LeaseKeepAliveResponseSchema,
  PutRequestSchema,
  PutResponseSchema,
  RangeResponseSchema,
} from '../../shared/api/gen/rpc_pb.ts';
import { decodeBinary } from '../../shared/api/protobuf/protobuf.ts';
import { httpLimits } from '../../shared/config/http.ts';
import { textOf } from '../../shared/lib/bytes.ts';
import { FixedEndpoints } from './endpoints.ts';
import type { FastPath } from './fast_http.ts';
import { MemberHttp } from './member_http.ts';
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

  override _writev(pieces: { chunk: Buffer }[], taken: () => void): void {
    this._write(Buffer.concat(pieces.map(({ chunk }) => chunk)), 'latin1', taken);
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

let member: FakeMember;
beforeAll(async () => {
  member = await FakeMember.start();
});
afterAll(() => member.stop());

function connection() {
  const socket = new SlowSocket();
  const calls: { request: Uint8Array; operation: Operation }[] = [];
  const before = member.seen.length;
  const forwarded = () => member.seen.slice(before).map(({ url, body }) => post(url, body));
  const begin = (_method: number, request: Uint8Array, _timeoutMs: number, operation: Operation) =>
    calls.push({ request, operation });
  const pool: FastPath['pool'] = {
    whenAccepted: (_identity, _lane, use) => use({ begin } as never),
  };
  const http = new MemberHttp(new FixedEndpoints([member.url]), { pool, isLoopback: false });
  http.take(socket);
  onTestFinished(() => {
    socket.destroy();
    http.close();
  });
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
  return { socket, forwarded, keys, listener };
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
    await socket.arrives(put('a') + put('b'), put('c'));
    for (const [i, begun] of [['a'], ['a', 'b'], ['a', 'b', 'c']].entries()) {
      listener(i).answered(PUT_RESPONSE);
      await turn();
      // The next request waits until the client has read this response.
      expect(keys()).toEqual(begun);
      expect(countResponses(socket.answers)).toBe(i + 1);
      await socket.clientReads();
    }
    expect(keys()).toEqual(['a', 'b', 'c']);
    expect(countResponses(socket.answers)).toBe(3);
  });

  it('has no request sent twice, or early, when one is forwarded', async () => {
    const { socket, keys, listener, forwarded } = connection();
    await socket.arrives(put('a'));
    listener(0).answered(PUT_RESPONSE);
    await socket.arrives(put('b'), put('c'));
    await socket.clientReads();
    listener(1).unsent();
    await expect.poll(() => countResponses(socket.answers), POLL).toBe(2);
    expect(keys()).toEqual(['a', 'b']);
    await expect.poll(() => socket.clientReads().then(keys), POLL).toEqual(['a', 'b', 'c']);
    expect(forwarded()).toEqual([put('b')]);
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
    await socket.clientReads();
    expect(socket.writableEnded).toBe(true);
  });

  it('is not read further while many of its requests wait', async () => {
    const { socket, keys, listener } = connection();
    const names = Array.from({ length: 3 * httpLimits.pipelinedMax }, (_, i) => `${100 + i}`);
    await socket.arrives(...names.map(put));
    expect(socket.readableLength).toBe((2 * httpLimits.pipelinedMax - 1) * put('100').length);
    for (const i of names.keys()) {
      listener(i).answered(PUT_RESPONSE);
      await socket.clientReads();
    }
    expect(keys()).toEqual(names);
  });
});

describe('a body in pieces', () => {
  const [start, end] = [put('a').slice(0, -3), put('a').slice(-3)];

  it.each(['in time', 'late'])('is sent once if it is %s', async (when) => {
    vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] });
    const { socket, keys, forwarded } = connection();
    await socket.arrives(start);
    vi.advanceTimersByTime(httpLimits.callBodyMs - (when === 'late' ? 0 : 1));
    vi.useRealTimers();
    await socket.arrives(end);
    const expected = when === 'late' ? [[], [put('a')]] : [['a'], []];
    await expect.poll(() => [keys(), forwarded()], POLL).toEqual(expected);
  });
});

describe('a list', () => {
  const list = (fields: object): string => {
    return post('/v3/kv/range', JSON.stringify({ key: 'AA==', range_end: 'AA==', ...fields }));
  };

  it.each([{ limit: 100 }, { countOnly: true }])('with %j uses a session', async (fields) => {
    const { socket, listener, forwarded } = connection();
    await socket.arrives(list(fields));
    listener(0).answered(toBinary(RangeResponseSchema, create(RangeResponseSchema)));
    expect(countResponses(socket.answers)).toBe(1);
    expect(forwarded()).toEqual([]);
  });

  it.each([{}, { limit: 101 }, { limit: -1 }])('with %j goes to the member', async (fields) => {
    const { socket, forwarded } = connection();
    await socket.arrives(list(fields));
    await expect.poll(forwarded, POLL).toEqual([list(fields)]);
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
    await expect.poll(several.forwarded, POLL).toEqual([keepAlive('{"ID":7}{"ID":8}')]);
    const failing = connection();
    await failing.socket.arrives(keepAlive('{"ID":7}'));
    failing.listener(0).failed();
    await expect.poll(failing.forwarded, POLL).toEqual([keepAlive('{"ID":7}')]);
  });
});
