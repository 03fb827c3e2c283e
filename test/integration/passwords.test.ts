import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { inspect } from 'node:util';
import {
  afterEach,
  beforeEach,
  describe,
  expect,
  it,
  type MockInstance,
  onTestFinished,
  vi,
} from 'vitest';
import { DeploymentClient } from '../../src/cli/snapshot/deployment_client.ts';
import { restoreDeployment } from '../../src/cli/snapshot/restore_deployment.ts';
import { saveSurvivor } from '../../src/cli/snapshot/save_snapshot.ts';
import { StoredSnapshot } from '../../src/cli/snapshot/stored_snapshot.ts';
import { ClientSession } from '../../src/client/transport/client_session.ts';
import { socketOpenerOf } from '../../src/client/transport/socket.ts';
import { withPassword } from '../../src/node/front/password_frames.ts';
import { methodNumber } from '../../src/shared/api/session/methods.ts';
import { limits } from '../../src/shared/config.ts';
import { must } from '../../src/shared/lib/assert.ts';
import { utf8 } from '../../src/shared/lib/bytes.ts';
import { SocketEnd } from '../../src/testing/platform/web_socket.ts';
import { Database } from '../../src/testing/sql/database.ts';
import {
  ANN,
  ANN_PASSWORD,
  addAnn,
  basic,
  KEY,
  post,
  ROOT,
  ROOT_PASSWORD,
  SECURED,
  statusOf,
} from '../support/testing/passwords.ts';
import { OPERATOR_TOKEN, releaseOf, Site } from '../support/testing/site.ts';
import type { SlowSite } from '../support/testing/slow_site.ts';
import { run } from '../support/testing/stalls.ts';

/** A password in `Authorization` is a credential of the v3 API. */

const PUT = '/v3/kv/put';
const RANGE = '/v3/kv/range';
const LOGIN = '/v3/auth/authenticate';
const MEMBERS = ['m1', 'm2', 'm3'];
const ROOM = '/clusters/room';
const NEWER = basic('ann', 'newer');
const INVALID = 'etcdserver: invalid auth token';
const FAILED = 'etcdserver: authentication failed';
const JWTS = { ETCD_AUTH_TOKEN: 'jwt,sign-method=HS256,priv-key=$K', K: 'k'.repeat(32) };
/** The cluster sleeps after this time, and the platform has evicted its objects. */
const REST_MS = 120_000;

const LOGS = ['debug', 'log', 'info', 'warn'] as const;
let hashes: MockInstance;
let outlets: Readonly<Record<string, MockInstance>>;

beforeEach(() => {
  const derive = crypto.subtle.deriveBits.bind(crypto.subtle);
  hashes = vi
    .spyOn(crypto.subtle, 'deriveBits')
    .mockImplementation((how, ...rest) => derive({ ...Object(how), iterations: 1 }, ...rest));
  outlets = {
    attachments: vi.spyOn(SocketEnd.prototype, 'serializeAttachment'),
    rows: vi.spyOn(Database.prototype, 'exec'),
    ...Object.fromEntries(LOGS.map((name) => [name, vi.spyOn(console, name).mockReturnValue()])),
  };
});

/** Each test also shows that no password is stored or logged. */
afterEach(() => {
  const textOf = (value: unknown) =>
    value instanceof ArrayBuffer || value instanceof Uint8Array
      ? new TextDecoder().decode(value)
      : inspect(value, { depth: null, maxStringLength: null });
  const secret = new RegExp(
    `Basic[ %]|${ROOT_PASSWORD}|${ANN_PASSWORD}|${ROOT.slice(6, -2)}|${ANN.slice(6, -2)}`,
  );
  const leaks = Object.values(outlets).flatMap(({ mock }) =>
    [...new Set(mock.calls.flat())].map(textOf).filter((text) => secret.test(text)),
  );
  vi.restoreAllMocks();
  expect(leaks).toEqual([]);
});

function secured(
  variables: Readonly<Record<string, string>>,
  program: (site: Site, slow: SlowSite) => Promise<void>,
): Promise<void> {
  const logs = { ETCD_LOG_LEVEL: 'debug', EDGETCD_ACCESS_LOG: 'all' };
  const all = { ...SECURED, ...logs, ...variables };
  return run({ variables: all }, async (slow) => {
    await addAnn(slow.site);
    await program(slow.site, slow);
  });
}

const atEach = (site: Site, path: string, token: string, body = KEY) =>
  Promise.all(
    MEMBERS.map((name) => statusOf(site, path, token, body, { 'x-etcd-endpoint': name })),
  );

async function changePassword(site: Site, password = 'newer', at = {}): Promise<void> {
  const change = { name: 'ann', password };
  expect(await statusOf(site, '/v3/auth/user/changepw', ROOT, change, at)).toBe(200);
}

/** @returns the token, or the error */
async function logIn(site: Site, password: string, at: string): Promise<string> {
  const body = { name: 'ann', password };
  const response = await post(site, LOGIN, '', body, { 'x-etcd-endpoint': at });
  const { token, message } = (await response.json()) as { token?: string; message: string };
  return token ?? message;
}

/** @returns the socket, and operations that follow a hello with this token */
async function openSession(site: Site, token: string, cluster = '', hello: string | null = token) {
  const url = `http://etcd${cluster}/v3/session`;
  const fetch: Site['binding']['fetch'] = (to, init) =>
    site.binding.fetch(to, { ...init, headers: { upgrade: 'websocket', authorization: token } });
  const socket = await socketOpenerOf({ fetch })(url, []);
  // As the sessions of the Node front and the bridge do.
  const identity = { token: hello, requireLeader: false };
  const send = socket.send.bind(socket);
  socket.send = (data) => send(data instanceof Uint8Array ? withPassword(data, identity) : data);
  // The client closes a session that is idle for this long.
  const session = new ClientSession('', socket, hello, false, 10 * REST_MS);
  const request = Uint8Array.of(10, KEY.key_utf8.length, ...utf8(KEY.key_utf8));
  const put = (own = hello) =>
    new Promise<string>((resolve) => {
      identity.token = own;
      const context = { token: own, deadlineMs: Infinity, requireLeader: false, signal: null };
      session.call(PUT, request, context, {
        answer: () => resolve('done'),
        fail: ({ message }) => resolve(message),
      });
    });
  const watch = () => {
    const creation = Uint8Array.of(10, request.length, ...request);
    const to = { isStream: true, answered() {}, lost() {} };
    session.begin(methodNumber('/v3/watch'), creation, 0, to);
  };
  return { socket, put, watch };
}

async function openSocket(site: Site, path: string, authorization: string) {
  const headers = { upgrade: 'websocket', authorization };
  const response = await site.binding.fetch(`http://etcd${path}`, { headers });
  const socket = must(response.webSocket, 'the socket opens');
  const received: string[] = [];
  socket.addEventListener('message', ({ data }) => received.push(`${data}`));
  socket.accept();
  return { send: (request: object) => socket.send(JSON.stringify(request)), received };
}

describe.each([
  ['simple tokens', {}],
  ['signed tokens', JWTS],
])('with %s', (_, variables) => {
  it("a password has its user's permissions at every door", () =>
    secured(variables, async (site) => {
      const get = (path: string, authorization: string, more = {}) =>
        site.binding.fetch(`http://etcd${path}`, { headers: { authorization, ...more } });
      const json = { 'content-type': 'application/json' };
      const statuses = async (token: string) => [
        await statusOf(site, PUT, token),
        await statusOf(site, RANGE, token),
        await statusOf(site, '/etcdserverpb.KV/Range', token, { key: btoa('app/a') }, json),
        await statusOf(site, '/v3/lock/lock', token, { name_utf8: 'app/lock' }),
        (await get('/v3/keys/app/a', token)).status,
        await statusOf(site, RANGE, token, { key_utf8: 'other' }),
        (await get('/metrics', token)).status,
      ];
      expect(await statuses(ANN)).toEqual([200, 200, 200, 200, 200, 403, 403]);
      // As in etcd, the errors of a lock lose their code.
      expect(await statuses(NEWER)).toEqual([401, 401, 401, 500, 401, 401, 401]);
      expect((await get('/metrics', ROOT)).status).toBe(200);
    }));

  it.each([
    ['changepw', { password: 'newer' }, 200],
    ['delete', {}, 401],
  ])('user/%s ends the password at each member', (method, fields, newer) =>
    secured(variables, async (site) => {
      expect(await atEach(site, RANGE, ANN)).toEqual([200, 200, 200]);
      expect(await atEach(site, RANGE, NEWER)).toEqual([401, 401, 401]);
      await statusOf(site, `/v3/auth/user/${method}`, ROOT, { name: 'ann', ...fields });
      for (const at of MEMBERS) expect(await logIn(site, ANN_PASSWORD, at)).toMatch(FAILED);
      expect(await atEach(site, PUT, ANN)).toEqual([401, 401, 401]);
      expect(await atEach(site, PUT, NEWER)).toEqual([newer, newer, newer]);
    }),
  );

  it('1,000 logins at once take one hash at each member, and all of their tokens work', () =>
    secured(variables, async (site) => {
      hashes.mockClear();
      const tokens = await Promise.all(
        Array.from({ length: 1_000 }, (_, i) => logIn(site, ANN_PASSWORD, `m${(i % 3) + 1}`)),
      );
      expect(await atEach(site, RANGE, ANN)).toEqual([200, 200, 200]);
      expect(hashes).toHaveBeenCalledTimes(MEMBERS.length);
      const gets = [...new Set(tokens)].map((token) => statusOf(site, RANGE, token));
      expect(new Set(await Promise.all(gets))).toEqual(new Set([200]));
    }));

  it('a get leaves the cluster asleep, and writes no row', () =>
    secured(variables, async (site, slow) => {
      await slow.sleep(20 * 60_000);
      const { rowsWritten, awakeMs } = slow;
      expect(await statusOf(site, RANGE, ANN)).toBe(200);
      expect(await statusOf(site, RANGE, NEWER)).toBe(401);
      await slow.sleep(REST_MS);
      expect(slow.rowsWritten).toBe(rowsWritten);
      expect(slow.awakeMs - awakeMs).toBeLessThan(500);
    }));
});

it("a wrong password gets a wrong token's response, and no challenge for a browser", () =>
  secured({}, async (site) => {
    const responses = async (authorization: string) => {
      const get = (path: string) =>
        site.binding.fetch(`http://etcd${path}`, { headers: { authorization } });
      const all = [await post(site, RANGE, authorization), await get('/v3/keys/app/a')];
      const challenge = ({ headers }: Response) => headers.get('www-authenticate');
      return Promise.all(all.map(async (it) => [it.status, await it.text(), challenge(it)]));
    };
    const expected = await responses('wrong');
    const text = expect.stringContaining(INVALID);
    expect(expected).toEqual([
      [401, text, null],
      [401, text, 'Bearer'],
    ]);
    const tooLong = basic('ann', 'x'.repeat(limits.authPasswordBytesMax + 1));
    for (const wrong of [NEWER, basic('eve', 'x'), basic('ann', ''), tooLong, 'Basic ?']) {
      expect(await responses(wrong)).toEqual(expected);
    }
  }));

it('a URL may not have a password', () =>
  secured({}, async ({ binding }) => {
    const url = `http://etcd/v3/watch?key_utf8=app/a&access_token=${encodeURIComponent(ANN)}`;
    const response = await binding.fetch(url, { headers: { accept: 'text/event-stream' } });
    expect([response.status, await response.text()]).toEqual([
      400,
      expect.stringMatching(/log in/),
    ]);
  }));

it.each([PUT, RANGE])('a follower that lags judges %s by the latest password', (path) =>
  secured({}, async (site, slow) => {
    const [leader = '', follower = ''] = await slow.roles(site.client({ auth: { token: ROOT } }));
    const at = (name: string) => ({ 'x-etcd-endpoint': name });
    const call = (token: string) => statusOf(site, path, token, KEY, at(follower));
    expect(await call(ANN)).toBe(200);
    slow.cutOff(follower);
    await changePassword(site, 'newer', at(leader));
    // The follower has not heard of the change.
    const stale = { ...KEY, serializable: true };
    expect(await statusOf(site, RANGE, ANN, stale, at(follower))).toBe(200);
    const calls = Promise.all([call(ANN), call(NEWER)]);
    await slow.sleep(100);
    slow.cutOff('none');
    expect(await calls).toEqual([401, 200]);
  }),
);

describe.each([
  ['in a header', 401, (password: string) => [RANGE, basic('ann', password), KEY] as const],
  ['in a login', 400, (password: string) => [LOGIN, '', { name: 'ann', password }] as const],
])('100 wrong passwords a second %s', (_, refusal, callOf) => {
  async function flood(slow: SlowSite, passwordOf: (i: number) => string): Promise<number> {
    const call = (password: string) => {
      const [path, token, body] = callOf(password);
      return statusOf(slow.site, path, token, body, { 'x-etcd-endpoint': 'm1' });
    };
    await call(ANN_PASSWORD);
    hashes.mockClear();
    const [wrong, right] = [[], []] as [Promise<number>[], Promise<number>[]];
    for (let i = 0; i < 200; i++) {
      wrong.push(call(passwordOf(i)));
      if (i % 20 === 0) right.push(call(ANN_PASSWORD));
      await slow.sleep(10);
    }
    expect(new Set(await Promise.all(wrong))).toEqual(new Set([refusal]));
    expect(new Set(await Promise.all(right))).toEqual(new Set([200]));
    return hashes.mock.calls.length;
  }

  it('cost one hash if they are the same', () =>
    secured({}, async (_, slow) => expect(await flood(slow, () => 'wrong')).toBe(1)));

  it('cost a known user no hash if they all differ', () =>
    secured({}, async (_, slow) => expect(await flood(slow, String)).toBe(200)));
});

it("a replica and the isolate's cache serve a password until it changes", () =>
  secured({ EDGETCD_REPLICAS: 'oc' }, async (site, slow) => {
    const sourceOf = async (token: string) => {
      const response = await post(site, RANGE, token, KEY, { 'x-edgetcd-max-staleness': '1000' });
      await response.text();
      return response.ok ? response.headers.get('x-edgetcd-source') : response.status;
    };
    await sourceOf(ANN);
    await slow.sleep(REST_MS);
    expect([await sourceOf(ANN), await sourceOf(ANN)]).toEqual(['replica', 'isolate']);
    expect(await sourceOf(NEWER)).toBe(401);
    await changePassword(site);
    await slow.sleep(1_000);
    expect([await sourceOf(ANN), await sourceOf(NEWER)]).toEqual([401, 'replica']);
  }));

it('a password opens the named clusters that its user may use, until it changes', () =>
  secured({}, async (site, slow) => {
    expect(await statusOf(site, ROOM + PUT, ANN)).toBe(200);
    expect(await statusOf(site, `/clusters/other${PUT}`, ANN)).toBe(401);
    await changePassword(site);
    await slow.sleep(limits.clusterAccessMs);
    expect(await statusOf(site, ROOM + PUT, ANN)).toBe(401);
    expect(await statusOf(site, ROOM + PUT, NEWER)).toBe(200);
  }));

describe.each([
  ['the default cluster', '', {}],
  ['a named cluster', ROOM, {}],
  ['a cluster with a replica', '', { EDGETCD_REPLICAS: 'oc' }],
])('after a hibernation in %s', (_, cluster, variables) => {
  it('a watch goes on, and a socket takes its first request', () =>
    secured(variables, async (site, slow) => {
      await statusOf(site, cluster + PUT, ANN);
      await openSocket(site, `${cluster}/v3/watch`, ANN);
      await slow.sleep(REST_MS);
      const watch = await openSocket(site, `${cluster}/v3/watch`, ANN);
      const get = await openSocket(site, cluster + RANGE, ANN);
      const etcd = site.client({ auth: { token: ANN }, ...(cluster && { cluster: 'room' }) });
      const inSession = await etcd.watch().key('app/a').create();
      watch.send({ create_request: KEY });
      await slow.sleep(REST_MS);
      get.send(KEY);
      watch.send({ create_request: KEY });
      await slow.sleep(1_000);
      await statusOf(site, cluster + PUT, ANN);
      await slow.sleep(1_000);
      expect(get.received).toEqual([expect.stringContaining('"count":"1"')]);
      expect(watch.received.filter((line) => line.includes('"events"'))).toHaveLength(2);
      expect((await inSession[Symbol.asyncIterator]().next()).done).toBe(false);
      expect(outlets['attachments']).toHaveBeenCalled();
      // As with a token, an open watch needs only the permissions of its user.
      await changePassword(site);
      await slow.sleep(REST_MS);
      await statusOf(site, cluster + PUT, NEWER);
      await slow.sleep(1_000);
      expect(watch.received.filter((line) => line.includes('"events"'))).toHaveLength(4);
    }));

  it.each([
    ['its header', ANN],
    ['its hello', ROOT],
  ])('a session has the user of %s, until the password changes', (_, header) =>
    secured(variables, async (site, slow) => {
      await statusOf(site, cluster + PUT, ANN);
      const { put } = await openSession(site, header, cluster, ANN);
      await slow.sleep(REST_MS);
      expect(await put()).toBe('done');
      await changePassword(site);
      await slow.sleep(REST_MS);
      expect(await put()).toMatch(INVALID);
    }),
  );

  it('the calls of a session pass after the same password was set again', () =>
    secured(variables, async (site, slow) => {
      await statusOf(site, cluster + PUT, ANN);
      const { put, watch } = await openSession(site, ANN, cluster);
      watch();
      await slow.sleep(REST_MS);
      await changePassword(site, ANN_PASSWORD);
      await slow.sleep(limits.clusterAccessMs);
      expect(await Promise.all([put(), put(), put()])).toEqual(['done', 'done', 'done']);
    }));
});

describe('setting the same password again', () => {
  it.each([
    ['reads', RANGE],
    ['writes', PUT],
    ['reads of a named cluster', ROOM + RANGE],
  ])('fails none of the %s in flight', (_, path) =>
    secured({}, async (site, slow) => {
      const statuses = new Set<number>();
      let isOn = true;
      const callers = MEMBERS.map(async (name) => {
        const at = path.startsWith(ROOM) ? {} : { 'x-etcd-endpoint': name };
        for (; isOn; await slow.sleep(5)) statuses.add(await statusOf(site, path, ANN, KEY, at));
      });
      for (const name of [...MEMBERS, ...MEMBERS]) {
        await changePassword(site, ANN_PASSWORD, { 'x-etcd-endpoint': name });
      }
      isOn = false;
      await Promise.all(callers);
      expect([...statuses]).toEqual([200]);
    }),
  );

  it.each([0, REST_MS])(
    'keeps a waiter, and the streams of keepalives and watches, after %i ms',
    (ms) =>
      secured({}, async (site, slow) => {
        const lock = (lease: number) =>
          post(site, '/v3/lock/lock', ANN, { name_utf8: 'app/l', lease });
        for (const ID of [1, 2]) await statusOf(site, '/v3/lease/grant', ANN, { ID, TTL: 3_600 });
        const renewals = await openSocket(site, '/v3/lease/keepalive', ANN);
        const watches = await openSocket(site, '/v3/watch', ANN);
        const useStreams = async () => {
          renewals.send({ ID: 1 });
          watches.send({ create_request: KEY });
          await slow.sleep(1_000);
        };
        await useStreams();
        await slow.sleep(ms);
        const { key } = (await (await lock(1)).json()) as { key: string };
        const waiter = lock(2);
        await slow.sleep(1_000);
        await changePassword(site, ANN_PASSWORD);
        expect(await statusOf(site, '/v3/lock/unlock', ANN, { key })).toBe(200);
        expect(await (await waiter).json()).toHaveProperty('key');
        await useStreams();
        expect(renewals.received.filter((line) => line.includes('"TTL":"3600"'))).toHaveLength(2);
        expect(watches.received.map((line) => line.includes('canceled'))).toEqual([false, false]);
        await changePassword(site);
        await slow.sleep(1_000);
        await useStreams();
        expect(
          `${renewals.received.at(-1)} ${watches.received.at(-1)}`.split(INVALID),
        ).toHaveLength(3);
      }),
  );

  it("ends the user's tokens, as in etcd", () =>
    secured({}, async (site) => {
      const login = await post(site, LOGIN, '', { name: 'ann', password: ANN_PASSWORD });
      const { token } = (await login.json()) as { token: string };
      await changePassword(site, ANN_PASSWORD);
      expect(await atEach(site, RANGE, token)).toEqual([401, 401, 401]);
    }));
});

describe('a session with a password that becomes right after a hibernation', () => {
  const asRoot = (site: Site, path: string) => statusOf(site, `/v3/auth/${path}`, ROOT, {});

  it('serves the next calls', () =>
    secured({}, async (site, slow) => {
      const { put } = await openSession(site, NEWER);
      expect(await put()).toMatch(INVALID);
      await slow.sleep(REST_MS);
      await changePassword(site);
      expect(await Promise.all([put(), put(), put()])).toEqual(['done', 'done', 'done']);
    }));

  it('serves them when authentication is enabled', () =>
    secured({ ALLOW_NONE_AUTHENTICATION: 'yes' }, async (site, slow) => {
      expect(await asRoot(site, 'disable')).toBe(200);
      const { put } = await openSession(site, ANN);
      expect(await put()).toBe('done');
      await slow.sleep(REST_MS);
      expect(await asRoot(site, 'enable')).toBe(200);
      expect(await Promise.all([put(), put(), put()])).toEqual(['done', 'done', 'done']);
    }));

  it('closes if its client does not send the password again', () =>
    secured({}, async (site, slow) => {
      const { socket, put } = await openSession(site, NEWER, '', null);
      await slow.sleep(REST_MS);
      await changePassword(site);
      expect(socket.readyState).toBe(WebSocket.OPEN);
      expect(await put()).toMatch(INVALID);
      await slow.sleep(1_000);
      expect(socket.readyState).toBe(WebSocket.CLOSED);
    }));
});

it('a session with a password keeps 60 watches of different instances in its attachment', () =>
  secured({}, async (site, slow) => {
    const { watch, put } = await openSession(site, ANN);
    for (let i = 0; i < 60; i++) watch();
    await slow.sleep(REST_MS);
    watch();
    await slow.sleep(REST_MS);
    expect(await put()).toBe('done');
  }));

it('what a socket keeps of its password is no credential for a client', () =>
  secured({}, async (site, slow) => {
    const { put } = await openSession(site, ANN);
    await openSession(site, ROOT);
    await slow.sleep(REST_MS);
    const saved = outlets['attachments']?.mock.calls.map(([it]) => `${it?.context.token}`);
    const receipt = must(
      saved?.find((token) => token.endsWith('root')),
      'a receipt',
    );
    expect(await statusOf(site, PUT, receipt)).toBe(401);
    expect(await statusOf(site, ROOM + PUT, receipt)).toBe(401);
    expect(await put(receipt)).toMatch(INVALID);
  }));

it('a restore brings the password of its backup back, and ends later ones', async () => {
  await using site = new Site(await releaseOf(), 3, SECURED);
  await site.hurry(addAnn(site));
  const statuses = async (token: string) => site.hurry(atEach(site, PUT, token));
  const client = new DeploymentClient(['http://etcd'], OPERATOR_TOKEN, async (url, init) => {
    await site.clock.advance(3_000);
    return site.hurry(site.binding.fetch(url, init as RequestInit));
  });
  expect(await statuses(ANN)).toEqual([200, 200, 200]);
  const folder = mkdtempSync(join(tmpdir(), 'edgetcd-'));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  await saveSurvivor(client, join(folder, 'backup'));
  const backup = StoredSnapshot.open(join(folder, 'backup'));
  onTestFinished(() => backup.close());
  await site.hurry(changePassword(site));
  expect(await site.hurry(statusOf(site, ROOM + PUT, NEWER))).toBe(200);
  const { put } = await site.hurry(openSession(site, NEWER, ROOM));
  expect(await statuses(NEWER)).toEqual([200, 200, 200]);
  await restoreDeployment(client, backup, 0, { line: () => {} });
  expect(await statuses(ANN)).toEqual([200, 200, 200]);
  expect(await statuses(NEWER)).toEqual([401, 401, 401]);
  expect(await site.hurry(logIn(site, 'newer', 'm1'))).toMatch(FAILED);
  // This password has the revision that the session's had. The named cluster was not restored.
  await site.hurry(changePassword(site, 'newest'));
  await site.clock.advance(REST_MS);
  expect(await site.hurry(put())).toMatch(INVALID);
});
