import { env } from 'cloudflare:workers';
import { create, fromBinary, toBinary } from '@bufbuild/protobuf';
import { beforeAll, expect, it } from 'vitest';
import { Etcd } from '../../src/client/index.ts';
import { RangeRequestSchema, RangeResponseSchema } from '../../src/shared/api/gen/rpc_pb.ts';
import { utf8 } from '../../src/shared/lib/bytes.ts';
import { until } from './client.ts';

/** Three members share an isolate here, so nine values do not fit in one piece. */
const VALUES = 9;
const VALUE_BYTES = 1_000_000;
const LENGTHS = Array(VALUES).fill(VALUE_BYTES);

const open = (transport: 'fetch' | 'session') => new Etcd({ binding: env.DEPLOYMENT, transport });
const etcd = open('fetch');

beforeAll(async () => {
  await until(
    () => env.DEPLOYMENT.fetch('http://edge.example/health').then(({ ok }) => ok),
    (isHealthy) => isHealthy,
  );
  for (let i = 0; i < VALUES; i++) {
    await etcd.put(`large/${i}`).value(new Uint8Array(VALUE_BYTES).fill(i));
  }
});

const ALL = { key: utf8('large/'), rangeEnd: utf8('large0') };

it.each(['fetch', 'session'] as const)('large responses come whole by %s', async (transport) => {
  const client = open(transport);
  const options = { timeoutMs: 50_000 };
  // The third has to wait for room.
  const ranges = [1, 2, 3].map(() => client.call('/v3/kv/range', ALL, options));
  for (const { kvs } of await Promise.all(ranges)) {
    expect(kvs.map(({ value }) => value.length)).toEqual(LENGTHS);
  }
  const success = [{ requestPut: { key: utf8(transport) } }, { requestRange: ALL }];
  const { responses } = await client.call('/v3/kv/txn', { success }, options);
  expect(responses[1]?.responseRange?.kvs.at(-1)?.value.at(-1)).toBe(VALUES - 1);
  client.close();
});

it.each([
  ['application/proto', 0],
  ['application/grpc-web', 5],
])('a large response comes whole as %s', async (type, prefixBytes) => {
  const request = toBinary(RangeRequestSchema, create(RangeRequestSchema, ALL));
  const body = new Uint8Array([...[0, 0, 0, 0, request.length].slice(0, prefixBytes), ...request]);
  const init = { method: 'POST', body, headers: { 'content-type': type } };
  const response = await env.DEPLOYMENT.fetch('http://edge.example/etcdserverpb.KV/Range', init);
  const bytes = await response.arrayBuffer();
  const length = prefixBytes > 0 ? new DataView(bytes).getUint32(1) : bytes.byteLength;
  const { kvs } = fromBinary(RangeResponseSchema, new Uint8Array(bytes, prefixBytes, length));
  expect(kvs.map(({ value }) => value.length)).toEqual(LENGTHS);
});

it('a write whose response is too large does not count as not done', async () => {
  const success = [{ requestPut: { key: utf8('done') } }, ...Array(3).fill({ requestRange: ALL })];
  const failure = { outcome: 'unknown', message: expect.stringMatching('too large.*was done') };
  await expect(etcd.call('/v3/kv/txn', { success })).rejects.toMatchObject(failure);
  expect((await etcd.call('/v3/kv/range', { key: utf8('done') })).count).toBe(1);
});
