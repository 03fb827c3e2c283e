import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { build } from 'esbuild';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import gateway from '../../src/build/node_entry.ts';
import { Copy } from '../../src/cli/kv/copy.ts';
import { Stores } from '../../src/cli/kv/stores.ts';
import { movesAt, WorkersKv } from '../../src/cli/kv/workers_kv.ts';
import { BothStores } from '../../src/client/adapters/both_stores.ts';
import { EtcdKV } from '../../src/client/adapters/kv.ts';
import { Etcd } from '../../src/client/index.ts';
import { kvMoveLimits } from '../../src/shared/config/workers_kv.ts';
import { must } from '../../src/shared/lib/assert.ts';
import { intBetween, seededPrng } from '../../src/shared/lib/prng.ts';
import type { ClusterClock } from '../../src/testing/clock.ts';
import { type RunOptions, runHere } from '../support/cli/run.ts';
import { builtModule } from '../support/testing/build.ts';
import { OPERATOR_TOKEN, THIS_CHECKOUT } from '../support/testing/site.ts';
import { StaleKV } from '../support/testing/stale_kv.ts';

/** The binding, the route and the command of a move. test/package/move_from_kv.ts has workerd. */

const { createCluster } = await builtModule();
const FROM = { EDGETCD_KV_FROM: 'OLD_KV=kv/' };
const TO = { EDGETCD_KV_TO: 'OLD_KV=kv/' };
const OWNER = 'http://app/edgetcd';

// The entrypoint as Node loads it, with the gateway of the test's cluster.
const inNode = () => ({ path: 'edgetcd', external: true });
const { outputFiles } = await build({
  entryPoints: [join(THIS_CHECKOUT, 'src/kv_service.ts')],
  bundle: true,
  format: 'cjs',
  write: false,
  plugins: [{ name: 'node', setup: (at) => at.onResolve({ filter: /^\.\/index\.ts$/ }, inNode) }],
});
const load = new Function('module', 'require', `${outputFiles[0]?.text};return module.exports`);
const { EtcdKVService } = load({}, () => ({ ...gateway, EtcdService: class {} }));

type Send = (url: string, init?: RequestInit) => Promise<Response>;

async function start(stage: object, more: Record<string, string> = {}, seed = 1) {
  const variables = {
    EDGETCD_OPERATOR_TOKEN: OPERATOR_TOKEN,
    EDGETCD_BINDING_ROLES: 'root,reader',
    ALLOW_NONE_AUTHENTICATION: '',
    ETCD_ROOT_PASSWORD: 'secret',
    ...more,
  };
  const cluster = await createCluster({ members: 1, variables });
  const clock = cluster.clock as ClusterClock;
  clock.lateMsMax = 0;
  const now = vi.spyOn(Date, 'now').mockImplementation(() => clock.nowMs());
  const prng = seededPrng(seed);
  const old = new StaleKV(clock, prng);
  const env = () => ({ ...cluster.env, OLD_KV: old, OTHER: old, ...app.stage });
  const fetch: Send = (url, init) => gateway.operate(new Request(url, init), env());
  const client = (send = fetch) =>
    new Etcd({ endpoints: OWNER, fetch: send, auth: { token: OPERATOR_TOKEN }, timeoutMs: 0 });
  const pause = (ms: number) => new Promise<void>((resolve) => clock.after(ms, resolve));
  const server = createServer(async (request, out) => {
    const { method, headers } = request;
    const init = { method, headers, body: (await text(request)) || null } as RequestInit;
    const reply = await fetch(`http://app${request.url}`, init);
    out.writeHead(reply.status, Object.fromEntries(reply.headers)).end(await reply.text());
  }).listen(0, '127.0.0.1');
  await once(server, 'listening');
  onTestFinished(() => {
    now.mockRestore();
    server.close().closeAllConnections();
    return cluster.close();
  });
  const app = {
    ...{ stage, old, clock, prng, fetch, client, pause },
    store: new EtcdKV(client().namespace('kv/')),
    binding: (props: object = { prefix: 'kv/' }): KVNamespace =>
      Object.assign(new EtcdKVService(), { env: env(), ctx: { props, waitUntil() {} } }),
    command(flags = '', options: RunOptions = {}) {
      const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}/edgetcd`;
      const line = `kv copy --settle=0s --endpoints=${url} --token=${OPERATOR_TOKEN} ${flags}`;
      return runHere(line.trim().split(' '), options);
    },
    /** The command's work in virtual time. */
    async copy(send: Send, mayChange = false) {
      const route = { url: OWNER, token: OPERATOR_TOKEN, fetch: send, pause };
      const kv = new WorkersKv(route, must((await movesAt(route))[0], 'a move'));
      return new Copy(new Stores(client(send), kv), {
        isDry: false,
        pause,
        settle: () => pause(kvMoveLimits.settleMs),
        progress: () => () => {},
        approve: async (differences) => (mayChange ? [...differences.keys()] : []),
      }).run();
    },
  };
  return app;
}

const namesOf = (count: number) => Array.from({ length: count }, (_, i) => `k${i}`);

describe('the binding', () => {
  it.each([
    [FROM, 'old', 'both'],
    [TO, 'new', 'both'],
    [{}, 'new', null],
  ])('with %j reads the %s store', async (stage, read, inOld) => {
    const { old, store, binding } = await start(stage);
    await Promise.all([old.put('a', 'old'), store.put('a', 'new')]);
    expect(await binding().get('a')).toBe(read);
    await binding().put('b', 'both', { expirationTTL: 60, cacheTtl: 60 } as object);
    expect([await old.get('b'), await store.get('b')]).toEqual([inOld, 'both']);
    expect((await store.list()).keys).toEqual([{ name: 'a' }, { name: 'b' }]);
  });

  it('obeys its role in both stores', async () => {
    const { old, client, binding } = await start(FROM);
    const etcd = client();
    await old.put('a', '1');
    await etcd.call('/v3/auth/user/add', { name: 'reader', password: 'secret' });
    const as = (role: string) => binding({ prefix: 'kv/', role });
    await expect(as('other').get('a')).rejects.toThrow('EDGETCD_BINDING_ROLES');
    await expect(as('reader').get('a')).rejects.toThrow('permission denied');
    await expect(as('reader').getWithMetadata('a')).rejects.toThrow('permission denied');
    await expect(as('reader').list()).rejects.toThrow('permission denied');
    await etcd.call('/v3/auth/role/add', { name: 'reader' });
    const perm = { key: Buffer.from('kv/'), rangeEnd: Buffer.from('kv0') };
    await etcd.call('/v3/auth/role/grant', { name: 'reader', perm });
    await etcd.call('/v3/auth/user/grant', { user: 'reader', role: 'reader' });
    await expect(as('reader').delete('a')).rejects.toThrow('permission denied');
    expect(await as('reader').get('a')).toBe('1');
  });

  it('names a wrong setting, and never reads the other store instead', async () => {
    const app = await start({});
    for (const [stage, props, error] of [
      [FROM, {}, 'needs a prefix'],
      [FROM, { prefix: 'kv' }, 'give it that of'],
      [FROM, { prefix: 'kv/', rolle: 'reader' }, 'rolle'],
      [{ ...FROM, ...TO }, undefined, 'keep one'],
      [{ EDGETCD_KV_FROM: 'OLD_KV' }, undefined, 'as in OLD_KV=kv/'],
      [{ EDGETCD_KV_FROM: 'KV=kv/', KV: { getWithMetadata() {}, fetch() {} } }, undefined, 'no KV'],
    ] as const) {
      app.stage = stage;
      await expect(app.binding(props).get('a')).rejects.toThrow(error);
    }
  });

  it('gives both stores the parallel writes of a key in the same order', async () => {
    const { old, store, clock, client, pause } = await start(FROM);
    // The first write has the slowest response.
    const delays = [1, 2_000];
    old.travel = () => pause(delays.shift() ?? 1);
    const both = new BothStores(client().namespace('kv/'), old as unknown as KVNamespace, pause);
    const writes = [both.put('session', '1', {}), pause(500).then(() => both.delete('session'))];
    await clock.hurry(Promise.all(writes), 60_000);
    expect([old.item('session'), await store.get('session')]).toEqual([null, null]);
  });

  it('changes neither store if one of them refuses the write', async () => {
    const { old, client, binding } = await start(FROM);
    await expect(binding().put('a', new Uint8Array(1_570_000))).rejects.toThrow('at most');
    old.failures = Infinity;
    await expect(binding().put('a', '1')).rejects.toThrow('429');
    expect([old.item('a'), await client().getAll().count()]).toEqual([null, 0]);
  });
});

it('the route serves only the operator, and only what a variable names', async () => {
  const app = await start({});
  const move = 'EDGETCD_KV_FROM = "OLD_KV=kv/"';
  const init = (step: unknown, token = OPERATOR_TOKEN) => ({
    method: 'POST',
    body: JSON.stringify(step),
    headers: { authorization: `Bearer ${token}` },
  });
  const statusOf = async (step: unknown, token?: string) =>
    (await app.fetch(`${OWNER}/kv`, init(step, token))).status;
  expect(await statusOf({ move, read: ['a'] })).toBe(400);
  app.stage = FROM;
  expect(await statusOf({ move, read: ['a'] }, 'wrong')).toBe(401);
  const bound = gateway.binding(Reflect.get(app.binding(), 'env'), { role: 'root' });
  expect((await bound.fetch('http://app/kv', init({ move, read: ['a'] }, 'no'))).status).toBe(401);
  expect(await statusOf({ move: move.replace('OLD_KV', 'OTHER'), read: ['a'] })).toBe(400);
  expect(await statusOf({ move, write: [{ name: 'a' }] })).toBe(403);
  for (const step of [{}, { read: 'a' }, { read: [1] }, { read: namesOf(26) }, { list: 1 }]) {
    expect(await statusOf({ move, ...step })).toBe(400);
  }
  expect(app.old.calls).toEqual({ list: 0, read: 0, write: 0 });
  expect(await statusOf({ move, read: ['a'] })).toBe(200);
});

describe('kv copy', () => {
  it.each([
    [FROM, ''],
    [TO, ' --back'],
  ])('fails at a second attempt with %j, and mends only when asked', async (stage, back) => {
    const { old, store, command } = await start(stage);
    const [source, target] = back ? [store, old] : [old, store];
    for (const key of ['password', 'session', 'role', 'token']) await source.put(key, 'old');
    expect((await command(`--dry-run${back}`)).output).toContain('would copy 4 keys');
    expect((await command(back.trim())).output).toMatch(/^copied 4 keys.*\nboth stores agree/);
    for (const key of ['password', 'added']) await source.put(key, 'new');
    await source.put('role', 'old', { metadata: 0 });
    await source.put('token', 'old', { expirationTtl: 600 });
    await source.delete('session');
    const { code, output, errors } = await command(back.trim());
    expect(output).toContain(
      'differs "password"\ndiffers "role"\ndiffers "token"\nextra "session"',
    );
    expect([code, errors]).toEqual([1, expect.stringMatching(/--overwrite/)]);
    const mend = `--overwrite --delete${back}`;
    expect((await command(mend)).errors).toContain('need --yes');
    expect((await command(mend, { isTTY: true, input: 'n\n' })).code).toBe(1);
    expect((await command(`${mend} --dry-run -y`)).output).toContain('delete "session"');
    const state = () => Promise.all(['added', 'password', 'session'].map((key) => target.get(key)));
    expect(await state()).toEqual(['new', 'old', 'old']);
    expect((await command(`--overwrite -y${back}`)).code).toBe(1);
    expect((await command(mend, { isTTY: true, input: 'y\n' })).code).toBe(0);
    expect(await state()).toEqual(['new', 'new', null]);
  });

  it('brings back no key after the switch, and follows no switch while it runs', async () => {
    const app = await start({});
    await app.old.put('session', 'revoked');
    for (const stage of [{}, TO]) {
      app.stage = stage;
      expect((await app.command('--overwrite -y')).code).toBe(1);
    }
    for (const flags of ['', '--back']) {
      expect((await app.command(flags)).errors).toContain('name it in EDGETCD_KV_FROM');
    }
    app.stage = FROM;
    expect((await app.command('--back --delete -y')).code).toBe(1);
    app.old.travel = async () => void Object.assign(app, { stage: {} });
    expect((await app.command()).errors).toContain('finish a copy before');
    expect(await app.store.get('session')).toBeNull();
  });

  it('brings back no deleted key that Workers KV shows for longer than its minute', async () => {
    const { old, store, binding, command } = await start(FROM);
    await binding().delete('session');
    await old.put('session', 'still cached');
    expect((await command()).output).toContain('differs "session"');
    expect(await store.get('session')).toBeNull();
  });

  it('brings back no key that the app deletes between its read and its write', async () => {
    const { old, store, clock, fetch, binding, copy } = await start(FROM);
    await old.put('session', '1');
    const late: Send = async (url, init) => {
      if (String(init?.body).includes('request_put')) await binding().delete('session');
      return fetch(url, init);
    };
    expect(await clock.hurry(copy(late), 600_000)).toEqual(new Map());
    expect(await store.get('session')).toBeNull();
  });

  it('moves large and expiring values within low limits, and names the rest', async () => {
    const app = await start(FROM, { ETCD_MAX_REQUEST_BYTES: '600000', ETCD_MAX_TXN_OPS: '8' });
    const { old, store, command } = app;
    for (const name of namesOf(20)) await old.put(name, new Uint8Array(name === 'k7' ? 2e5 : 1));
    await old.put('photo', new Uint8Array(700_000));
    await old.put('video', new Uint8Array(2 << 20));
    await old.put('soon', '1', { expirationTtl: 60 });
    expect((await command()).output).toMatch(/21 keys.*\ntoo-large "photo"\ntoo-large "video"\n$/);
    const { expiration } = must(old.item('soon'), 'the key');
    expect((await store.list({ prefix: 's' })).keys).toEqual([{ name: 'soon', expiration }]);
    app.stage = TO;
    for (const name of ['soon', 'k7']) await old.delete(name);
    await app.client().put('kv/..', '1');
    const { output } = await command('--back --delete -y');
    expect(output).toMatch(/deleting 2 keys\nexpiring "soon"\ninvalid "\.\."\n$/);
    expect(old.item('k7')?.value.length).toBe(2e5);
  });

  it('passes a key that expires between its read and its write', async () => {
    const { old, store, clock, fetch, pause, copy } = await start(FROM);
    await old.put('a', '1', { expirationTtl: 100 });
    const slow: Send = async (url, init) => {
      if (String(init?.body).includes('request_put')) await pause(60_000);
      return fetch(url, init);
    };
    expect(await clock.hurry(copy(slow), 600_000)).toEqual(new Map());
    expect(await store.get('a')).toBeNull();
  });

  it("leaves room for the app's writes", async () => {
    const { old, binding, command } = await start(FROM, { ETCD_QUOTA_BACKEND_BYTES: '1000000' });
    for (const name of namesOf(600)) await old.put(name, new Uint8Array(2_000));
    expect((await command()).errors).toContain('raise ETCD_QUOTA_BACKEND_BYTES');
    await binding().put('a', '1');
  });

  it('takes one of several namespaces to its named cluster', async () => {
    const app = await start({ EDGETCD_KV_FROM: 'OTHER=kv/, OLD_KV@acme=kv/' });
    await app.old.put('a', '1');
    expect((await app.command()).errors).toContain('name one of OTHER, OLD_KV');
    expect((await app.command('OLD_KV')).errors).toContain('--cluster acme');
    const { code, errors } = await app.command('OLD_KV --cluster acme');
    expect([code, errors]).toEqual([0, expect.stringContaining('also names OTHER')]);
    app.stage = {};
    expect(await app.binding({ prefix: 'kv/', cluster: 'acme' }).get('a')).toBe('1');
    expect(await app.binding().get('a')).toBeNull();
  });

  it('takes a list for 1,000 keys, and copies 150 a second with calls of 60 ms', async () => {
    const { old, clock, fetch, pause, copy } = await start(FROM);
    for (const name of namesOf(2_000)) await old.put(name, name);
    old.travel = () => pause(30);
    const startMs = clock.nowMs() + kvMoveLimits.settleMs;
    const distant: Send = (url, init) => pause(60).then(() => fetch(url, init));
    expect(await clock.hurry(copy(distant), 600_000)).toEqual(new Map());
    const rate = 2_000_000 / (clock.nowMs() - startMs);
    console.info(`${Math.round(rate)} keys a second`);
    expect(old.calls).toMatchObject({ list: 2, read: 2_000 });
    expect(rate).toBeGreaterThan(150);
  });
});

const SEEDS = Array.from({ length: Number(process.env['KV_SEEDS'] ?? 6) }, (_, i) => i + 1);

it.each(SEEDS)('the stores agree after each run that succeeds, with seed %i', async (seed) => {
  const isBack = seed % 2 === 0;
  const app = await start(isBack ? TO : FROM, {}, seed);
  const { old, store, clock, prng, pause } = app;
  const chance = (share: number) => prng.next() < share;
  const names = namesOf(80);
  let versions = 0;
  const write = (kv: Pick<BothStores, 'put' | 'delete'> | StaleKV, name: string) => {
    const metadata = chance(0.5) ? versions : undefined;
    const expirationTtl = chance(0.3) ? 50_000 + 100 * versions : undefined;
    const value = `${++versions % 5}`;
    return chance(0.3) ? kv.delete(name) : kv.put(name, value, { metadata, expirationTtl });
  };
  // An earlier attempt has left keys, and the app has written until just now.
  const [source, target] = isBack ? [store, old] : [old, store];
  const leftovers = seed % 4 < 2 ? 0.2 : 0;
  for (const name of names) if (chance(leftovers)) await write(target, name);
  for (const name of names) await write(source, name);
  await clock.advance(60_000);
  for (const name of names) if (chance(0.2)) await write(source, name);
  const travel = () => pause(intBetween(prng, 1, chance(0.1) ? 600 : 60));
  Object.assign(old, { staleMs: 60_000, pageKeys: 9, travel });

  /** Loses a request or its response, in a way that nobody repeats. */
  const lossy =
    (fails: () => boolean): Send =>
    async (url, init) => {
      await travel();
      const response = fails() ? null : await app.fetch(url, init);
      return response && !fails() ? response : new Response('lost', { status: 410 });
    };
  const etcd = app.client(lossy(() => chance(old.failures / 4))).namespace('kv/');
  const both = new BothStores(etcd, old as unknown as KVNamespace, pause);
  const writes: Promise<void>[] = [];
  const visit = (name: string) => writes.push(write(both, name).catch(() => {}));

  const run = async (requests: number, mayChange: boolean): Promise<boolean> => {
    let [left, bursts] = [requests, 2];
    const send = lossy(() => left-- <= 0);
    // The app writes where it hurts: just when the copy reads or writes, and twice at once.
    const amidWrites: Send = async (url, init) => {
      const body = String(init?.body);
      const isScan = body.includes('min_mod_revision') && old.failures > 0;
      if (isScan || (/request_put|"write"/.test(body) && bursts-- > 0)) {
        if (isScan) old.failures = 0.5;
        for (const name of names) if (chance(0.15)) visit(name);
        await Promise.all(writes);
      }
      // The command promises nothing for a write that fails after it has read the marks.
      if (isScan) old.failures = 0;
      const touched = body.match(/(?<=")k\d+(?=")/g)?.filter(() => chance(0.05)) ?? [];
      for (const name of touched) for (let n = intBetween(prng, 1, 2); n > 0; n--) visit(name);
      if (chance(0.1)) visit(`k${intBetween(prng, 0, 79)}`);
      if (chance(0.05)) visit('k0');
      return send(url, init);
    };
    old.failures = chance(0.7) ? (isBack ? 0.05 : 0.3) : 0;
    const problems = await app.copy(amidWrites, mayChange).catch((error) => {
      expect(error.message).toMatch(/lost|410|Workers KV has failed/);
    });
    await Promise.all(writes);
    return problems?.size === 0;
  };

  for (let attempt = 0, hasSucceeded = false; !hasSucceeded; attempt++) {
    expect(attempt).toBeLessThan(12);
    const requests = attempt < 2 && chance(0.5) ? intBetween(prng, 20, 70) : Infinity;
    hasSucceeded = await clock.hurry(run(requests, attempt > 0 && chance(0.7)), 3_600_000);
  }
  const [values, { keys }] = [await store.get(names), await store.list()];
  const inEtcd = keys.map((key) => ({ ...key, value: values.get(key.name) }));
  const inKv = names.toSorted().flatMap((name) => {
    const item = old.item(name);
    const expiration = item?.expiration && expect.closeTo(item.expiration, -1);
    return item ? [{ ...item, name, value: `${item.value}`, expiration }] : [];
  });
  expect(inEtcd).toEqual(inKv);
});
