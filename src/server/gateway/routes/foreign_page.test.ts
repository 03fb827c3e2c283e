import { describe, expect, it } from 'vitest';
import { FakeMembers } from '../../../../test/support/gateway/fake_members.ts';
import type { GatewayEnv } from '../options/gateway_config.ts';

const LOOPBACK = { EDGETCD_LOOPBACK_ONLY: 'yes' };
const PUT = '/v3/kv/put';

interface Sent {
  readonly origin?: string;
  readonly host?: string;
  readonly method?: string;
  readonly path?: string;
}

/** A cluster on loopback whose members report whether authentication is on. */
function cluster(variables: Partial<GatewayEnv> = {}, auth: 'on' | 'off' = 'off') {
  const members = new FakeMembers({ ...LOOPBACK, ...variables });
  const refusal = { status: 400, body: '{"code":3}', leader: null, retry: false };
  if (auth === 'on') members.behave('m1', () => refusal);
  const send = ({ origin, host = '127.0.0.1:2379', method = 'POST', path = PUT }: Sent) =>
    members.send(
      new Request(`http://${host}${path}`, { method, headers: origin ? { origin } : {} }),
    );
  /** The paths that reached the members, except for the authentication status. */
  const reached = () =>
    members.seen.map((seen) => seen.path).filter((p) => p !== '/v3/auth/status');
  return { send, reached };
}

describe('a cluster on loopback without authentication', () => {
  it('serves a client behind a service binding, but no page of a server with its name', async () => {
    const { send } = cluster();
    expect((await send({ host: 'etcd' })).status).toBe(200);
    expect((await send({ host: 'etcd:8787' })).status).toBe(403);
  });

  it.each([
    ['https://evil.example', 'ETCD_CORS=https://evil.example'],
    ['http://localhost.evil.example', 'ETCD_CORS'],
    ['http://10.0.0.7:3000', 'ETCD_CORS'],
    ['null', 'ETCD_CORS'],
  ])('rejects a page from %s and names the setting that allows it', async (origin, named) => {
    const { send, reached } = cluster();
    const response = await send({ origin });
    expect(response.status).toBe(403);
    expect(await response.json()).toMatchObject({
      code: 7,
      message: expect.stringContaining(named),
    });
    expect(reached()).toEqual([]);
  });

  it.each(['GET /v3/watch', 'PUT /v2/keys/a', 'GET /metrics', 'POST /etcdserverpb.KV/Put'])(
    'rejects a foreign page for every route: %s',
    async (request) => {
      const [method = '', path = ''] = request.split(' ');
      const { send, reached } = cluster();
      expect((await send({ origin: 'https://evil.example', method, path })).status).toBe(403);
      expect(reached()).toEqual([]);
    },
  );

  it('rejects a page of its own server at a rebound host name', async () => {
    const { send, reached } = cluster();
    const response = await send({ host: 'etcd', origin: 'http://etcd' });
    expect(response.status).toBe(403);
    expect(reached()).toEqual([]);
  });

  it('rejects a rebound host name, even without an origin', async () => {
    const { send, reached } = cluster();
    const response = await send({ host: 'evil.example:2379', method: 'GET', path: '/v2/keys/' });
    expect(response.status).toBe(403);
    expect(await response.text()).toMatch(/ETCD_HOST_WHITELIST=\S*evil\.example /);
    expect(reached()).toEqual([]);
  });

  it.each<Sent>([
    {},
    { host: 'localhost:2379' },
    { host: '[::1]:2379' },
    { host: 'host.docker.internal:2379' },
    { origin: 'http://localhost:5173' },
    { origin: 'https://127.0.0.1' },
    { origin: 'http://app.localhost:8080' },
    // The console, at the addresses of this server.
    { origin: 'http://host.docker.internal:2379', host: 'host.docker.internal:2379' },
    { origin: 'https://10.0.0.7', host: '10.0.0.7' },
  ])('serves programs and local pages: %j', async (sent) => {
    const { send, reached } = cluster();
    expect((await send(sent)).status).toBe(200);
    expect(reached()).toEqual([PUT]);
  });

  it.each<[Partial<GatewayEnv>, Sent]>([
    [{ ETCD_CORS: 'https://app.example' }, { origin: 'https://app.example' }],
    [{ ETCD_CORS: '*' }, { origin: 'https://app.example' }],
    [
      { ETCD_HOST_WHITELIST: 'app.example' },
      { origin: 'https://app.example', host: 'app.example' },
    ],
    [{ ETCD_HOST_WHITELIST: '*' }, { host: 'app.example' }],
  ])('serves configured origins and hosts: %j', async (variables, sent) => {
    const { send, reached } = cluster(variables);
    expect((await send(sent)).status).toBe(200);
    expect(reached()).toEqual([PUT]);
  });

  it('responds to probes and preflight requests under any name', async () => {
    const { send } = cluster();
    const foreign = { host: 'evil.example', origin: 'https://evil.example' };
    expect((await send({ ...foreign, method: 'OPTIONS' })).status).toBe(200);
    expect((await send({ ...foreign, method: 'GET', path: '/health' })).status).toBe(200);
  });
});

it('does not accept origin null because an extension is allowed', async () => {
  const { send } = cluster({ ETCD_CORS: 'chrome-extension://abc' });
  expect((await send({ origin: 'chrome-extension://abc' })).status).toBe(200);
  expect((await send({ origin: 'null' })).status).toBe(403);
});

describe('other clusters are not affected', () => {
  it('with authentication, a page has the permissions of its user', async () => {
    const { send, reached } = cluster({}, 'on');
    await send({ origin: 'https://app.example' });
    expect(reached()).toEqual([PUT]);
  });

  it('with a public address, all pages are served', async () => {
    const { send, reached } = cluster({ EDGETCD_LOOPBACK_ONLY: '' });
    expect((await send({ origin: 'https://app.example', host: 'etcd.example' })).status).toBe(200);
    expect(reached()).toEqual([PUT]);
  });
});
