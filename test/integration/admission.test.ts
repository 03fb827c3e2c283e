import { decodeJwt, SignJWT } from 'jose';
import { afterEach, describe, expect, it, vi } from 'vitest';
import { Code, Etcd } from '../../src/client/index.ts';
import { ClientSession } from '../../src/client/transport/client_session.ts';
import { socketOpenerOf } from '../../src/client/transport/socket.ts';
import { SUBJECT } from '../../src/shared/api/auth/subject.ts';
import { limits } from '../../src/shared/config.ts';
import { utf8 } from '../../src/shared/lib/bytes.ts';
import type { SocketEnd } from '../../src/testing/platform/web_socket.ts';
import { NamedClusterSite, reliable, type Target } from '../support/testing/named_clusters.ts';

const KEY = 'a secret of more than thirty-two bytes';
const OPERATOR = 'operator';
const ROOM = '/clusters/room';
const ON = { EDGETCD_CLUSTERS: 'on', EDGETCD_OPERATOR_TOKEN: OPERATOR, EDGETCD_CLUSTER_KEY: KEY };
const CLOSED = { ...ON, ALLOW_NONE_AUTHENTICATION: '' };
const JWTS = { ETCD_AUTH_TOKEN: 'jwt,sign-method=HS256,priv-key=$K', K: KEY };
const AS_ROOT = { role: 'root' };
const WATCH = { create_request: { key_utf8: 'k' } };
const WAIT = { timeout: 20_000, interval: 5 };

const cleanUps: (() => void)[] = [];
afterEach(() => {
  for (const cleanUp of cleanUps.splice(0).reverse()) cleanUp();
});

/** A deployment, with the ways in which the tests reach it. */
class Site extends NamedClusterSite {
  readonly gateway = this.openGateway();

  constructor(variables: Readonly<Record<string, string>>) {
    super(variables, reliable);
    cleanUps.push(() => this.close());
  }

  client(options: ConstructorParameters<typeof Etcd>[0], target?: Target): Etcd {
    const fetch = (url: string, init?: RequestInit) =>
      this.gateway.fetch(url.replace(/^\w+:\/\/[^/]+/, ''), init, target);
    const client = new Etcd({ clock: this.clock, binding: { fetch }, ...options });
    cleanUps.push(() => client.close());
    return client;
  }

  send(method: string, path: string, authorization: string, body?: object): Promise<Response> {
    const content = body && { body: JSON.stringify(body) };
    return this.gateway.fetch(path, { method, headers: { authorization }, ...content });
  }

  /** Enables authentication, with a user who may use the room. @returns her token */
  async addAnn(): Promise<string> {
    const { auth } = this.client({}, AS_ROOT);
    await auth.user('root').create('secret');
    await auth.user('root').addRole('root');
    await auth.role('rooms').create();
    await auth.role('rooms').grant('Readwrite', { prefix: 'clusters/' });
    await auth.user('ann').create('secret');
    await auth.user('ann').addRole('rooms');
    await auth.enable();
    return this.logIn('ann');
  }

  async logIn(name: string): Promise<string> {
    const user = { name, password: 'secret' };
    const login = await this.send('POST', '/v3/auth/authenticate', '', user);
    return ((await login.json()) as { readonly token: string }).token;
  }

  sign(seconds: number, claims: object = {}): Promise<string> {
    const nowSeconds = Math.floor(this.clock.nowMs() / 1_000);
    return new SignJWT({ cluster: 'room', role: 'root', ...claims })
      .setProtectedHeader({ alg: 'HS256' })
      .setIssuedAt(nowSeconds)
      .setExpirationTime(nowSeconds + seconds)
      .sign(utf8(KEY));
  }

  /** One session with the room. @returns a put that follows a hello with any token */
  async session(first: string): Promise<(token: string, key: string) => Promise<string>> {
    const open = socketOpenerOf({ fetch: (...call) => this.gateway.fetch(...call) });
    const socket = await open(`${ROOM}/v3/session`, ['Bearer', first]);
    const session = new ClientSession('', socket, first, false);
    cleanUps.push(() => session.close());
    return (token, key) =>
      new Promise((resolve) => {
        const context = { token, deadlineMs: Infinity, requireLeader: false, signal: null };
        session.call('/v3/kv/put', Uint8Array.of(10, key.length, ...utf8(key)), context, {
          answer: () => resolve('done'),
          fail: ({ message }) => resolve(message),
        });
      });
  }

  /** Writes the key `k` of the room by both APIs. */
  async write(): Promise<void> {
    const put = { key_utf8: 'k', value_utf8: 'news' };
    expect((await this.send('POST', `${ROOM}/v3/kv/put`, OPERATOR, put)).ok).toBe(true);
    expect((await this.send('PUT', `${ROOM}/v2/keys/k?value=news`, OPERATOR)).ok).toBe(true);
  }

  /** Watches that key through every door that lasts. */
  async listen(authorization: string): Promise<Listeners> {
    const get = (path: string, headers = {}) =>
      this.gateway.fetch(ROOM + path, { headers: { authorization, ...headers } });
    return {
      http: listenTo(await this.send('POST', `${ROOM}/v3/watch`, authorization, WATCH)),
      events: listenTo(await get('/v3/watch?key_utf8=k', { accept: 'text/event-stream' })),
      v2: listenTo(await get('/v2/keys/k?wait=true&stream=true')),
      ...(await this.listenAtSockets(authorization)),
    };
  }

  async listenAtSockets(token: string): Promise<Listeners> {
    const headers = { authorization: token, upgrade: 'websocket' };
    const session = this.client({ cluster: 'room', auth: { token }, transport: 'session' });
    return {
      socket: await listenAt(await this.gateway.fetch(`${ROOM}/v3/watch`, { headers }), WATCH),
      session: collect(await session.watch().key('k').create(), ({ kv }) => kv.string()),
    };
  }
}

interface Listener {
  text: string;
  isOver: boolean;
}

type Listeners = Readonly<Record<string, Listener>>;

function collect<T>(items: AsyncIterable<T>, textOf: (item: T) => string): Listener {
  const listener = { text: '', isOver: false };
  const read = async () => {
    for await (const item of items) listener.text += textOf(item);
  };
  const ended = () => Object.assign(listener, { isOver: true });
  read().then(ended, ended);
  return listener;
}

function listenTo({ status, body }: Response): Listener {
  expect(status).toBe(200);
  return collect(body as AsyncIterable<Uint8Array>, (bytes) => Buffer.from(bytes).toString());
}

async function listenAt({ webSocket }: Response, request: object): Promise<Listener> {
  const socket = webSocket as unknown as SocketEnd;
  const listener = { text: '', isOver: false };
  socket.addEventListener('message', (event) => {
    listener.text += (event as MessageEvent).data;
  });
  socket.addEventListener('close', () => Object.assign(listener, { isOver: true }));
  socket.accept();
  socket.send(JSON.stringify(request));
  await vi.waitFor(() => expect(listener.text).toContain('created'), WAIT);
  return listener;
}

const doors = (listeners: Listeners, holds: (listener: Listener) => boolean) =>
  Object.keys(listeners).filter((door) => holds(listeners[door] as Listener));
const hasNews = ({ text }: Listener) => text.includes('news') || text.includes(btoa('news'));
const isOpen = ({ isOver }: Listener) => !isOver;

async function expectCutOff(site: Site, listeners: Listeners): Promise<void> {
  await site.clock.advance(limits.clusterAccessMs + 2 * limits.streamSweepMs);
  await vi.waitFor(() => expect(doors(listeners, isOpen)).toEqual([]), WAIT);
  expect(doors(listeners, hasNews)).toEqual([]);
}

describe('the open connections to a named cluster', () => {
  it.each([
    ['deleted', ({ auth }: Etcd) => auth.user('ann').delete()],
    ['without her role', ({ auth }: Etcd) => auth.user('ann').removeRole('rooms')],
    ['unknown, because authentication is off', ({ auth }: Etcd) => auth.disable()],
  ])('end when their user is %s', async (_, revoke) => {
    const site = new Site(CLOSED);
    const token = await site.addAnn();
    const listeners = await site.listen(token);
    const session = site.client({ cluster: 'room', auth: { token }, transport: 'session' });
    await session.put('other', 'by ann');
    await revoke(site.client({}, AS_ROOT));
    await expectCutOff(site, listeners);
    await expect(session.put('other', 'again')).rejects.toThrow(/invalid auth token/);
  });

  it.each([
    [undefined, 'simple'],
    ['fetch', 'simple'],
    ['session', 'simple'],
    [undefined, 'signed'],
  ] as const)(
    'do not return by logins of a user without the permission, with the transport %s and %s tokens',
    async (transport, tokens) => {
      const site = new Site({ ...CLOSED, ...(tokens === 'signed' && JWTS) });
      await site.addAnn();
      const auth = { username: 'ann', password: 'secret' };
      const room = site.client({ cluster: 'room', auth, ...(transport && { transport }) });
      const watch = () => room.watch().key('k').create();
      const listeners = { watch: collect(await watch(), ({ kv }) => kv.string()) };
      const ann = site.client({}, AS_ROOT).auth.user('ann');
      await ann.removeRole('rooms');
      await site.clock.advance(2 * limits.clusterAccessMs);
      await site.write();
      await expectCutOff(site, listeners);
      await expect(watch()).rejects.toMatchObject({
        code: Code.unauthenticated,
        message: expect.stringContaining('whose user may write the key clusters/'),
      });
      await ann.addRole('rooms');
      const later = collect(await watch(), ({ kv }) => kv.string());
      await site.write();
      await vi.waitFor(() => expect(later.text).toBe('news'), WAIT);
    },
  );

  it('begin although changes of roles make many new JWTs stale', async () => {
    const site = new Site({ ...CLOSED, ...JWTS });
    await site.addAnn();
    const { auth } = site.client({}, AS_ROOT);
    let changes = 0;
    const fetch = async (url: string, init?: RequestInit) => {
      const { pathname } = new URL(url);
      const response = await site.gateway.fetch(pathname, init);
      const isLogin = pathname === '/v3/auth/authenticate';
      if (isLogin && changes < 6) await auth.role(`role-${changes++}`).create();
      return response;
    };
    const user = { username: 'ann', password: 'secret' };
    const room = site.client({ cluster: 'room', auth: user, binding: { fetch } });
    const listener = collect(await room.watch().key('k').create(), ({ kv }) => kv.string());
    expect(changes).toBe(6);
    await site.write();
    await vi.waitFor(() => expect(listener.text).toBe('news'), WAIT);
  });

  it('have no timer if they are WebSockets, and end in place of their next message', async () => {
    const site = new Site(CLOSED);
    const listeners = await site.listenAtSockets(await site.addAnn());
    await site.clock.advance(2 * limits.clusterAccessMs);
    await site.write();
    await vi.waitFor(() => expect(doors(listeners, hasNews)).toEqual(['socket', 'session']), WAIT);
    for (const listener of Object.values(listeners)) listener.text = '';
    await site.client({}, AS_ROOT).auth.user('ann').delete();
    await site.clock.advance(2 * limits.clusterAccessMs);
    expect(doors(listeners, isOpen)).toEqual(['socket', 'session']);
    await site.write();
    await vi.waitFor(() => expect(doors(listeners, isOpen)).toEqual([]), WAIT);
    expect(doors(listeners, hasNews)).toEqual([]);
  });

  it('end with a token for that cluster', async () => {
    const site = new Site(CLOSED);
    await expectCutOff(site, await site.listen(await site.sign(limits.clusterAccessMs / 1_000)));
  });

  it('go on while their user has the permission, and watches outlast her token', async () => {
    const site = new Site({ ...CLOSED, ETCD_AUTH_TOKEN_TTL: '40' });
    const token = await site.addAnn();
    const listeners = await site.listen(token);
    const session = site.client({ cluster: 'room', auth: { token }, transport: 'session' });
    await session.put('other', 'first');
    await site.clock.advance(limits.clusterAccessMs);
    await session.put('other', 'second');
    await site.clock.advance(3 * limits.clusterAccessMs);
    await site.write();
    await vi.waitFor(() => expect(doors(listeners, hasNews)).toEqual(Object.keys(listeners)), WAIT);
    await expect(session.put('other', 'third')).rejects.toThrow(/invalid auth token/);
  });
});

describe('the identity in a named cluster', () => {
  const guest = [{ permType: 'READWRITE', key_utf8: `files/${SUBJECT}` }];
  const GUESTS = { ...CLOSED, EDGETCD_CLUSTER_TEMPLATE: JSON.stringify({ roles: { guest } }) };
  const [DENIED, INVALID] = ['etcdserver: permission denied', 'etcdserver: invalid auth token'];

  it('is that of the last hello, with a credential of any kind', async () => {
    const site = new Site(GUESTS);
    const user = await site.addAnn();
    const bob = await site.sign(3_600, { role: 'guest', sub: 'bob' });
    const put = await site.session(await site.sign(1, { role: 'guest', sub: 'ann' }));
    await site.clock.advance(2_000);
    const foreign = await site.sign(60, { cluster: 'hall' });
    const tokens = [bob, OPERATOR, user, 'wrong', foreign, bob];
    const results = await Promise.all(tokens.map((token) => put(token, 'files/ann')));
    expect(results).toEqual([DENIED, 'done', 'done', INVALID, INVALID, DENIED]);
    expect(await put(bob, 'files/bob')).toBe('done');
  });

  it('does not pass from the operator to a later hello', async () => {
    const put = await new Site(CLOSED).session(OPERATOR);
    expect([await put('wrong', 'k'), await put(OPERATOR, 'k')]).toEqual([INVALID, 'done']);
  });

  it('has idempotency keys of its own, although all act as root', async () => {
    const site = new Site(CLOSED);
    const ann = await site.addAnn();
    const ofApp = await site.sign(60, { sub: 'ann' });
    const values = [];
    for (const token of [ann, await site.logIn('root'), OPERATOR, ofApp, await site.logIn('ann')]) {
      const room = site.client({ cluster: 'room', auth: { token } });
      values.push((await room.increment('orders', 1, { idempotencyKey: 'order-1' })).value);
    }
    expect(values).toEqual([1, 2, 3, 4, 1]);
  });

  it('keeps the subject by which a user of the deployment has the permission', async () => {
    const site = new Site({
      ...CLOSED,
      ETCD_AUTH_TOKEN: 'jwt,sign-method=HS256,priv-key=$K',
      K: KEY,
    });
    await site.addAnn();
    const { auth } = site.client({}, AS_ROOT);
    await auth.role('rooms').revoke({ prefix: 'clusters/' });
    await auth.role('rooms').grant('Readwrite', { key: `clusters/${SUBJECT}` });
    const token = await site.sign(3_600, {
      ...decodeJwt(await site.logIn('ann')),
      cluster: undefined,
      sub: 'room',
    });
    const listeners = await site.listenAtSockets(token);
    await site.clock.advance(2 * limits.clusterAccessMs);
    await site.write();
    await vi.waitFor(() => expect(doors(listeners, hasNews)).toEqual(['socket', 'session']), WAIT);
  });

  it.each(['a/b+c==', 'encoded~(a)%'])('reaches a session from the token %s', async (token) => {
    const site = new Site({ ...CLOSED, EDGETCD_OPERATOR_TOKEN: token });
    const room = site.client({ cluster: 'room', auth: { token }, transport: 'session' });
    expect(await room.put('k', 'v')).toMatchObject({ revision: 2 });
  });
});

it('a role without users is refused with the way out for its kind of cluster', async () => {
  const site = new Site(CLOSED);
  const get = (target: Target) => site.client({}, { ...target, role: 'viewer' }).get('k');
  await expect(get({})).rejects.toThrow(/enable authentication/);
  await expect(get({ cluster: 'room' })).rejects.toThrow(/EDGETCD_CLUSTER_TEMPLATE/);
});

it('a token for a deleted cluster opens no route of the next one of its name', async () => {
  const site = new Site(CLOSED);
  const token = await site.sign(3_600);
  await site.write();
  await site.clock.advance(1_000);
  await site.send('DELETE', ROOM, OPERATOR);
  await site.clock.advance(1_000);
  await site.send('PUT', ROOM, OPERATOR);
  await site.write();
  const routes = [
    ...['/metrics', '/health', '/version', '/members'],
    ...['/v2/keys/k', '/v2/keys/k?wait=true&waitIndex=1', '/v2/members', '/v2/stats/store'],
  ];
  for (const path of routes) {
    // A member that sleeps serves some of them without a start.
    for (const object of site.objectsOf('room')) object.end();
    const response = await site.send('GET', ROOM + path, token);
    const text = await response.text();
    expect([path, response.status, /news|dollars/.test(text)]).toEqual([path, 401, false]);
    expect((await site.send('GET', ROOM + path, await site.sign(60))).status).toBe(200);
  }
});

describe('a visitor that makes itself root of an open deployment', () => {
  it.each([
    ['opens no named cluster', {}, 401],
    ['does on the machine that alone can reach it', { EDGETCD_LOOPBACK_ONLY: 'yes' }, 200],
  ])('%s', async (_, variables, status) => {
    const site = new Site({ ...ON, ...variables, ETCD_HOST_WHITELIST: 'edge.example' });
    const token = await site.addAnn();
    const read = await site.send('POST', `${ROOM}/v3/kv/range`, token, { key_utf8: 'k' });
    expect([read.status, (await site.send('GET', '/clusters', token)).status]).toEqual([
      status,
      status,
    ]);
  });
});

describe('the Worker that contains a closed deployment', () => {
  it.each(['fetch', 'session'] as const)('uses its own cluster by %s', async (transport) => {
    const site = new Site(CLOSED);
    const root = site.client({ transport }, AS_ROOT);
    await root.put('clusters/k', 'v');
    const visitor = await site.send('POST', '/v3/kv/range', '', { key_utf8: 'k' });
    expect(await visitor.text()).toContain('this deployment is closed');
    await site.addAnn();
    const ann = site.client({ transport }, { role: 'ann' });
    expect(await ann.get('clusters/k')).toBe('v');
    await expect(ann.put('k', 'v')).rejects.toThrow(/permission denied/);
    await root.put('k', 'v');
  });

  it('does not get its own cluster for a name that is missing', async () => {
    const target = { cluster: undefined, role: 'root' } as unknown as Target;
    const init = { method: 'POST', body: '{"key":"AA=="}' };
    expect((await new Site(CLOSED).gateway.fetch('/v3/kv/range', init, target)).status).toBe(400);
  });
});

it('tells a binding with the role root why v2 is closed, and how to open it', async () => {
  const site = new Site(CLOSED);
  for (const path of ['/v2/keys/k', '/v2/keys/k?wait=true', '/v2/members', '/v2/auth/users']) {
    const response = await site.gateway.fetch(path, {}, { role: 'root' });
    expect([response.status, await response.text()]).toEqual([
      401,
      expect.stringMatching(/v2 API is closed.*v2\/auth/),
    ]);
  }
});

it.each([ON, CLOSED])('a token that has expired is not called denied (%#)', async (variables) => {
  const site = new Site(variables);
  const response = await site.send('POST', `${ROOM}/v3/kv/range`, await site.sign(-60), {});
  expect(await response.text()).toContain('"edgetcd: the token has expired');
});
