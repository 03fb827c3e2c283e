import { join } from 'node:path';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { createGateway } from '../../src/build/node_entry.ts';
import { PORT_HEADER } from '../../src/shared/api/member_port.ts';
import { OWNER_LINE } from '../../src/shared/api/owner_route.ts';
import { FEATURE_LEVEL, levelOf } from '../../src/shared/config/features.ts';
import { Certificates, hasOpenssl } from '../e2e/certificates.ts';
import { runHere, scratchDirectory } from '../support/cli/run.ts';
import { sped } from '../support/testing/backups.ts';
import { OPERATOR_TOKEN, releaseOf, Site, THIS_CHECKOUT } from '../support/testing/site.ts';

/** The ways into a Worker with the settings of a new project, embedding or standalone. */

const release = await releaseOf();

class App extends Site {
  readonly #environment = { XDG_CONFIG_HOME: scratchDirectory() };

  constructor(variables: Record<string, string> = {}, members = 1, code = release) {
    super(code, members, { ALLOW_NONE_AUTHENTICATION: '', EDGETCD_CLUSTERS: '', ...variables });
    onTestFinished(() => this[Symbol.asyncDispose]());
  }

  /** The client of the Worker's own code. */
  own(role = 'root') {
    return this.client({ binding: this.door('binding', { role }) });
  }

  /** Serves the quick start's Worker. */
  open(hasRoute = true): Promise<string> {
    return this.url({
      fetch: async (url, init) =>
        hasRoute && new URL(`${url}`).pathname.startsWith('/edgetcd/')
          ? this.door('operate').fetch(url, init)
          : new Response('visit 1'),
    });
  }

  run(line: string, variables = {}) {
    const environment = { ...this.#environment, ...variables };
    const running = runHere(line.split(' '), { environment });
    // `doctor` compares the clocks.
    return line === 'doctor' ? running : sped(this, running);
  }

  async output(line: string): Promise<string> {
    const { code, output, errors } = await this.run(line);
    expect(code, output + errors).toBe(0);
    return output;
  }

  async logIn(): Promise<void> {
    const secret = { EDGETCD_OPERATOR_TOKEN: OPERATOR_TOKEN };
    expect(await this.run(`login ${await this.open()} --as prod`, secret)).toMatchObject({
      code: 0,
    });
  }
}

const bearer = (token: string) => ({ authorization: `Bearer ${token}` });
const RANGE = { method: 'POST', body: '{"key_utf8":"a"}' };

const paths = ['/version', '/health', '/metrics', '/restore', '/raft', '/clusters', '/v2/keys/a']
  .concat('/v3/keys/a', '/v3/auth/authenticate', '/clusters/a/v3/keys/a', '/v3/session', '/')
  .concat('/backups', '/snapshot', '/kv', '/members', '/openapi.json', '/v3/kv/put', '/v3/watch')
  .map((path) => `http://app/edgetcd${path}`);

/** The statuses with which the paths of the route respond to such requests. */
async function statusesAt(worker: Site['binding'], headers: Record<string, string>) {
  const responses = ['GET', 'POST', 'OPTIONS'].flatMap((method) =>
    paths.map((url) => worker.fetch(url, { method, headers })),
  );
  return [...new Set((await Promise.all(responses)).map(({ status }) => status))];
}

describe("the owner's route", () => {
  it.each([
    ['no secret is set', '', bearer(''), 403],
    ['the secret is short', 'short', bearer('short'), 403],
    ['the request has no token', OPERATOR_TOKEN, {}, 401],
    ['it has another token', OPERATOR_TOKEN, bearer(`${OPERATOR_TOKEN}0`), 401],
    ['the secret is a cookie', OPERATOR_TOKEN, { cookie: `token=${OPERATOR_TOKEN}` }, 401],
    ['another site asks', OPERATOR_TOKEN, { ...bearer(OPERATOR_TOKEN), origin: 'https://a' }, 403],
  ])('reaches no object if %s', async (_, EDGETCD_OPERATOR_TOKEN, headers, status) => {
    const open = { ALLOW_NONE_AUTHENTICATION: 'yes', EDGETCD_CLUSTERS: 'open', ETCD_CORS: '*' };
    const app = new App({ ...open, EDGETCD_OPERATOR_TOKEN });
    for (const url of paths) {
      for (const method of ['GET', 'POST', 'OPTIONS']) {
        const response = await app.door('operate').fetch(url, { method, headers });
        expect([url, response.status]).toEqual([url, status]);
        expect(response.headers.get('access-control-allow-origin')).toBeNull();
      }
    }
    expect(app.reached).toEqual([]);
  });

  it('is no route of a Worker that has not added it', async () => {
    const app = new App({ ETCD_ROOT_PASSWORD: 'secret' });
    await app.hurry(app.own().put('a', '1'));
    const init = { ...RANGE, headers: bearer(OPERATOR_TOKEN) };
    const send = (path: string) =>
      app.hurry(createGateway().fetch(new Request(`http://app${path}`, init), app.env as never));
    expect((await send('/edgetcd/v3/kv/range')).status).toBe(404);
    expect((await send('/v3/kv/range')).ok).toBe(false);
  });

  it.each([{}, { ETCD_ROOT_PASSWORD: 'secret' }])('serves the commands with %j', async (vars) => {
    const app = new App(vars);
    const room = app.client({ binding: app.door('binding', { cluster: 'room', role: 'root' }) });
    await app.hurry(room.put('topic', 'tea'));
    await app.hurry(app.own().put('orders/1', 'paid'));
    const { revision } = await app.hurry(app.own().delete().prefix('orders/'));
    await app.logIn();
    await app.output(`undo ${revision} --yes`);
    expect(await app.output('ls')).toContain('orders/');
    expect(await app.output('get orders/1')).toContain('paid');
    expect(await app.output('cost')).toContain('$');
    expect(await app.output('cluster list')).toContain('room');
    expect(await app.output('get topic --cluster room')).toContain('tea');
    expect(await app.output('member list')).toContain('/edgetcd');
    const report = await app.output('doctor');
    expect(report).toMatch(/the members run edgetcd \d+\.\d+\.\d+/);
    expect(report).toContain(`the feature level is ${FEATURE_LEVEL}\n`);
    expect(report).not.toContain('everybody');
  });

  it('saves and restores a cluster without a quorum', async () => {
    const app = new App({ ETCD_ROOT_PASSWORD: 'secret' }, 3);
    await app.hurry(app.own().put('a', 'kept'));
    await app.clock.advance(10_000);
    for (const name of ['m2', 'm3']) app.object(name).stop();
    await app.logIn();
    const file = join(scratchDirectory(), 'a.db');
    await app.output(`snapshot ${file} --member m1`);
    // An abandoned restore holds the other two, so the cluster has no quorum although they respond.
    const route = app.door('operate');
    const headers = bearer(OPERATOR_TOKEN);
    const listed = await app.hurry(route.fetch('http://app/edgetcd/restore', { headers }));
    const [{ members }] = (await listed.json()) as [{ members: object }];
    for (const name of ['m2', 'm3']) {
      app.object(name).start();
      const init = { method: 'POST', body: JSON.stringify(members) };
      const url = `http://app/edgetcd/restore?step=stop&id=${'0'.repeat(32)}`;
      await app.hurry(
        route.fetch(url, { ...init, headers: { ...headers, 'x-etcd-endpoint': name } }),
      );
    }
    // An instance ends a moment after its response, and still votes until then.
    await app.clock.advance(1_000);
    expect((await app.run('put a lost')).code).not.toBe(0);
    await app.output(`restore --in-place --snapshot ${file}`);
    expect(await app.hurry(app.own().get('a').string())).toBe('kept');
  });

  it('saves no profile with a wrong secret', async () => {
    const app = new App();
    const wrong = { EDGETCD_OPERATOR_TOKEN: 'x'.repeat(32) };
    const { code, errors } = await app.run(`login ${await app.open()} --as prod`, wrong);
    expect([code > 0, errors]).toEqual([true, expect.stringContaining('takes only the secret')]);
    expect((await app.run('login --as prod')).code).not.toBe(0);
  });

  it('keeps the profile if the check of a new secret gets no response', async () => {
    const app = new App();
    const wrong = 'x'.repeat(32);
    await app.url({
      fetch: (url, init) =>
        new Headers(init?.headers).get('authorization') === wrong
          ? Promise.reject(new Error('the connection breaks'))
          : app.door('operate').fetch(url, init),
    });
    await app.logIn();
    const line = `login ${await app.open()} --as prod`;
    const { code, errors } = await app.run(line, { EDGETCD_OPERATOR_TOKEN: wrong });
    expect([code > 0, errors]).toEqual([true, expect.stringContaining('does not respond')]);
    await app.output('put a 1');
  });

  it.each(['\n', '\r', 'ü', '秘'])('saves no secret that ends in %j', async (last) => {
    const secret = { EDGETCD_OPERATOR_TOKEN: OPERATOR_TOKEN + last };
    const app = new App(secret);
    const { code, errors } = await app.run(`login ${await app.open()} --as prod`, secret);
    expect([code > 0, errors]).toEqual([true, expect.stringContaining('printable ASCII')]);
  });

  it.each(['ls', 'get a', 'cost', 'doctor', 'undo 2 --yes', 'snapshot FILE', 'console'])(
    'is shown by `%s` if the app lacks it',
    async (command) => {
      const app = new App();
      const line = command.replace('FILE', join(scratchDirectory(), 'a.db'));
      const { code, errors } = await app.run(`${line} --endpoints ${await app.open(false)}`);
      expect([code > 0, errors]).toEqual([true, expect.stringContaining(OWNER_LINE)]);
    },
  );

  it('is named by a command that has the URL of the app', async () => {
    const app = new App();
    const url = await app.open();
    expect((await app.run(`ls --endpoints ${url}`)).errors).toContain(`login ${url}/edgetcd`);
  });
});

describe('the standalone Worker', () => {
  const CLOSED = { ETCD_ROOT_PASSWORD: 'secret' };
  const auth = { username: 'root', password: 'secret' };
  const SECRET = { EDGETCD_OPERATOR_TOKEN: OPERATOR_TOKEN };
  const tokenOfRoot = async (app: App) => {
    const login = { name: 'root', password: 'secret' };
    return (await app.hurry(app.client().call('/v3/auth/authenticate', login))).token;
  };

  it("serves the owner's commands once it has the secret", async () => {
    const app = new App(CLOSED);
    await app.hurry(app.client({ auth }).put('visits', '1'));
    const url = await app.url();
    await app.logIn();
    expect(await app.output('profiles')).toContain(`${url}/edgetcd`);
    expect(await app.output('ls')).toContain('visits');
    await app.output('cluster create _rehearsal');
  });

  it("refuses every other credential at the owner's route", async () => {
    const app = new App(CLOSED);
    const others = [{}, bearer(`${OPERATOR_TOKEN}0`), { cookie: `token=${OPERATOR_TOKEN}` }];
    const basic = (login: string) => ({ authorization: `Basic ${btoa(login)}` });
    others.push(basic('root:secret'), basic(`root:${OPERATOR_TOKEN}`));
    for (const headers of others) expect(await statusesAt(app.binding, headers)).toEqual([401]);
    const page = { ...bearer(OPERATOR_TOKEN), origin: 'https://other.example' };
    expect(await statusesAt(app.binding, page)).toEqual([403]);
    expect(app.reached).toEqual([]);
    expect(await statusesAt(app.binding, bearer(await tokenOfRoot(app)))).toEqual([401]);
  });

  it.each([
    ['without the secret', { EDGETCD_OPERATOR_TOKEN: '' }, {}, undefined],
    ['if it is open to everyone', { ALLOW_NONE_AUTHENTICATION: 'yes' }, {}, undefined],
    ['at the port of the peers', {}, { [PORT_HEADER]: 'peers' }, undefined],
    ['at the port of the metrics', {}, { [PORT_HEADER]: 'metrics' }, undefined],
    ['for a service binding', { EDGETCD_BINDING_ROLES: 'root' }, {}, { bindingProps: {} }],
    ['as a mount', {}, {}, { role: 'root' }],
  ])('has no such route %s', async (_, variables, header, options) => {
    const worker = new App(variables).door('fetch', options);
    const init = { ...RANGE, headers: { ...bearer(OPERATOR_TOKEN), ...header } };
    expect((await worker.fetch('http://app/edgetcd/v3/kv/range', init)).status).toBe(404);
  });

  it('names the secret to a command that misses the route', async () => {
    const app = new App({ ...CLOSED, EDGETCD_OPERATOR_TOKEN: '' });
    const { errors } = await app.run(`ls --endpoints ${await app.url()}/edgetcd`, SECRET);
    expect(errors).toContain('once you set its secret EDGETCD_OPERATOR_TOKEN');
    expect((await app.run(`login ${await app.url()} --as prod`, SECRET)).code).not.toBe(0);
  });

  it("saves the logins of users with its own URL, beside the owner's", async () => {
    const app = new App(CLOSED);
    const url = await app.url();
    const logins = { user: '--user root:secret', token: `--token ${await tokenOfRoot(app)}` };
    for (const [name, flags] of Object.entries(logins)) {
      expect(await app.run(`login ${url} --as ${name} ${flags}`, SECRET)).toMatchObject({
        code: 0,
      });
    }
    await app.logIn();
    await app.output('login --as user');
    const profiles = (await app.output('profiles')).replace(/ {2}project .*/g, '');
    expect(profiles.trimEnd().split('\n')).toEqual([
      `* user  ${url}  user root`,
      `  token  ${url}`,
      `  prod  ${url}/edgetcd`,
    ]);
  });

  it.runIf(hasOpenssl)('saves the login of a client certificate without the secret', async () => {
    const app = new App(CLOSED);
    // As the TLS port of a self-hosted member, the server knows the user of a request to the API.
    const url = await app.url({
      fetch: (to, init) =>
        (`${to}`.includes('/edgetcd/') ? app.binding : app.roleBinding('root')).fetch(to, init),
    });
    const { cert, key } = new Certificates(scratchDirectory()).issue('ann');
    await app.output(`login ${url} --as ann --cert ${cert} --key ${key}`);
    expect(await app.output('profiles')).not.toContain(`${url}/edgetcd`);
  });

  it('ends the calls that wait for a lock or an election before a restore', async () => {
    const app = new App(CLOSED, 3);
    await app.url();
    const etcd = app.own();
    for (const ID of [1n, 2n]) await app.hurry(etcd.call('/v3/lease/grant', { ID, TTL: 3_600 }));
    const wait = async (path: string, lease: number) => {
      const init = { method: 'POST', body: JSON.stringify({ name: btoa(path), lease }) };
      const response = await app.door('binding', { role: 'root' }).fetch(`http://app${path}`, init);
      const reader = response.body?.pipeThrough(new TextDecoderStream()).getReader();
      // After an early status, blank lines come before the outcome.
      for (;;) {
        const { value = 'nothing' } = (await reader?.read()) ?? {};
        if (value.trim() !== '') return value;
      }
    };
    const methods = ['/v3/lock/lock', '/v3/election/campaign'];
    for (const path of methods) await app.hurry(wait(path, 1));
    await app.logIn();
    const file = join(scratchDirectory(), 'a.db');
    await app.output(`snapshot ${file}`);
    const waiters = methods.map((path) => wait(path, 2));
    await app.clock.advance(1_000);
    await app.output(`restore --in-place --snapshot ${file}`);
    for (const waiter of waiters) expect(await app.hurry(waiter)).toContain('server stopped');
  });
});

it('doctor and the log report a level that waits, and an option that needs it', async () => {
  const level = levelOf('ensureTtl') - 1;
  const app = new App({}, 1, await releaseOf(THIS_CHECKOUT, level));
  await app.hurry(app.own().put('a', '1'));
  app.deploy(release, { ETCD_LOG_LEVEL: 'warn' });
  const warn = vi.spyOn(console, 'warn').mockImplementation(() => {});
  for (const _ of [1, 2]) await app.hurry(app.own().increment('a', 1, { ttl: 9, ensureTtl: true }));
  expect(warn.mock.calls.filter((call) => call.join().includes('ensure_ttl'))).toHaveLength(1);
  const day = (hours: number) =>
    new Date(Date.now() + hours * 3_600_000).toISOString().slice(0, 10);
  const days = `(${day(71.9)}|${day(72.1)})`;
  await app.logIn();
  expect(await app.output('doctor')).toMatch(
    new RegExp(`level is ${level}; level ${FEATURE_LEVEL} begins on ${days} .* ignore ensureTtl`),
  );
  await app.clock.advance(73 * 3_600_000);
  expect(await app.output('doctor')).toContain(`the feature level is ${FEATURE_LEVEL}\n`);
});

describe("the Worker's own client", () => {
  it('reaches and manages tenants as root, and with no lesser role', async () => {
    const app = new App({ EDGETCD_CLUSTERS: 'on', ETCD_ROOT_PASSWORD: 'secret' });
    const root = app.own();
    expect((await app.hurry(root.cluster('shop').increment('visits'))).value).toBe(1);
    expect(await app.hurry(root.clusters.describe('shop'))).toMatchObject({ name: 'shop' });
    await app.hurry(root.auth.user('app').create('unused'));
    await app.hurry(root.auth.user('app').addRole('root'));
    const mount = app.client({ binding: app.door('fetch', { role: 'root' }) });
    for (const etcd of [app.own('app'), mount]) {
      await app.hurry(etcd.put('a', '1'));
      await expect(app.hurry(etcd.cluster('shop').get('visits'))).rejects.toThrow(
        'needs a credential',
      );
    }
  });

  it('learns that its role has no user, and is granted no more than was asked for', async () => {
    const app = new App({ ETCD_ROOT_PASSWORD: 'secret' });
    const [{ auth }, limited] = [app.own(), app.own('app')];
    await app.hurry(auth.role('app').create());
    await expect(app.hurry(limited.put('inbox/1', ''))).rejects.toThrow('no such user');
    await app.hurry(auth.user('app').create('unused'));
    await app.hurry(auth.user('app').addRole('app'));
    const grant = (kind: string) => app.hurry(auth.role('app').grant(kind as never, { all: true }));
    await expect(grant('append')).rejects.toThrow();
    await grant('write');
    await app.hurry(limited.put('inbox/1', ''));
    await expect(app.hurry(limited.get('inbox/1'))).rejects.toThrow('permission denied');
  });
});

describe('a mount with a role', () => {
  const local = { ALLOW_NONE_AUTHENTICATION: 'yes', EDGETCD_LOOPBACK_ONLY: 'yes' };

  it.each([
    [local, 'https://other.example', 403],
    [local, 'http://localhost:5173', 200],
    [{ ETCD_CORS: 'https://shop.example' }, 'https://other.example', 403],
    [{ ETCD_CORS: 'https://shop.example' }, 'https://shop.example', 200],
    [{ ETCD_CORS: 'https://shop.example' }, 'http://localhost', 200],
  ])('with %j gives a write from %s the status %i', async (variables, origin, status) => {
    const app = new App(variables);
    const mount = app.door('fetch', { role: 'root', path: '/etcd' });
    const init = { method: 'POST', body: '{"key_utf8":"a"}', headers: { origin } };
    expect((await app.hurry(mount.fetch('http://localhost/etcd/v3/kv/put', init))).status).toBe(
      status,
    );
    expect(await app.hurry(app.own().getAll().count())).toBe(status === 200 ? 1 : 0);
  });

  it('serves --token behind a guard that wants a bearer, and advertises its own path', async () => {
    const app = new App();
    const mount = app.door('fetch', { role: 'root' });
    const challenge = { status: 400, headers: { 'www-authenticate': 'Bearer error="invalid"' } };
    const url = await app.url({
      fetch: async (to, init) =>
        new Headers(init?.headers).get('authorization') === 'Bearer secret'
          ? mount.fetch(`${to}`.replace('/store/', '/'), init)
          : new Response('Bad Request', challenge),
    });
    const listed = await app.output(`member list --endpoints ${url}/store --token secret`);
    expect(listed).toContain('http://etcd/store,');
  });
});
