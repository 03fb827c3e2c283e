import { cpSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it, vi } from 'vitest';
import { RECORD_OBJECT } from '../../src/shared/api/clusters/deployment_record.ts';
import { must } from '../../src/shared/lib/assert.ts';
import { loadProduct, type Worker, World } from '../owner_model/world.ts';
import { allowErrors } from '../support/error_logs.ts';
import { fakeBucket } from '../support/testing/bucket.ts';
import { THIS_CHECKOUT } from '../support/testing/site.ts';

const product = await loadProduct(THIS_CHECKOUT);
const HOUR_MS = 3_600_000;
const THREE = 'm1=do://m1,m2=do://m2,m3=do://m3';

const get = (worker: Worker, cluster?: string) => worker.client(cluster).get('key').string();
const put = (worker: Worker, value: string, cluster?: string) =>
  worker.client(cluster).put('key', value);
const undoIn = (text: string) => must(/undo: edgetcd (.*)/.exec(text)?.[1], text);
const lastOf = async (worker: Worker, cluster?: string) =>
  must((await worker.backups(cluster)).backups.at(-1), 'a backup');

/** A Worker with a key, to which the owner has logged in. */
async function shopIn(world: World, variables = {}, bucket?: ReturnType<typeof fakeBucket>) {
  const shop = await world.worker('shop', variables, bucket);
  await put(shop, 'paid');
  await world.logIn(shop, 'prod');
  return shop;
}

describe('a login', () => {
  it("in one project's folder does not count in another, nor outside if there are two", async () => {
    await using world = new World(product);
    const [shop, blog] = [await world.worker('shop'), await world.worker('blog')];
    const [inShop, inBlog] = ['shop', 'blog'].map((name) => ({ folder: world.project(name) }));
    await world.logIn(blog, 'prod', inBlog);
    expect(await world.type('put key 1')).toMatchObject({ code: 0 });
    expect(await world.type('put key 2 --profile prod', inShop)).toMatchObject({ code: 128 });
    await world.logIn(blog, 'other');
    expect((await world.type('put key 2', inShop)).errors).toContain("another project's");
    await world.type('logout other');
    await world.logIn(shop, 'prod', inShop);
    for (const line of ['put key 2', 'put key 2 --profile prod']) {
      expect((await world.type(line)).errors).toContain(`--profile prod --endpoints ${shop.url}`);
    }
    expect([await get(shop), await get(blog)]).toEqual([null, '1']);
    expect((await world.type('profiles', inShop)).output).toMatch(
      /^\* prod .*shop\n {2}prod .*blog\n$/,
    );
  });

  it('that competes with an earlier one makes reads and writes refuse, and lists both', async () => {
    await using world = new World(product);
    const [shop, staging] = [await shopIn(world), await world.worker('staging')];
    await put(staging, 'test');
    await world.logIn(staging, 'staging', { folder: world.project('apps/store') });
    await world.type('snapshot a.db --profile prod');
    const lines = ['del key', 'del --prefix k --yes', 'lease grant 9', 'lock a', 'user add a:b'];
    lines.push('cluster create a', 'restore --in-place --snapshot a.db', 'undo 2', 'console');
    lines.push('get key', 'snapshot a.db', 'export --prefix k', 'watch key', 'backups', 'doctor');
    let choices: string[] = [];
    for (const line of [...lines, `make-mirror ${shop.url}`, 'doctor --thorough']) {
      const { code, errors } = await world.type(line);
      choices = errors.match(/--profile \w+ --endpoints \S+/g) ?? [];
      expect([code > 0, choices.length], line).toEqual([true, 2]);
    }
    expect([await get(shop), await get(staging)]).toEqual(['paid', 'test']);
    for (const flags of choices) await world.type(`put key ${flags.split(' ')[1]} ${flags}`);
    expect([await get(shop), await get(staging)]).toEqual(['prod', 'staging']);
    for (const flags of choices) {
      expect((await world.type(`get key ${flags}`)).output).toBe(`key\n${flags.split(' ')[1]}\n`);
    }
  });

  it('of one of two tenants at a URL needs --cluster, and logout lists the other', async () => {
    await using world = new World(product);
    const shop = await world.worker('shop');
    for (const name of ['acme', 'globex']) {
      await put(shop, name, name);
      await world.logIn(shop, `prod --cluster ${name}`, { folder: world.project(name) });
    }
    const { errors } = await world.type(`del key --profile prod --endpoints ${shop.url}/edgetcd`);
    const [acme, globex] = errors.match(/--profile .*/g) ?? [];
    expect((await world.type(`get key ${globex}`)).output).toBe('key\nglobex\n');
    const left = (await world.type(`logout prod ${globex}`)).errors.match(/--profile .*/g);
    expect([left, (await world.type('get key')).output]).toEqual([[acme], 'key\nacme\n']);
  });

  it('follows its project to a clone, a worktree and another name, but not to a namesake', async () => {
    await using world = new World(product);
    const blog = await world.worker('blog');
    const [folder = '', namesake = ''] = ['blog', 'other/blog'].map((path) => world.project(path));
    for (const each of [folder, namesake]) world.commit(each);
    await world.logIn(blog, 'prod', { folder });
    world.git(world.home, 'clone blog clone');
    world.git(folder, 'worktree add ../tree');
    cpSync(join(folder, 'wrangler.toml'), join(world.home, 'export/wrangler.toml'));
    renameSync(folder, `${folder}-2027`);
    world.git(`${folder}-2027`, 'worktree repair');
    for (const name of ['clone', 'tree', 'blog-2027']) {
      await world.type(`put key ${name}`, { folder: join(world.home, name) });
      expect(await get(blog)).toBe(name);
    }
    for (const folder of [namesake, join(world.home, 'export')]) {
      expect(await world.type('del key --profile prod', { folder })).toMatchObject({ code: 128 });
      await world.type('del key', { folder });
    }
    expect(await get(blog)).toBe('blog-2027');
  });

  it('counts in a Worker beside it that binds it, and in no other', async () => {
    await using world = new World(product);
    const store = await world.worker('store');
    await world.logIn(store, 'prod', { folder: world.project('apps/store') });
    const web = { folder: world.project('apps/web', { hasMembers: false, binds: 'store' }) };
    const folder = world.project('apps/blog', { hasMembers: false, binds: 'other' });
    expect(await world.type('del key', { folder })).toMatchObject({ code: 128 });
    for (const line of ['put key 1', 'put key 2 --profile prod']) {
      expect(await world.type(line, web)).toMatchObject({ code: 0 });
    }
    expect((await world.type('profiles', web)).output).toMatch(/^\* prod/);
  });

  it('outlasts one of 0.4.0, which writes only what it knows', async () => {
    await using world = new World(product);
    const [shop, blog] = [await shopIn(world), await world.worker('blog')];
    const folder = world.project('blog');
    await world.logIn(blog, 'prod', { folder });
    const path = join(world.home, 'edgetcd/profiles.json');
    const { current, profiles } = JSON.parse(readFileSync(path, 'utf8'));
    writeFileSync(path, JSON.stringify({ current, profiles }));
    await world.type('put key 1', { folder });
    expect([await get(shop), await get(blog)]).toEqual(['paid', '1']);
    rmSync(path);
    expect((await world.type('profiles')).output).toBe('');
  });

  it('asks, or says so, before it gives a name to another URL', async () => {
    await using world = new World(product);
    const [shop, blog] = [await shopIn(world), await world.worker('blog')];
    expect(await world.logIn(blog, 'prod', { answer: 'n' })).toMatchObject({ code: 1 });
    expect((await world.type('get key')).output).toContain('paid');
    expect((await world.logIn(blog, 'prod')).errors).toContain(
      `replacing the profile prod of ${shop.url}`,
    );
  });
});

describe('the secret of a login', () => {
  it('comes from a flag, a variable, an earlier login at that URL, or the user', async () => {
    await using world = new World(product);
    const [shop, blog] = [await world.worker('shop'), await world.worker('blog')];
    const line = `login ${shop.url} --as prod --here`;
    const ways = [
      ['', { answer: shop.secret }, 'that you have typed'],
      ['', {}, `saved for ${shop.url}/edgetcd in the profile prod`],
      ['', { variables: { EDGETCD_OPERATOR_TOKEN: shop.secret } }, 'from the variable EDGETCD_OP'],
      ['', { variables: { EDGETCD_TOKEN: shop.secret } }, 'from the variable EDGETCD_TOKEN'],
      [` --token ${shop.secret}`, {}, 'from --token'],
    ] as const;
    let folder = world.project('shop');
    for (const [flag, typing, source] of ways) {
      renameSync(folder, `${folder}2`);
      folder += '2';
      const { errors } = await world.type(line + flag, { ...typing, folder });
      expect(errors).toContain(`taking the secret ${source}`);
      expect(errors).not.toContain(shop.secret);
      expect(await world.type('put key 1', { folder })).toMatchObject({ code: 0 });
    }
    const variables = { EDGETCD_OPERATOR_TOKEN: blog.secret };
    const errors = expect.stringContaining('unset it');
    expect(await world.type(line, { variables })).toMatchObject({ code: 13, errors });
    const sent = vi.spyOn(blog, 'fetch');
    expect((await world.type(`login ${blog.url} --as prod`)).errors).toContain('no terminal');
    expect(JSON.stringify(sent.mock.calls)).not.toContain(shop.secret);
  });

  it('is asked for if the saved one is replaced, or only for reads', async () => {
    await using world = new World(product);
    const shop = await world.worker('shop');
    await world.logIn(shop, 'reader --read-only');
    const line = `login ${shop.url} --as prod`;
    expect((await world.type(line)).errors).toContain('no terminal');
    expect(await world.type(`${line} --read-only`)).toMatchObject({ code: 0 });
    await world.logIn(shop, 'prod');
    const answer = `new-${shop.secret}`;
    shop.deploy({ EDGETCD_OPERATOR_TOKEN: answer });
    expect((await world.type(line, { answer })).errors).toContain('rejects the saved secret');
    expect(await world.type('put key 1')).toMatchObject({ code: 0 });
  });
});

it.each([
  [' --here', ' --here'],
  [' --here', ''],
  ['', ' --here'],
])('a switch names the folders that stay: store%s, root%s', async (ofStore, ofRoot) => {
  await using world = new World(product);
  const [shop, staging] = [await world.worker('shop'), await world.worker('staging')];
  const [store, root] = [world.project('repo/apps/store'), join(world.home, 'repo')];
  const staying = ({ errors }: { errors: string }) => errors.match(/.* stays with \w+/g) ?? [];
  await world.logIn(shop, 'prod --here', { folder: world.project('repo-beside') });
  await world.logIn(shop, `prod${ofStore}`, { folder: store });
  // A folder with a plain login refuses its commands instead.
  const below = ofStore ? [`${store} stays with prod`] : [];
  expect(staying(await world.logIn(staging, `staging${ofRoot}`, { folder: root }))).toEqual(below);
  expect(staying(await world.logIn(shop, `prod${ofRoot}`, { folder: root }))).toEqual([]);
  expect(staying(await world.type('login --as staging', { folder: root }))).toEqual(below);
  expect((await world.type('get key', { folder: store })).code).toBe(ofStore ? 0 : 128);
  const above = ofRoot ? [`${root} stays with staging`] : [];
  expect(staying(await world.type('login --as prod', { folder: store }))).toEqual(above);
});

it.each([' --here', ''])('a refusal lists all logins%s, with flags that work', async (here) => {
  await using world = new World(product);
  const names = ['blog', 'prod', 'staging'];
  for (const name of names) {
    const [worker, folder] = [
      await world.worker(name),
      world.project(name === 'blog' ? name : 'shop'),
    ];
    await put(worker, name);
    await world.logIn(worker, name + here, { folder });
  }
  const reached: string[] = [];
  for (const flags of (await world.type('snapshot a.db')).errors.match(/--profile .*/g) ?? []) {
    reached.push((await world.type(`get key --print-value-only ${flags}`)).output.trim());
  }
  expect(reached.sort()).toEqual(names);
});

it('a login with --here replaces a lent one, and stays confined through a switch', async () => {
  await using world = new World(product);
  const [shop, staging] = [await world.worker('shop'), await world.worker('staging')];
  const inShop = { folder: world.project('shop') };
  const below = { folder: join(inShop.folder, 'src') };
  expect((await world.logIn(shop, 'prod', inShop)).errors).toMatch(/may borrow.*--here/);
  await world.type('login --as prod --here', inShop);
  await world.logIn(staging, 'staging --here', inShop);
  await world.type('put key test', below);
  await world.type('login --as prod', below);
  expect((await world.logIn(staging, 'other', below)).errors).toContain('add --here');
  await world.type('put key paid', inShop);
  expect((await world.type('profiles', below)).output).toMatch(/^\* prod .* only in .*shop$/m);
  const flags = /--profile .*/.exec((await world.type('del key')).errors)?.[0];
  expect([(await world.type(`get key ${flags}`)).output, await get(staging)]).toEqual([
    'key\npaid\n',
    'test',
  ]);
  // An earlier release would lend a secret, and borrow if the folder had no target.
  for (const name of ['profiles.json', 'profiles.copy.json']) {
    const text = readFileSync(join(world.home, 'edgetcd', name), 'utf8');
    const prod = { endpoints: [`${shop.url}/edgetcd`], read_only: true, replaced: true };
    expect(JSON.parse(text).projects[inShop.folder].profiles).toEqual({ prod });
  }
  await world.type(`logout prod ${flags}`);
  expect((await world.type('profiles', inShop)).output).toMatch(/^ {2}staging .*\n$/);
});

it('a snapshot or an export names the cluster that a login has chosen', async () => {
  await using world = new World(product);
  const { url } = await shopIn(world);
  for (const line of ['snapshot a.db', 'snapshot save a.db', 'export']) {
    expect((await world.type(line)).errors).toContain(`target: the default cluster at ${url}`);
    const job = await world.type(`${line} --profile prod --endpoints ${url}/edgetcd`);
    expect(job).toMatchObject({ code: 0, errors: '' });
  }
});

describe('import --only-missing', () => {
  const file = (world: World, lines: readonly object[]) =>
    writeFileSync(join(world.home, 'a'), lines.map((it) => JSON.stringify(it)).join('\n'));

  it('keeps later writes, also one between its read and its transaction', async () => {
    await using world = new World(product);
    const shop = await shopIn(world);
    await shop.client().put('ended', 'old', { ttl: 5 });
    await world.clock.advance(5_001);
    file(
      world,
      ['key', 'ended', 'lost', 'raced'].map((key) => ({ key, value: 'open!' })),
    );
    const { output } = await world.type('import a --only-missing --dry-run');
    expect(output.match(/^. \w+/gm)).toEqual(['+ ended', '+ lost', '+ raced']);
    const fetch = shop.fetch.bind(shop);
    vi.spyOn(shop, 'fetch').mockImplementation(async (url, init) => {
      if (`${init?.body}`.includes('request_put')) await shop.client().put('raced', 'paid');
      return fetch(url, init);
    });
    expect(await world.type('import a --only-missing')).toMatchObject({ code: 0 });
    const values = ['key', 'ended', 'lost', 'raced'].map((key) => shop.client().get(key));
    expect(await Promise.all(values)).toEqual(['paid', 'open!', 'open!', 'paid']);
  });

  it.each([0, 6])(
    'restores metadata only with its value, %i MB later in the file',
    async (length) => {
      await using world = new World(product);
      await shopIn(world);
      const names = ['key', 'lost'];
      file(world, [
        ...names.map((key) => ({ key, value: 'open!' })),
        ...Array.from({ length }, (_, i) => ({ key: `z${i}`, value: '-'.repeat(1e6) })),
        ...names.map((key) => ({ key_base64: btoa(`\xff${key}`), value: '{"metadata":1}' })),
      ]);
      expect(await world.type('import a --only-missing')).toMatchObject({ code: 0 });
      expect((await world.type('export key')).output).toBe('{"key":"key","value":"paid"}\n');
      expect((await world.type('export lost')).output).toContain('"metadata":1');
    },
  );
});

it('the end of a second dev server does not hide the first', async () => {
  await using world = new World(product);
  const [shop, local, folder] = [
    await shopIn(world),
    await world.worker('dev'),
    world.project('shop'),
  ];
  world.announceDev(folder, { url: `${local.url}/edgetcd`, token: local.secret });
  const dead = { url: 'http://127.0.0.1:1/edgetcd', token: 'a', pid: 2 ** 30 };
  writeFileSync(join(folder, `.wrangler/edgetcd-dev-${dead.pid}.json`), JSON.stringify(dead));
  const starting = { pid: process.ppid };
  writeFileSync(
    join(folder, `.wrangler/edgetcd-dev-${starting.pid}.json`),
    JSON.stringify(starting),
  );
  await world.type('put key test', { folder });
  expect([await get(shop), await get(local)]).toEqual(['paid', 'test']);
});

it('a dev server outlasts the local data of its project', async () => {
  await using world = new World(product);
  const [shop, local] = [await shopIn(world), await world.worker('dev')];
  const folder = world.project('shop');
  const wipe = () => rmSync(join(folder, '.wrangler'), { recursive: true });
  world.announceDev(folder, null);
  wipe();
  expect((await world.type('del key', { folder })).errors).toContain('still starting');
  world.announceDev(folder, { url: `${local.url}/edgetcd`, token: local.secret });
  wipe();
  await world.type('put key test', { folder });
  expect([await get(shop), await get(local)]).toEqual(['paid', 'test']);
  world.stopDev();
  expect((await world.type('get key', { folder })).output).toContain('paid');
});

it.each(['EDGETCD_NAMED_CLUSTER', 'EDGETCD_PROFILE', 'ETCDCTL_ENDPOINTS'])(
  'an empty %s deletes nothing',
  async (name) => {
    await using world = new World(product);
    const shop = await shopIn(world);
    const { errors } = await world.type('del key', { variables: { [name]: '' } });
    expect([errors, await get(shop)]).toEqual([
      expect.stringContaining(`${name} is empty`),
      'paid',
    ]);
  },
);

it('a printed undo keeps an invisible character', async () => {
  await using world = new World(product);
  const etcd = (await shopIn(world)).client();
  await etcd.put('users/\u200eann/1', 'paid');
  const { text } = await world.type('del --prefix users/\u200eann/', { answer: 'y' });
  await world.type(undoIn(text));
  expect(await etcd.get('users/\u200eann/1')).toBe('paid');
});

it("a restore takes another cluster's backup or file only for a named target", async () => {
  await using world = new World(product);
  const shop = await shopIn(world, {}, fakeBucket());
  await put(shop, 'of the tenant', 'acme');
  await world.clock.advance(HOUR_MS);
  for (const flags of ['tenant.db --cluster acme', 'own.db']) await world.type(`snapshot ${flags}`);
  const { name } = await lastOf(shop, 'acme');
  for (const source of [`--backup ${name}`, '--in-place --snapshot tenant.db']) {
    expect((await world.type(`restore ${source}`)).errors).toContain('--overwrite');
  }
  expect(await world.type('restore --in-place --snapshot own.db')).toMatchObject({ code: 0 });
  expect(await get(shop)).toBe('paid');
  await world.type(`restore --backup ${name} --overwrite`);
  expect(await get(shop)).toBe('of the tenant');
  expect((await world.type('backups')).output).toMatch(
    /\.snapshot .*\n.*\.replaced .*\(replaced by/s,
  );
});

it("a cluster's own files restore after any number of restores, and no others do", async () => {
  await using world = new World(product);
  const shop = await shopIn(world);
  const staging = await world.worker('staging', { ETCD_INITIAL_CLUSTER: 'a=do://a' });
  await world.logIn(staging, 'staging');
  await put(staging, 'test');
  await put(shop, 'of the tenant', 'acme');
  for (const line of ['snapshot staging', 'login --as prod', 'snapshot tenant --cluster acme']) {
    await world.type(line);
  }
  const restore = (file: string) => world.type(`restore --in-place --snapshot ${file}`);
  for (const [i, file] of ['0', '0', '1', '0', '2'].entries()) {
    await put(shop, `${i}`);
    await world.type(`snapshot ${i}`);
    expect([(await restore(file)).code, await get(shop)]).toEqual([0, file]);
  }
  for (const file of ['staging', 'tenant']) {
    expect((await restore(file)).errors).toContain('--overwrite');
  }
});

describe('an edit of ETCD_INITIAL_CLUSTER', () => {
  it.each([
    [THREE, '', 2, 1],
    ['', THREE, 2, 3],
    ['m1=do://m1', THREE, 2, 3],
    ['a=do://a', 'b=do://b', 0, 1],
  ])(
    'from "%s" to "%s" keeps the data, and doctor leads to the members',
    async (from, to, steps, size) => {
      allowErrors(/permanently removed/);
      await using world = new World(product);
      const shop = await shopIn(world, { ETCD_INITIAL_CLUSTER: from });
      for (const line of [
        'get key',
        'snapshot a.db',
        'restore --in-place --snapshot a.db',
        'cost',
      ]) {
        shop.deploy({ ETCD_INITIAL_CLUSTER: to });
        expect(await world.type(line), line).toMatchObject({ code: 0 });
      }
      for (let step = 0; step < steps; step++) {
        const [, line = ''] =
          /after this: edgetcd (.*)/.exec((await world.type('doctor')).text) ?? [];
        for (let tries = 0; tries < 20 && (await world.type(line)).code !== 0; tries++)
          await world.clock.advance(1_000);
        await world.clock.advance(1_000);
      }
      shop.deploy();
      expect([await get(shop), (await shop.client().cluster.memberList()).length]).toEqual([
        'paid',
        size,
      ]);
      expect((await world.type('doctor')).text).not.toMatch(/after this|left a cluster/);
    },
  );

  /** As after an upgrade from 0.4.0. */
  const forgetRecord = ({ deployment }: Worker) =>
    deployment.object(RECORD_OBJECT).database.clear();

  it('finds a cluster that is not on record', async () => {
    await using world = new World(product);
    const shop = await shopIn(world, { ETCD_INITIAL_CLUSTER: THREE });
    forgetRecord(shop);
    shop.deploy({ ETCD_INITIAL_CLUSTER: '' });
    expect(await get(shop)).toBe('paid');
  });

  it('begins no cluster while the record does not respond', async () => {
    await using world = new World(product);
    const shop = await shopIn(world, { ETCD_INITIAL_CLUSTER: 'a=do://a' });
    shop.deploy({ ETCD_INITIAL_CLUSTER: '' });
    const record = shop.deployment.object(RECORD_OBJECT);
    record.stop();
    expect(
      (
        await shop.fetch('http://shop/edgetcd/v3/keys/key', {
          headers: { authorization: shop.secret },
        })
      ).status,
    ).toBe(503);
    record.start();
    await world.clock.advance(1_000);
    expect(await get(shop)).toBe('paid');
  });

  it('that has begun a second history leaves it, and "latest" does not choose', async () => {
    await using world = new World(product);
    const shop = await shopIn(world, { ETCD_INITIAL_CLUSTER: 'a=do://a' }, fakeBucket());
    await world.clock.advance(HOUR_MS);
    const old = await lastOf(shop);
    forgetRecord(shop);
    shop.deploy({ ETCD_INITIAL_CLUSTER: '' });
    await put(shop, 'new');
    await world.clock.advance(25 * HOUR_MS);
    for (const flags of ['', ' --owner this']) {
      const { errors } = await world.type(`restore --backup latest${flags}`);
      expect(errors).toMatch(
        new RegExp(`ambiguous.*${old.name}.*${(await lastOf(shop)).name}`, 's'),
      );
    }
    expect(await get(shop)).toBe('new');
    await world.type(`restore --backup ${old.name}`);
    await world.clock.advance(HOUR_MS);
    expect(await world.type('restore --backup latest')).toMatchObject({ code: 0 });
    expect(await get(shop)).toBe('paid');
  });
});

it.each([
  [{ EDGETCD_CLUSTER: 'first' }, { EDGETCD_CLUSTER: 'second' }, 'EDGETCD_CLUSTER = "first"'],
  [{}, { EDGETCD_JURISDICTION: 'eu' }, 'EDGETCD_JURISDICTION = ""'],
  [{ EDGETCD_JURISDICTION: 'eu' }, { EDGETCD_JURISDICTION: '' }, 'EDGETCD_JURISDICTION = "eu"'],
  [
    {},
    { ETCD_NAME: 'a', ETCD_INITIAL_CLUSTER: '' },
    'ETCD_INITIAL_CLUSTER = "m1=do://m1" and no ETCD_NAME',
  ],
])('doctor reports the cluster of %j after a deploy of %j', async (before, after, way) => {
  await using world = new World(product);
  const shop = await shopIn(world, before);
  expect((await world.type('doctor')).text).not.toContain('left a cluster');
  shop.deploy(after);
  expect((await world.type('doctor')).text).toContain(
    `behind, with its data: a deploy with ${way} serves`,
  );
});

describe('backups', () => {
  it('reach each tenant that sleeps, in the first bucket and in the next', async () => {
    await using world = new World(product);
    const shop = await shopIn(world);
    const tenants = Array.from({ length: 10 }, (_, i) => `tenant-${i}`);
    for (const tenant of tenants) await put(shop, 'paid', tenant);
    await get(shop, 'empty');
    await world.clock.advance(HOUR_MS);
    for (const { bucket, saved } of [fakeBucket(), fakeBucket()]) {
      shop.deploy({ BACKUPS: bucket });
      await put(shop, 'more');
      await world.clock.advance(25 * HOUR_MS);
      expect(tenants.map(saved)).toEqual(tenants.map(() => [2]));
    }
    expect((await world.type('doctor')).text).toContain(
      'of 11 named clusters, each with data has a backup',
    );
  });

  it('that fail have their reason in doctor, which counts the tenants without one', async () => {
    await using world = new World(product);
    const bucket = fakeBucket();
    vi.spyOn(bucket.bucket, 'put').mockRejectedValue(new Error('put: "R2" is off (10042)'));
    await put(await shopIn(world, {}, bucket), 'paid', 'acme');
    await world.clock.advance(HOUR_MS);
    const { text } = await world.type('doctor');
    expect(text).toMatch(
      /FAIL {2}backups: .*"R2" is off \(10042\)\n.*FAIL {2}backups of acme: .*10042/s,
    );
    expect(text).toContain('no backup yet of 1 of 1 named cluster: acme');
  });

  it('of the right --owner follow those of a wrong one', async () => {
    await using world = new World(product);
    const bucket = fakeBucket();
    const [lost, staging] = [
      await world.worker('lost', {}, bucket),
      await world.worker('staging', {}, bucket),
    ];
    for (const worker of [lost, staging]) await put(worker, worker.name, 'globex');
    await put(staging, 'test', 'trial');
    await world.clock.advance(HOUR_MS);
    const [right, wrong] = [await lastOf(lost, 'globex'), await lastOf(staging, 'globex')];
    await staging.client().clusters.delete('globex');
    const shop = await world.worker('shop', {}, bucket);
    await world.logIn(shop, 'prod');
    await world.type(`restore --all --owner ${wrong.owner}`);
    const { code, text } = await world.type(`restore --all --owner ${right.owner} --overwrite`);
    expect([code, await get(shop, 'globex')]).toEqual([0, 'lost']);
    expect(text).toMatch(/trial stays, .*: edgetcd cluster delete trial --endpoints=/);
    await shop.client().clusters.delete('globex');
    const again = await world.type(`restore --all --owner ${right.owner} --overwrite`);
    expect(again.text).toContain('deleted in this Worker');
  });
});

it('only the operator token reaches a scratch cluster', async () => {
  await using world = new World(product);
  const shop = await shopIn(world, { EDGETCD_CLUSTERS: 'open', ALLOW_NONE_AUTHENTICATION: 'yes' });
  expect(await world.type('cluster create _rescue')).toMatchObject({ code: 0 });
  await put(shop, 'private', '_rescue');
  const root = { role: 'root' };
  const replies = [
    await shop.fetch('http://shop/clusters/_rescue/v3/keys/key', {}, 'fetch'),
    await shop.fetch('http://shop/clusters/_rescue/v3/keys/key', {}, 'binding', root),
    await shop.fetch('http://shop/v3/keys/key', {}, 'binding', { ...root, cluster: '_rescue' }),
    await shop.fetch(
      'http://shop/clusters/_rescue/copy',
      { method: 'POST', body: '{"to":"a"}' },
      'fetch',
    ),
  ];
  expect(replies.map(({ status }) => status)).toEqual([400, 400, 400, 400]);
  expect(await (await shop.fetch('http://shop/clusters', {}, 'binding', root)).json()).toEqual({
    clusters: [],
  });
  expect((await world.type('cluster list')).output).toContain('_rescue');
});
