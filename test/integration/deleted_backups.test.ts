import { expect, it, vi } from 'vitest';
import { loadProduct, type Worker, World } from '../owner_model/world.ts';
import { fakeBucket } from '../support/testing/bucket.ts';
import { THIS_CHECKOUT } from '../support/testing/site.ts';

const product = await loadProduct(THIS_CHECKOUT);
const HOUR_MS = 3_600_000;
const ERASE = 'cluster delete a --with-backups';

type Bucket = ReturnType<typeof fakeBucket>;

/** The names of the objects that contain the text. */
const copiesIn = ({ names, objects }: Bucket, text: string) =>
  [...names].filter((name) => Buffer.from(objects.get(name)?.bytes ?? []).includes(text));

/** Gives each cluster a value of its own, and waits for the backups. */
async function fill(world: World, worker: Worker, ...clusters: string[]): Promise<void> {
  for (const name of clusters) await worker.client(name).put('key', `<${worker.name} ${name}>`);
  await world.clock.advance(HOUR_MS);
}

async function shopIn(world: World, bucket: Bucket, variables = {}): Promise<Worker> {
  const shop = await world.worker('shop', variables, bucket);
  await world.logIn(shop, 'prod');
  await fill(world, shop, '', 'a', 'ab');
  return shop;
}

it.each([1, 3])('deletes only the own backups of that name, with %i members', async (members) => {
  await using world = new World(product);
  const bucket = fakeBucket();
  const template = { EDGETCD_CLUSTER_TEMPLATE: JSON.stringify({ members }) };
  await shopIn(world, bucket, { ...template, ETCD_ROOT_PASSWORD: 'the-password-of-root' });
  await world.type('restore --cluster a --backup latest');
  await fill(world, await world.worker('blog', {}, bucket), 'a');
  for (const name of ['notes.txt', '20260101T000000Z-r2-ab.snapshot'])
    bucket.names.add(`edgetcd/clusters/a/${name}`);
  const own = copiesIn(bucket, '<shop a>');
  const others = [...bucket.names].filter((name) => !own.includes(name));
  expect(own).toContainEqual(expect.stringMatching(/\.replaced$/));

  for (const typing of [{}, { answer: 'n' }]) {
    const errors = expect.stringContaining('the cluster a, its data and 3 backups');
    expect(await world.type(ERASE, typing)).toMatchObject({ code: 1, errors });
  }
  expect(await world.type(ERASE, { answer: 'y' })).toMatchObject({
    code: 0,
    output: 'a is deleted, with 3 backups\n',
    errors: expect.stringContaining('keeps 2 backups'),
  });
  await world.clock.advance(HOUR_MS);
  expect(copiesIn(bucket, '<shop a>')).toEqual([]);
  expect([...bucket.names]).toEqual(expect.arrayContaining(others));
});

it('deletes the backups of a deleted cluster, and continues after an interruption', async () => {
  await using world = new World(product);
  const bucket = fakeBucket();
  await shopIn(world, bucket);
  await world.type('cluster delete a --yes');
  const [first = ''] = copiesIn(bucket, '<shop a>');
  for (let i = 0; i < 1_001; i++) bucket.names.add(first.replace(/-r\d+/, `-r${100 + i}`));
  const asked = await world.type(ERASE, { answer: 'n' });
  expect(asked.errors).toContain('Delete 1,002 backups of the deleted cluster a?');
  const { delete: remove } = bucket.bucket;
  vi.spyOn(bucket.bucket, 'delete')
    .mockImplementationOnce(remove)
    .mockRejectedValueOnce(new Error('denied (10003)'));
  const errors = expect.stringMatching(/repeat the command: .*denied/);
  expect(await world.type(`${ERASE} --yes`)).toMatchObject({ code: 1, errors });
  for (const count of [2, 0]) {
    const output = `a is deleted, with ${count} backups\n`;
    expect(await world.type(`${ERASE} --yes`)).toMatchObject({ code: 0, output });
  }
});

it('keeps the backups until the deletion of the cluster is complete', async () => {
  await using world = new World(product);
  const bucket = fakeBucket();
  await shopIn(world, bucket);
  const put = vi.spyOn(bucket.bucket, 'put').mockRejectedValue(new Error('denied (10003)'));
  expect(await world.type(`${ERASE} --yes`)).toMatchObject({ code: 1 });
  expect((await world.type(`${ERASE} --yes`)).errors).toContain('deletion is not complete');
  put.mockRestore();
  await world.clock.advance(HOUR_MS);
  expect((await world.type(`${ERASE} --yes`)).output).toContain('with 1 backup\n');
});

it.each(['', ' --jurisdiction eu'])('a recovery leaves the cluster%s deleted', async (flag) => {
  await using world = new World(product);
  const [bucket, eu] = [fakeBucket(), fakeBucket()];
  const variables = { BACKUPS_EU: eu.bucket };
  const shop = await shopIn(world, bucket, variables);
  await world.type('cluster delete a --yes');
  await world.type(`cluster create a${flag}`);
  await fill(world, shop, 'a');
  expect(copiesIn(eu, '<shop a>')).toHaveLength(flag ? 1 : 0);
  await world.clock.advance(24 * HOUR_MS);
  expect((await world.type(`${ERASE} --yes`)).output).toContain('with 2 backups');
  const next = await world.worker('next', variables, bucket);
  await world.logIn(next, 'prod');
  expect(await world.type('restore --all')).toMatchObject({ code: 0 });
  expect(await next.client('ab').get('key').string()).toBe('<shop ab>');
  await expect(next.client('a').get('key').string()).rejects.toThrow('was deleted');
});

it('a repeated recovery keeps a cluster that was erased and created again', async () => {
  await using world = new World(product);
  const bucket = fakeBucket();
  await shopIn(world, bucket);
  const next = await world.worker('next', {}, bucket);
  await world.logIn(next, 'prod');
  await world.type('restore --all');
  await world.clock.advance(HOUR_MS);
  for (const line of [`${ERASE} --yes`, 'cluster create a']) await world.type(line);
  await fill(world, next, 'a');
  expect((await world.type('restore --all')).text).toContain('it keeps its data');
  expect(await next.client('a').get('key').string()).toBe('<next a>');
});

it('doctor names the deleted clusters that have backups, and a command that works', async () => {
  await using world = new World(product);
  const bucket = fakeBucket();
  await shopIn(world, bucket);
  const blog = await world.worker('blog', {}, bucket);
  await fill(world, blog, 'c');
  await blog.client().clusters.delete('c');
  const noted = async () => {
    const { code, output } = await world.type('doctor');
    expect(code, output).toBe(0);
    return /never expire: (.*)\. To delete .*: edgetcd (.*)/.exec(output)?.slice(1) ?? [];
  };
  expect(await noted()).toEqual([]);
  for (const name of ['a', 'ab']) await world.type(`cluster delete ${name} --yes`);
  const [names, command = ''] = await noted();
  expect(names).toBe('a, ab');
  await world.type(command, { answer: 'y' });
  expect((await noted())[0]).toBe('ab');
  // The command would now delete a cluster that is in use.
  await world.type('cluster create ab');
  expect(await noted()).toEqual([]);
});

it('refuses a cluster that exists, a wrong request, and anybody but the operator', async () => {
  await using world = new World(product);
  const bucket = fakeBucket();
  const shop = await shopIn(world, bucket);
  await world.type('cluster delete a --yes');
  const before = [...bucket.names];
  const init = { method: 'DELETE', headers: { authorization: `Bearer ${shop.secret}` } };
  for (const [path, status] of Object.entries({
    'clusters/ab/backups': 400,
    'clusters/b/backups': 404,
    'clusters/a/backups?name=x': 400,
    'clusters/a/backups?dry-run=perhaps': 400,
    'clusters/a/backups/x': 404,
    backups: 405,
  })) {
    expect((await shop.fetch(`http://shop/edgetcd/${path}`, init)).status, path).toBe(status);
  }
  const url = 'http://shop/clusters/a/backups';
  const bound = await shop.fetch(url, { method: 'DELETE' }, 'binding', { role: 'root' });
  expect(bound.status).toBe(401);
  await world.logIn(shop, 'reader --read-only');
  expect(await world.type(`${ERASE} --yes`)).toMatchObject({ code: 13 });
  expect([...bucket.names]).toEqual(before);
});
