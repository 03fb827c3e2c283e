import {
  create,
  type DescMessage,
  fromBinary,
  type MessageInitShape,
  toBinary,
} from '@bufbuild/protobuf';
import { beforeAll, describe, expect, it } from 'vitest';
import {
  HistoryRequestSchema,
  HistoryResponseSchema,
} from '../../src/shared/api/gen/history_pb.ts';
import {
  KV,
  PutRequestSchema,
  PutResponseSchema,
  RangeRequestSchema,
  RangeResponseSchema,
  TxnRequestSchema,
  TxnResponseSchema,
  Watch,
} from '../../src/shared/api/gen/rpc_pb.ts';
import { grpcWebLimits } from '../../src/shared/config/grpc_web.ts';
import { textOf, utf8 } from '../../src/shared/lib/bytes.ts';
import { framed, GrpcWebCall, type Send } from '../support/gateway/grpc_web.ts';
import { fetchEdge, readValue, untilWritable } from './client.ts';

beforeAll(() => untilWritable());

/** Sends one call in the format of Connect or gRPC-Web. */
async function call(path: string, type: string, body: Uint8Array): Promise<Response> {
  const init = { method: 'POST', body: body.slice(), headers: { 'content-type': type } };
  return fetchEdge(path, init);
}

async function connect<I extends DescMessage, O extends DescMessage>(
  path: string,
  [input, output]: readonly [I, O],
  request: MessageInitShape<I>,
) {
  const bytes = toBinary(input, create(input, request));
  const response = await call(path, 'application/proto', bytes);
  expect(response.status).toBe(200);
  return fromBinary(output, new Uint8Array(await response.arrayBuffer()));
}

const RANGE = [RangeRequestSchema, RangeResponseSchema] as const;

describe('Connect calls', () => {
  it('put, get and compare', async () => {
    const [key, value] = [utf8('web/1'), Uint8Array.of(0, 255, 7)];
    const put = [PutRequestSchema, PutResponseSchema] as const;
    const { header } = await connect('/etcdserverpb.KV/Put', put, { key, value });
    const found = await connect('/etcdserverpb.KV/Range', RANGE, { key });
    expect(found.kvs).toMatchObject([{ key, value, modRevision: header?.revision, version: 1n }]);
    const txn = [TxnRequestSchema, TxnResponseSchema] as const;
    const { succeeded, responses } = await connect('/etcdserverpb.KV/Txn', txn, {
      compare: [{ key, target: 0, result: 0, targetUnion: { case: 'version', value: 1n } }],
      success: [{ request: { case: 'requestRange', value: { key } } }],
    });
    expect(succeeded).toBe(true);
    expect(responses[0]?.response).toMatchObject({ case: 'responseRange', value: { count: 1n } });
  });

  it('list the changes of a key', async () => {
    const key = utf8('web/3');
    const put = [PutRequestSchema, PutResponseSchema] as const;
    for (const value of ['old', 'new']) {
      await connect('/etcdserverpb.KV/Put', put, { key, value: utf8(value) });
    }
    const history = [HistoryRequestSchema, HistoryResponseSchema] as const;
    const { changes } = await connect('/edgetcd.History/List', history, { key });
    expect(changes.map(({ kv }) => textOf(kv?.value ?? key))).toEqual(['new', 'old']);
  });

  it('return the errors of etcd', async () => {
    const body = toBinary(PutRequestSchema, create(PutRequestSchema));
    const response = await call('/etcdserverpb.KV/Put', 'application/proto', body);
    expect(response.status).toBe(400);
    const message = 'etcdserver: key is not provided';
    expect(await response.json()).toEqual({ code: 'invalid_argument', message });
  });
});

it('gRPC-Web calls put keys and return errors', async () => {
  const put = async (request: MessageInitShape<typeof PutRequestSchema>): Promise<string> => {
    const message = toBinary(PutRequestSchema, create(PutRequestSchema, request));
    const frame = new Uint8Array(5 + message.length);
    new DataView(frame.buffer).setUint32(1, message.length);
    frame.set(message, 5);
    const answer = await call('/etcdserverpb.KV/Put', 'application/grpc-web+proto', frame);
    return textOf(new Uint8Array(await answer.arrayBuffer()));
  };
  expect(await put({ key: utf8('web/2'), value: utf8('two') })).toContain('grpc-status:0\r\n');
  expect(await readValue('web/2')).toBe('two');
  expect(await put({})).toContain('grpc-status:3\r\ngrpc-message:etcdserver: key');
});

it('a watch by gRPC-Web takes requests while it responds, until one is malformed', async () => {
  const call = new GrpcWebCall(fetchEdge, Watch.method.watch);
  for (const key of ['web/4', 'web/5']) {
    call.write({ requestUnion: { case: 'createRequest', value: { key: utf8(key) } } });
    expect(await call.next()).toMatchObject({ created: true });
  }
  await connect('/etcdserverpb.KV/Put', [PutRequestSchema, PutResponseSchema], {
    key: utf8('web/5'),
  });
  expect(await call.next()).toMatchObject({ watchId: 1n, events: [{ kv: { version: 1n } }] });
  expect(await call.writeBytes(Uint8Array.of(7, 0, 0, 0, 0)).status()).toMatch(/^13 /);
});

describe.each([
  ["the runtime's own stream", () => new IdentityTransformStream()],
  ["a Worker's stream", () => new TransformStream()],
])('a body of gRPC-Web without a length, as %s,', (_, through) => {
  const send: Send = (path, { body, ...init }) =>
    fetchEdge(path, { ...init, body: (body as ReadableStream).pipeThrough(through()) });
  /** The frame of a put, of this size. */
  const putOf = (bytes: number) => {
    const request = { key: utf8('web/6'), value: new Uint8Array(bytes - 15).fill(120) };
    return framed(toBinary(PutRequestSchema, create(PutRequestSchema, request)));
  };
  const statusOf = (...chunks: Uint8Array[]) => {
    const call = new GrpcWebCall(send, KV.method.put);
    for (const chunk of chunks) call.writeBytes(chunk);
    return call.end().status();
  };

  it.each([-1, 0, 1, 5_000])('may have %d bytes more than the first read', async (more) => {
    const frame = putOf(grpcWebLimits.shortBodyBytes + more);
    expect(frame).toHaveLength(grpcWebLimits.shortBodyBytes + more);
    expect(await statusOf(frame.slice(0, 3), frame.slice(3, 99), frame.slice(99))).toBe('0');
    expect(await readValue('web/6')).toBe('x'.repeat(frame.length - 15));
    expect(await statusOf(frame.slice(), putOf(200))).toBe('13 grpc: a second request');
    expect(await statusOf(frame.slice(0, -1))).toMatch(/^13 .*unexpected EOF$/);
  });

  it('must have a request', async () => {
    expect(await statusOf()).toBe('13 grpc: there is no request');
  });
});
