import { afterEach, describe, expect, it, vi } from 'vitest';
import { FakeMembers, OK } from '../../../../test/support/gateway/fake_members.ts';
import { framed, GrpcWebCall, type Send } from '../../../../test/support/gateway/grpc_web.ts';
import { EtcdError } from '../../../shared/api/errors/error.ts';
import { encodeError } from '../../../shared/api/errors/error_body.ts';
import { Health } from '../../../shared/api/gen/health_pb.ts';
import { Presence } from '../../../shared/api/gen/presence_pb.ts';
import { Cluster, KV, Maintenance, Watch } from '../../../shared/api/gen/rpc_pb.ts';
import { grpcWebLimits } from '../../../shared/config/grpc_web.ts';
import { limits } from '../../../shared/config.ts';
import { concatBytes, utf8 } from '../../../shared/lib/bytes.ts';
import { createGateway, type MountOptions } from '../app.ts';
import type { GatewayEnv } from '../options/gateway_config.ts';

const { put } = KV.method;
const KEY = { key: utf8('k') };
const PUT = framed(Uint8Array.of(10, 1, 107));

/** A gateway whose members accept every call. @param options of the embedding Worker */
function open(variables: Partial<GatewayEnv> = {}, options?: object, origin = 'http://edge') {
  const members = new FakeMembers(variables);
  for (const name of ['m1', 'm2', 'm3', 'clusters/a/m1']) {
    members.behave(name, () => ({ ...OK, body: '{}' }));
  }
  members.clusterReply = { outcome: 'absent' };
  const gateway = createGateway();
  const send: Send = (path, init) =>
    gateway.fetch(new Request(origin + path, init), members.env, options as MountOptions);
  return { members, send };
}

afterEach(() => void vi.useRealTimers());

describe('the status', () => {
  const failing = async (error: EtcdError) => {
    const { members, send } = open();
    members.behave('m1', () => ({ ...OK, ...encodeError(error) }));
    const call = new GrpcWebCall(send, put).write(KEY).end();
    await call.read();
    return call.trailers;
  };

  it("has etcd's exact text, and a detail in a trailer of its own", async () => {
    const text = 'etcdserver: mvcc: database space exceeded';
    expect(await failing(new EtcdError(8, `${text}: delete keys`))).toEqual({
      'grpc-status': '8',
      'grpc-message': text,
      'edgetcd-detail': 'delete keys',
    });
  });

  it('escapes what would end the line or be misread', async () => {
    const trailers = await failing(new EtcdError(3, 'a: 5%\r\nü'));
    expect(trailers['grpc-message']).toBe('a: 5%25%0D%0A%C3%BC');
  });

  it.each([
    ['an unknown method', {}, { ...put, name: 'None' }, /^12 unknown method .*KV\/None$/],
    ['a watch of the health', {}, Health.method.watch, /^12 unknown method/],
    ['a snapshot', {}, Maintenance.method.snapshot, /^12 .*edgetcd snapshot save.*grpc-proxy/],
    ['a held lease', {}, Presence.method.hold, /^12 .*WebSocket/],
    ['another host', { ETCD_HOST_WHITELIST: 'a' }, Watch.method.watch, /^3 edge is not a name/],
    ['a wrong setting', { EDGETCD_CLUSTERS: 'maybe' }, Watch.method.watch, /^13 .*CLUSTERS/],
  ] as const)('names the cause for %s', async (_, variables, rpc, status) => {
    const { members, send } = open(variables);
    const call = new GrpcWebCall(send, rpc as typeof put).write({});
    // The client of a watch keeps its body open.
    if (rpc !== Watch.method.watch) call.end();
    expect(await call.status()).toMatch(status);
    expect((await call.response).status).toBe(200);
    expect(members.seen).toEqual([]);
  });

  // With unread requests, the client gets a reset, or no response at all from `wrangler dev`.
  it.each([
    ['a watch of a closed cluster', Watch.method.watch, { 'edgetcd-cluster': 'a' }, /^16 /],
    ['an unknown stream, such as reflection', { ...put, name: 'None' }, {}, /^12 /],
  ] as const)('follows the first pause in the requests of %s', async (_, rpc, metadata, status) => {
    vi.useFakeTimers();
    const { send } = open({ EDGETCD_CLUSTERS: 'on' });
    const call = new GrpcWebCall(send, rpc as typeof put, metadata).writeBytes(PUT).writeBytes(PUT);
    const refusal = call.status();
    await vi.waitFor(() => expect(call.takenBytes).toBe(2 * PUT.length), { interval: 1 });
    await vi.advanceTimersByTimeAsync(grpcWebLimits.refusedStreamSilenceMs);
    expect(await refusal).toMatch(status);
  });
});

describe('the frames of a unary call', () => {
  const large = Uint8Array.of(0, 0, 0x30, 0, 0);

  it.each([
    ['none', [], /^13 grpc: there is no request$/],
    ['half a prefix', [PUT.subarray(0, 3)], /^13 .*unexpected EOF$/],
    ['half a message', [PUT.subarray(0, 6)], /^13 .*unexpected EOF$/],
    ['two messages', [PUT, PUT], /^13 grpc: a second request$/],
    ['a byte after a large one', [framed(new Uint8Array(99_999)), PUT], /^13 .*second request$/],
    ['a compressed one', [framed(PUT, 1)], /^12 .*compression/],
    ['unknown flags', [framed(PUT, 0x80)], /^13 .*payload format 128$/],
    ['no protobuf', [framed(Uint8Array.of(255))], /^13 .*unmarshalling/],
    ['too large', [large], /^8 .*larger than max \(3145728 vs. 2097152\)$/],
  ] as const)('get a status if they are %s', async (_, chunks, status) => {
    const { members, send } = open();
    const call = new GrpcWebCall(send, put);
    for (const chunk of chunks) call.writeBytes(chunk);
    expect(await call.end().status()).toMatch(status);
    const body = concatBytes(chunks).slice();
    const length = { 'content-length': `${body.length}` };
    const sized: Send = (path, init) => send(path, { ...init, body });
    expect(await new GrpcWebCall(sized, put, length).status()).toMatch(status);
    expect(members.seen).toEqual([]);
  });

  it('may arrive byte by byte', async () => {
    const { members, send } = open();
    const call = new GrpcWebCall(send, put);
    for (const byte of PUT) call.writeBytes(Uint8Array.of(byte));
    expect(await call.end().status()).toBe('0');
    expect(members.seen).toMatchObject([{ body: '{"key":"aw=="}' }]);
  });

  it('are read to their end after a refusal, so that their sender gets it', async () => {
    const call = new GrpcWebCall(open().send, put).writeBytes(large);
    for (let i = 0; i < 3; i++) call.writeBytes(new Uint8Array(2 ** 20));
    expect(await call.end().status()).toMatch(/^8 /);
    expect(call.takenBytes).toBe(5 + 3 * 2 ** 20);
  });

  it('must arrive in time', async () => {
    vi.useFakeTimers();
    const status = new GrpcWebCall(open().send, put).writeBytes(PUT.subarray(0, 6)).status();
    await vi.advanceTimersByTimeAsync(limits.bodyTimeoutMs + limits.discardSilenceMs);
    expect(await status).toMatch(/^1 request body did not arrive/);
  });
});

describe('the metadata', () => {
  it.each([
    [{ token: 'a', authorization: 'b' }, 'a'],
    [{ token: 'Bearer a' }, 'a'],
    [{ authorization: 'Bearer b' }, 'b'],
    [{ 'grpc-metadata-token': 'c' }, 'c'],
  ])('%o has the token %s', async (metadata, token) => {
    const { members, send } = open();
    await new GrpcWebCall(send, put, { ...metadata, hasleader: 'true' }).write(KEY).end().status();
    expect(members.seen).toMatchObject([{ context: { token, requireLeader: true } }]);
  });

  const OPEN = { EDGETCD_CLUSTERS: 'open' };
  const SINGLE = /^3 .*single cluster: leave out the metadata edgetcd-cluster$/;
  const putIn = async ({ members, send }: ReturnType<typeof open>, name: string) => {
    const call = new GrpcWebCall(send, put, { 'edgetcd-cluster': name }).write(KEY).end();
    const status = await call.status();
    const written = members.seen.filter(({ path }) => path === '/v3/kv/put');
    return [status, ...written.map(({ object }) => object)].join(' ');
  };

  it.each([
    ['the Worker', undefined, '', /^0 edgetcd\/clusters\/a\/m1$/],
    ['a mount', { path: '/etcd' }, '/etcd', /^0 edgetcd\/clusters\/a\/m1$/],
    ['a service binding', { bindingProps: { role: 'root' } }, '', /^0 .*clusters\/a\/m1$/],
    ['the URL of that cluster', undefined, '/clusters/a', /^0 edgetcd\/clusters\/a\/m1$/],
    ['a mount of that cluster', { cluster: 'a' }, '', /^0 edgetcd\/clusters\/a\/m1$/],
    ['the URL of another one', undefined, '/clusters/b', SINGLE],
    ['a mount of another one', { cluster: 'b' }, '', SINGLE],
    ["a mount of the deployment's own", { role: 'root' }, '', SINGLE],
    ['a binding to another one', { bindingProps: { role: 'root', cluster: 'b' } }, '', SINGLE],
  ])('never takes a put to the wrong cluster at %s', async (_, options, path, outcome) => {
    const variables = { ...OPEN, EDGETCD_BINDING_ROLES: 'root' };
    expect(await putIn(open(variables, options, `http://edge${path}`), 'a')).toMatch(outcome);
  });

  it.each([
    [OPEN, '', /^3 /],
    [OPEN, 'a/../b', /^3 /],
    [{}, 'a', /^5 .*EDGETCD_CLUSTERS.*them$/],
    [{ EDGETCD_CLUSTERS: 'on' }, 'a', /^16 .*md$/],
  ])('is refused with %o for the name "%s"', async (variables, name, status) => {
    const outcome = await putIn(open(variables), name);
    expect(outcome).toMatch(status);
    expect(outcome).not.toContain('/m1');
  });

  it('chooses the cluster for Connect too', async () => {
    const { members, send } = open(OPEN);
    const headers = { 'content-type': 'application/json', 'edgetcd-cluster': 'a' };
    await send('/etcdserverpb.KV/Put', { method: 'POST', headers, body: '{}' });
    expect(members.seen.at(-1)).toMatchObject({ object: 'edgetcd/clusters/a/m1' });
  });
});

it.each([
  ['https://edge', {}, 'https://edge:443'],
  ['http://edge', {}, 'http://edge:80'],
  ['http://[::1]:2379', {}, 'http://[::1]:2379'],
  ['https://edge', { 'edgetcd-cluster': 'a' }, 'https://edge:443'],
])('members that were reached at %s with %o have the URL %s', async (origin, metadata, url) => {
  const { members, send } = open({ EDGETCD_CLUSTERS: 'open' }, undefined, origin);
  await new GrpcWebCall(send, Cluster.method.memberList, metadata).write({}).end().status();
  expect(members.seen.at(-1)?.context?.clientUrl).toBe(url);
});

describe('the health check', () => {
  const check = ({ send }: ReturnType<typeof open>, service = '') =>
    new GrpcWebCall(send, Health.method.check).write({ service }).end();

  it('says whether the cluster serves', async () => {
    const site = open();
    expect(await check(site).next()).toMatchObject({ status: 1 });
    expect(await check(site, 'etcdserverpb.KV').next()).toMatchObject({ status: 1 });
    for (const name of ['m1', 'm2', 'm3'])
      site.members.behave(name, () => ({ ...OK, status: 503 }));
    expect(await check(site).next()).toMatchObject({ status: 2 });
  });

  it('refuses an unknown service, and a malformed request', async () => {
    expect(await check(open(), 'x'.repeat(200)).status()).toBe('5 unknown service');
    const call = new GrpcWebCall(open().send, Health.method.check);
    call.writeBytes(framed(Uint8Array.of(10, 9, 97))).end();
    expect(await call.status()).toBe('13 grpc: error unmarshalling request');
  });
});
