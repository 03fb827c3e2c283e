import { describe, expect, it } from 'vitest';
import gateway from '../../src/build/node_entry.ts';
import { BothStores } from '../../src/client/adapters/both_stores.ts';
import { kvMoveLimits } from '../../src/shared/config/workers_kv.ts';
import { must } from '../../src/shared/lib/assert.ts';
import { intBetween } from '../../src/shared/lib/prng.ts';
import { restore, save } from '../support/testing/backups.ts';
import { FROM, GUARDED, OWNER, pageOf, type Send, start, TO } from '../support/testing/kv_move.ts';
import { OPERATOR_TOKEN } from '../support/testing/site.ts';
import type { StaleKV } from '../support/testing/stale_kv.ts';

/**
 * The binding, the route and the command of a move. One model runs `kv copy` in both directions
 * against a Workers KV with reads up to a minute old, with failed writes and interrupted runs. A
 * second model draws an owner's slips: an early switch, two namespaces, a restore, and bursts of
 * writes to one key. test/package/move_from_kv.ts follows the guide in workerd, and
 * test/upgrade/kv_move.test.ts upgrades the Worker in each phase of a move.
 */

const namesOf = (count: number) => Array.from({ length: count }, (_, i) => `k${i}`);

describe('the binding', () => {
  it.each([
    [FROM, 'old', 'both'],
    [TO, 'new', 'both'],
    [{}, 'new', null],
  ])('with %j reads the %s store', async (stage, read, inOld) => {
    const { old, store, binding } = start(stage);
    await Promise.all([old.put('a', 'old'), store.put('a', 'new')]);
    expect(await binding().get('a')).toBe(read);
    await binding().put('b', 'both', { expirationTTL: 60, cacheTtl: 60 } as object);
    expect([await old.get('b'), await store.get('b')]).toEqual([inOld, 'both']);
    expect((await store.list()).keys).toEqual([{ name: 'a' }, { name: 'b' }]);
  });

  it('obeys its role in both stores', async () => {
    const app = start(FROM);
    const { old, client, binding } = app;
    const etcd = client();
    await old.put('a', '1');
    await etcd.call('/v3/auth/user/add', { name: 'reader', password: 'secret' });
    const as = (role: string) => binding({ ...GUARDED, role });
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
    await app.command();
    await app.store.put('a', '2');
    app.stage = TO;
    expect(await as('reader').get('a')).toBe('2');
  });

  it('names a wrong setting, and never reads the other store instead', async () => {
    const app = start({});
    for (const [stage, props, error] of [
      [FROM, {}, 'needs a prefix'],
      [FROM, { prefix: 'kv' }, 'give it that of'],
      [FROM, { prefix: 'kv/', rolle: 'reader' }, 'rolle'],
      [FROM, { ...GUARDED, prefix: 'links/' }, 'set EDGETCD_KV_FROM = "OLD_KV=links/"'],
      [TO, { ...GUARDED, cluster: 'acme' }, 'set EDGETCD_KV_FROM = "OLD_KV@acme=kv/"'],
      [TO, { ...GUARDED, from: 'OTHER' }, 'set EDGETCD_KV_FROM = "OTHER=kv/"'],
      [{}, GUARDED, 'remove the prop from'],
      [FROM, { ...GUARDED, from: true }, 'must name a KV binding'],
      [{ ...FROM, ...TO }, undefined, 'keep one'],
      [{ EDGETCD_KV_FROM: 'OLD_KV' }, undefined, 'as in OLD_KV=kv/'],
      [{ EDGETCD_KV_FROM: 'KV=kv/', KV: { getWithMetadata() {}, fetch() {} } }, undefined, 'no KV'],
    ] as const) {
      app.stage = stage;
      await expect(app.binding(props).get('a')).rejects.toThrow(error);
      await expect(app.binding(props).put('a', '1')).rejects.toThrow(error);
    }
  });

  it('gives both stores the parallel writes of a key in the same order', async () => {
    const { old, store, clock, client, pause } = start(FROM);
    // The first write has the slowest response.
    const delays = [1, 2_000];
    old.travel = () => pause(delays.shift() ?? 1);
    const both = new BothStores(client().namespace('kv/'), old as unknown as KVNamespace, pause);
    const writes = [both.put('session', '1', {}), pause(500).then(() => both.delete('session'))];
    await clock.hurry(Promise.all(writes), 60_000);
    expect([old.item('session'), await store.get('session')]).toEqual([null, null]);
  });

  it('changes neither store if one of them refuses the write', async () => {
    const { old, client, binding } = start(FROM);
    await expect(binding().put('a', new Uint8Array(1_570_000))).rejects.toThrow('at most');
    old.failures = Infinity;
    await expect(binding().put('a', '1')).rejects.toThrow('429');
    expect([old.item('a'), await client().getAll().count()]).toEqual([null, 0]);
  });
});

describe('the switch of a binding with the prop from', () => {
  /** The store that serves each kind of read with the variable of the switch. */
  async function storeOf(app: ReturnType<typeof start>): Promise<string | undefined> {
    app.stage = TO;
    const [kv, { calls }] = [app.binding(GUARDED), app.old];
    app.stage = FROM;
    const before = calls.read + calls.list;
    await app.site.hurry(Promise.all([kv.get('a'), kv.getWithMetadata('a'), kv.list()]));
    return { 0: 'edgetcd', 3: 'Workers KV' }[calls.read + calls.list - before];
  }

  it('needs the last copy of that namespace to have succeeded', async () => {
    const app = start({ EDGETCD_KV_FROM: 'OTHER=kv/' });
    await app.old.put('a', '1');
    expect([(await app.command()).code, await storeOf(app)]).toEqual([0, 'Workers KV']);
    expect(app.warn).toHaveBeenCalledWith(expect.stringContaining('no successful copy of OLD_KV'));
    expect([(await app.command('--dry-run')).code, await storeOf(app)]).toEqual([0, 'Workers KV']);
    expect([(await app.command()).code, await storeOf(app)]).toEqual([0, 'edgetcd']);
    expect((await app.store.list()).keys).toEqual([{ name: 'a' }]);
    await app.old.put('a', '2');
    expect([(await app.command()).code, await storeOf(app)]).toEqual([1, 'Workers KV']);
  });

  it('ends with a restore to before the copy, even while the copy runs', async () => {
    const app = start(FROM, {}, { members: 3 });
    await app.old.put('a', '1');
    await app.site.hurry(app.binding().put('b', '1'));
    const backup = await save(app.site);
    expect([(await app.command()).code, await storeOf(app)]).toEqual([0, 'edgetcd']);
    await restore(app.site, backup);
    expect(await storeOf(app)).toBe('Workers KV');
    app.old.travel = () => {
      app.old.travel = async () => {};
      return restore(app.site, backup);
    };
    expect((await app.command()).errors).toContain('the cluster was restored');
    expect(await storeOf(app)).toBe('Workers KV');
  });

  it('leaves a read with a cacheTtl in the cache', async () => {
    const app = start(FROM);
    await app.old.put('cached', '1');
    await app.command();
    app.stage = TO;
    const read = () => app.binding(GUARDED).get('cached', { cacheTtl: 60 });
    await read();
    await app.client().put('kv/cached', '2');
    expect([await read(), await app.binding(GUARDED).get('cached')]).toEqual(['1', '2']);
  });

  it('is proven by a dry run back, which advises no deletion without a copy', async () => {
    const app = start(TO);
    await app.old.put('a', '1');
    const early = await app.command('--back --dry-run');
    expect([early.code, early.errors]).toEqual([1, expect.stringContaining('no successful copy')]);
    expect(early.errors).not.toContain('--delete');
    app.stage = FROM;
    await app.command();
    app.stage = TO;
    const { code, errors } = await app.command('--back --dry-run');
    expect([code, errors]).toEqual([0, expect.not.stringContaining('no successful copy')]);
    await app.store.delete('a');
    expect((await app.command('--back --dry-run')).errors).toContain('--delete deletes it');
  });
});

describe('a waiting write', () => {
  /** Each write has its start, its value or null, and the time for which Workers KV responds. */
  async function outcomeOf(
    writes: readonly (readonly [number, string | null, number])[],
    seed = 1,
  ) {
    const { old, store, site, client, pause } = start(FROM, {}, { seed });
    await store.get('session');
    // From here on the time is virtual.
    const begun = pause(1_000);
    const all = writes.map(async ([atMs, value, takesMs]) => {
      const write = async () => {
        if (value === 'fails') throw new Error('KV PUT failed: 500 Internal Server Error');
        await (value === null ? old.delete('session') : old.put('session', value));
        await pause(takesMs);
      };
      const kv = { put: write, delete: write } as unknown as KVNamespace;
      const both = new BothStores(client().namespace('kv/'), kv, pause);
      await begun.then(() => pause(atMs));
      await (value === null ? both.delete('session') : both.put('session', value, {}));
    });
    const results = await site.hurry(Promise.allSettled(all));
    const errors = results.flatMap((it) => (it.status === 'rejected' ? it.reason.message : []));
    return { values: [await old.get('session'), await store.get('session')], errors };
  }
  const renewals = namesOf(12).map(() => [0, 'valid', 300] as const);
  const ENDED = { values: [null, null], errors: [] };

  it.each([100, 200, 500, 2_000])('keeps a logout that comes %i ms after it', async (atMs) => {
    expect(await outcomeOf([...renewals, [atMs, null, 300]], atMs)).toEqual(ENDED);
  });

  it('keeps a logout that a failed write has followed', async () => {
    const writes = [
      [0, '1', 4_000],
      [100, '2', 0],
      [4_001, null, 0],
      [4_002, 'fails', 0],
    ] as const;
    expect(await outcomeOf(writes)).toEqual({ ...ENDED, errors: [expect.stringContaining('500')] });
  });

  it('takes a slow earlier write for lost, which then changes nothing', async () => {
    expect(
      await outcomeOf([
        [0, 'valid', 40_000],
        [100, null, 0],
      ]),
    ).toEqual(ENDED);
  });

  it('fails rather than take a slow later write for lost', async () => {
    const outcome = await outcomeOf([
      [0, '1', 4_000],
      [100, '2', 0],
      [4_001, null, 40_000],
    ]);
    expect(outcome).toEqual({ ...ENDED, errors: [expect.stringContaining('neither store')] });
  });

  it('is written if the later write fails', async () => {
    const { values } = await outcomeOf([
      [0, '1', 4_000],
      [100, '2', 0],
      [4_001, 'fails', 0],
    ]);
    expect(values).toEqual(['2', '2']);
  });

  it('is written although an imported queue names a later revision', async () => {
    const { old, store, site, client, binding, pause } = start(FROM);
    await client().put(Buffer.from('kv/\xff\xff\xffa', 'latin1'), '0000000099999999');
    old.travel = () => pause(500);
    const second = pause(500).then(() => binding().put('a', '2'));
    await site.hurry(Promise.all([binding().put('a', '1'), second]));
    expect(await store.get('a')).toBe('2');
  });
});

describe('a list', () => {
  it.each([GUARDED, undefined])('continues in the store that began it, with %j', async (props) => {
    const app = start(FROM);
    await app.command();
    for (const name of ['a', 'old']) await app.old.put(name, '');
    for (const name of ['a', 'new']) await app.store.put(name, '');
    const page = (stage: object, cursor?: string | null) => {
      app.stage = stage;
      return pageOf(app.binding(props), cursor);
    };
    const [inKv, inEtcd] = [await page(FROM), await page(TO)];
    for (const stage of [FROM, TO]) {
      expect((await page(stage, inKv.cursor)).name).toBe('old');
      expect((await page(stage, inEtcd.cursor)).name).toBe('new');
    }
  });

  it('throws if its store is gone', async () => {
    const app = start(TO);
    for (const name of ['a', 'b']) await app.binding().put(name, '');
    const [inKv, inEtcd] = [await pageOf(app.binding(GUARDED)), await pageOf(app.binding())];
    await expect(pageOf(app.binding(GUARDED), inEtcd.cursor)).rejects.toThrow('cannot continue');
    app.stage = {};
    for (const cursor of [inKv.cursor, '6Ck1la0VxJ0djhidm1MdX2Fy', 'AAAAYQ==', 'q7-Z_']) {
      await expect(pageOf(app.binding(), cursor)).rejects.toThrow('list again without it');
    }
    await expect(app.binding().list({ prefix: 'a', cursor: btoa('{}') })).rejects.toThrow('cursor');
  });
});

it('the route serves only the operator, and only what a variable names', async () => {
  const app = start({});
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
    const { old, store, command } = start(stage);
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
    const app = start({});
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
    const { old, store, binding, command } = start(FROM);
    await binding().delete('session');
    await old.put('session', 'still cached');
    expect((await command()).output).toContain('differs "session"');
    expect(await store.get('session')).toBeNull();
  });

  it('brings back no key that the app deletes between its read and its write', async () => {
    const { old, store, clock, fetch, binding, copy } = start(FROM);
    await old.put('session', '1');
    const late: Send = async (url, init) => {
      if (String(init?.body).includes('request_put')) await binding().delete('session');
      return fetch(url, init);
    };
    expect(await clock.hurry(copy(late), 600_000)).toEqual(new Map());
    expect(await store.get('session')).toBeNull();
  });

  it('moves large and expiring values within low limits, and names the rest', async () => {
    const app = start(FROM, { ETCD_MAX_REQUEST_BYTES: '600000', ETCD_MAX_TXN_OPS: '8' });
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
    const { old, store, clock, fetch, pause, copy } = start(FROM);
    await old.put('a', '1', { expirationTtl: 100 });
    const slow: Send = async (url, init) => {
      if (String(init?.body).includes('request_put')) await pause(60_000);
      return fetch(url, init);
    };
    expect(await clock.hurry(copy(slow), 600_000)).toEqual(new Map());
    expect(await store.get('a')).toBeNull();
  });

  it("leaves room for the app's writes", async () => {
    const { old, binding, command } = start(FROM, { ETCD_QUOTA_BACKEND_BYTES: '1000000' });
    for (const name of namesOf(600)) await old.put(name, new Uint8Array(2_000));
    expect((await command()).errors).toContain('raise ETCD_QUOTA_BACKEND_BYTES');
    await binding().put('a', '1');
  });

  it('takes one of several namespaces to its named cluster', async () => {
    const app = start({ EDGETCD_KV_FROM: 'OTHER=kv/, OLD_KV@acme=kv/' });
    await app.old.put('a', '1');
    expect((await app.command()).errors).toContain('name one of OTHER, OLD_KV');
    expect((await app.command('OLD_KV')).errors).toContain('--cluster acme');
    const { code, errors, output } = await app.command('OLD_KV --cluster acme');
    expect(output).toMatch(/\nboth stores agree: .*OLD_KV.* the cluster acme at http.*\n$/);
    expect([code, errors]).toEqual([0, expect.stringContaining('also names OTHER')]);
    app.stage = {};
    expect(await app.binding({ prefix: 'kv/', cluster: 'acme' }).get('a')).toBe('1');
    expect(await app.binding().get('a')).toBeNull();
  });

  it('takes a list for 1,000 keys, and copies 150 a second with calls of 60 ms', async () => {
    const { old, clock, fetch, pause, copy } = start(FROM);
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
  const app = start(isBack ? TO : FROM, {}, { seed });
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
    const problems = await app.copy(amidWrites, { mayChange }).catch((error) => {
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

it.each(SEEDS)("an owner's slips lose no write and revive no key, with seed %i", async (seed) => {
  const app = start({}, {}, { seed, members: seed % 3 === 0 ? 3 : 1 });
  const { site, clock, prng, pause } = app;
  const draw = <T>(all: readonly T[]) => all[intBetween(prng, 0, all.length - 1)] as T;
  const hurry = <T>(work: Promise<T>) => clock.hurry(work, 3_600_000);
  const names = namesOf(5);
  const spaces = [
    { kv: app.old, props: GUARDED },
    { kv: app.other, props: { prefix: 'other/', from: 'OTHER' } },
  ].map((space) => ({
    ...space,
    isSwitched: false,
    isCopied: false,
    /** The last acknowledged write of each key. */
    values: new Map<string, string | null>(names.map((name) => [name, space.props.from])),
  }));
  type Space = (typeof spaces)[number];
  const deploy = (space: Space, isSwitched: boolean) => {
    space.isSwitched = isSwitched;
    const textOf = (wanted: boolean) =>
      spaces
        .filter((each) => each.isSwitched === wanted)
        .map(({ props }) => `${props.from}=${props.prefix}`)
        .join();
    app.stage = { EDGETCD_KV_FROM: textOf(false), EDGETCD_KV_TO: textOf(true) };
  };
  let versions = 0;
  /** The writes overlap, but arrive in this order. Workers KV refuses some of them. */
  const burst = async ({ kv, props, values }: Space) => {
    const [name, binding] = [draw(names), app.binding(props)];
    const writes: Promise<(string | null)[]>[] = [];
    // While a cluster elects its leader, a call can overtake an earlier call before either arrives.
    await app.store.get(name);
    const before = await binding.get(name);
    kv.refusals = draw([0, 0.4]);
    for (let left = intBetween(prng, 1, 12); left > 0; left--) {
      const value = prng.next() < 0.3 ? null : `${before} ${++versions}`;
      const write = value === null ? binding.delete(name) : binding.put(name, value);
      const refused = ({ message }: Error) => {
        expect(message).toContain('429');
        return [];
      };
      writes.push(write.then(() => [value], refused));
      await pause(intBetween(prng, 20, 150));
    }
    for (const value of (await Promise.all(writes)).flat()) values.set(name, value);
    kv.refusals = 0;
  };
  const copy = async (space: Space, isDry = false, requests = Infinity) => {
    deploy(space, false);
    let left = requests;
    const send: Send = async (url, init) =>
      left-- > 0 ? app.fetch(url, init) : new Response('lost', { status: 410 });
    const copied = app
      .copy(send, { from: space.props.from, isDry, mayChange: true })
      .catch((error) => void expect(error.message).toMatch(/lost|410/));
    const traffic = pause(isDry ? 1 : kvMoveLimits.settleMs).then(() => burst(space));
    const [problems] = await hurry(Promise.all([copied, traffic]));
    if (!isDry) space.isCopied = problems?.size === 0;
  };
  const check = async ({ kv, values, isSwitched, isCopied }: Space, props: object) => {
    const [binding, reads] = [app.binding(props), kv.calls.read];
    expect(await Promise.all(names.map((name) => binding.get(name)))).toEqual([...values.values()]);
    const listed = (await binding.list()).keys.map(({ name }) => name);
    expect(listed).toEqual(names.filter((name) => values.get(name) !== null));
    expect(kv.calls.read === reads).toBe(isSwitched && isCopied);
    expect(names.map((name) => kv.item(name)?.value.toString() ?? null)).toEqual([
      ...values.values(),
    ]);
  };

  for (const space of spaces) {
    for (const name of names) await space.kv.put(name, space.props.from);
    space.kv.travel = () => pause(intBetween(prng, 20, 200));
    deploy(space, false);
    await hurry(burst(space));
  }
  const backups = [{ backup: await save(site), copied: [] as Space[] }];
  const steps: ((space: Space) => Promise<unknown>)[] = [
    (space) => hurry(burst(space)),
    (space) => copy(space),
    (space) => copy(space, true),
    (space) => copy(space, false, intBetween(prng, 3, 12)),
    async () =>
      backups.push({ backup: await save(site), copied: spaces.filter((it) => it.isCopied) }),
    async () => {
      const { backup, copied } = draw(backups);
      await restore(site, backup);
      for (const space of spaces) space.isCopied = false;
      // Such a backup has the record, but not the later writes, so the guide asks for a new copy.
      for (const space of copied) await copy(space);
    },
  ];
  for (let step = 0; step < 10; step++) {
    await draw(steps)(draw(spaces));
    for (const space of spaces) {
      deploy(space, prng.next() < 0.7);
      await hurry(check(space, space.props));
    }
  }
  for (const space of spaces) {
    if (!space.isCopied) await copy(space);
    deploy(space, true);
  }
  app.stage = {};
  for (const space of spaces) await hurry(check(space, { prefix: space.props.prefix }));
});
