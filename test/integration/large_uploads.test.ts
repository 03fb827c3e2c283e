import { create, toBinary } from '@bufbuild/protobuf';
import { expect, it } from 'vitest';
import { PutRequestSchema } from '../../src/shared/api/gen/rpc_pb.ts';
import { concatBytes, utf8 } from '../../src/shared/lib/bytes.ts';
import { releaseOf, THIS_CHECKOUT } from '../support/testing/site.ts';
import { type SlowOptions, SlowSite } from '../support/testing/slow_site.ts';

const release = await releaseOf(THIS_CHECKOUT);
const VARIABLES = { ALLOW_NONE_AUTHENTICATION: 'yes', ETCD_ENABLE_V2: 'true' };
const TEXT = 'y'.repeat(700_000);
/** Together they exceed the queue of a member. */
const COUNT = 8;

interface Upload {
  readonly method?: string;
  readonly path: string;
  readonly type?: string;
  readonly body: string | Uint8Array;
}

const protobuf = (key: string) =>
  toBinary(PutRequestSchema, create(PutRequestSchema, { key: utf8(key), value: utf8(TEXT) }));

function framed(message: Uint8Array): Uint8Array {
  const frame = concatBytes([new Uint8Array(5), message]);
  new DataView(frame.buffer).setUint32(1, message.length);
  return frame;
}

const PUT = '/etcdserverpb.KV/Put';
const DOORS = {
  base64: (key) => ({
    path: '/v3/kv/put',
    body: JSON.stringify({ key: btoa(key), value: btoa(TEXT) }),
  }),
  text: (key) => ({
    path: '/v3/kv/put',
    body: JSON.stringify({ key_utf8: key, value_utf8: TEXT }),
  }),
  'a key URL': (key) => ({ method: 'PUT', path: `/v3/keys/${key}`, body: TEXT }),
  v2: (key) => ({
    method: 'PUT',
    path: `/v2/keys/${key}`,
    type: 'application/x-www-form-urlencoded',
    body: `value=${TEXT}`,
  }),
  Connect: (key) => ({ path: PUT, type: 'application/proto', body: protobuf(key) }),
  'gRPC-Web': (key) => ({ path: PUT, type: 'application/grpc-web', body: framed(protobuf(key)) }),
  'a campaign by Connect': (key) => ({
    path: '/v3electionpb.Election/Campaign',
    type: 'application/json',
    body: JSON.stringify({ name: btoa(key), value: btoa(TEXT) }),
  }),
  'a campaign': (key) => ({
    path: '/v3/election/campaign',
    body: JSON.stringify({ name_utf8: key, value_utf8: TEXT }),
  }),
} satisfies Record<string, (key: string) => Upload>;

/** Sends uploads at once, every other one without a length. @returns the errors */
async function burst(slow: SlowSite, door: (key: string) => Upload, root = ''): Promise<string[]> {
  const send = async (i: number): Promise<string[]> => {
    const { method = 'POST', path, type = 'text/plain', body } = door(`k${i}`);
    const headers = new Headers({ 'content-type': type });
    if (i % 2 === 0) headers.set('content-length', `${body.length}`);
    const init = { method, headers, body: typeof body === 'string' ? utf8(body) : body };
    const response = await slow.site.binding.fetch(`http://etcd${root}${path}`, init);
    const text = await response.text();
    return response.ok && !/grpc-status: ?[1-9]/.test(text) ? [] : [text];
  };
  await send(COUNT);
  return (await Promise.all(Array.from({ length: COUNT }, (_, i) => send(i)))).flat();
}

const run = (options: SlowOptions, program: (slow: SlowSite) => Promise<void>) =>
  SlowSite.run(release, { ...options, variables: { ...VARIABLES, ...options.variables } }, program);

it.for(Object.entries(DOORS))('large writes at once wait for room: %s', ([, door]) =>
  run({}, async (slow) => expect(await burst(slow, door)).toEqual([])),
);

it('large writes wait for the shorter queue of five members in one isolate', () =>
  run({ members: 5 }, async (slow) => expect(await burst(slow, DOORS.base64)).toEqual([])));

it('large writes wait for the shorter queue of a named cluster', () =>
  run({ variables: { EDGETCD_CLUSTERS: 'open' } }, async (slow) => {
    await slow.site.binding.fetch('http://etcd/clusters/a', {
      method: 'PUT',
      body: '{"members":3}',
    });
    expect(await burst(slow, DOORS.base64, '/clusters/a')).toEqual([]);
  }));

it.for(['fetch', 'session'] as const)(
  "a client's large writes at once succeed by %s",
  (transport) =>
    run({}, async (slow) => {
      const etcd = slow.site.client({ transport });
      await Promise.all(Array.from({ length: COUNT }, (_, i) => etcd.put(`k${i}`).value(TEXT)));
      expect(await etcd.getAll().count()).toBe(COUNT);
    }),
);

it('large campaigns that wait for their election hold up no other write', () =>
  run({}, async (slow) => {
    const etcd = slow.site.client();
    const hangUp = new AbortController();
    const campaign = async () => {
      const { ID } = await etcd.call('/v3/lease/grant', { TTL: 600 });
      const body = JSON.stringify({ name_utf8: 'e', lease: `${ID}`, value_utf8: TEXT });
      const init = { method: 'POST', body, signal: hangUp.signal };
      await slow.site.binding.fetch('http://etcd/v3/election/campaign', init);
    };
    const campaigns = Promise.allSettled(Array.from({ length: COUNT }, campaign));
    await slow.sleep(4_000);
    expect(await etcd.getAll().prefix('e/').count()).toBe(COUNT);
    expect(await burst(slow, DOORS.text)).toEqual([]);
    hangUp.abort();
    await campaigns;
  }));
