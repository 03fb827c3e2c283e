import { transformSync } from 'esbuild';
import { describe, expect, it, onTestFinished } from 'vitest';
import * as client from '../../src/client/index.ts';
import { blocksOf, read, root, sectionOf } from '../manual/markdown.ts';
import { loadProduct, World } from '../owner_model/world.ts';
import { builtModule } from '../support/testing/build.ts';

/** What the guide promises of its Workers, beyond the one request that test/manual sends. */

const { createCluster } = await builtModule();

interface Worker {
  fetch(request: Request, env: object): Promise<Response>;
  scheduled(event: { scheduledTime: number }, env: object): Promise<void>;
}

/** A Worker of the page, bound to a cluster with the settings of a new project. */
async function started(page: string, block = 0, date: Pick<DateConstructor, 'now'> = Date) {
  const source = blocksOf(read(page))[block]?.code ?? '';
  const { code } = transformSync(source, { loader: 'ts', format: 'cjs' });
  const module = { exports: {} as { default: Worker } };
  new Function('module', 'require', 'Date', code)(module, () => client, date);
  const cluster = await createCluster({ config: 'examples/starter/wrangler.toml', members: 1 });
  onTestFinished(() => cluster.close());
  const [worker, ETCD] = [module.exports.default, cluster.service()];
  const visit = (query = '') => worker.fetch(new Request(`http://app/${query}`), { ETCD });
  return { cluster, worker, ETCD, visit, etcd: cluster.client() };
}

it('a cluster with a wrangler file has its variables, and is closed as in production', async () => {
  const { cluster, etcd } = await started('docs/guide/lists.md');
  expect(cluster.env).toMatchObject({ EDGETCD_BINDING_ROLES: 'root' });
  expect((await cluster.binding.fetch('http://etcd/v3/keys/a')).status).toBe(503);
  await expect(etcd.cluster('tenant').put('a', '1')).rejects.toThrow('EDGETCD_CLUSTERS');
});

it.each(['null', '%00', '!'])('Lists refuses the cursor %s', async (cursor) => {
  const { visit } = await started('docs/guide/lists.md');
  expect((await visit(`?cursor=${cursor}`)).status).toBe(400);
});

it('Work at a later time frees each seat once, among buyers and failing triggers', async () => {
  const { worker, ETCD, visit, etcd } = await started('docs/guide/later.md');
  const hold = async () => ((await (await visit()).json()) as { hold: string }).hold;
  const holds = await Promise.all(Array.from({ length: 100 }, hold));
  expect((await visit()).status).toBe(409);
  const trigger = (inMs: number, binding: object = ETCD) =>
    worker.scheduled({ scheduledTime: Date.now() + inMs }, { ETCD: binding });
  await trigger(60_000);
  expect(await etcd.get('taken')).toBe('100');

  // A buyer comes between each read of this run and its write, and the run then dies.
  const buy = async (id = '') => (await visit(`?buy=${id}`)).status;
  const waiting = holds.toSorted().slice(0, 3);
  const fetch: typeof ETCD.fetch = async (url, init) => {
    if (!`${url}`.endsWith('/txn')) return ETCD.fetch(url, init);
    if (waiting.length === 0) return new Response('', { status: 410 });
    expect(await buy(waiting.shift())).toBe(200);
    return ETCD.fetch(url, init);
  };
  await expect(trigger(601_000, { fetch })).rejects.toThrow();
  expect(await etcd.get('taken')).toBe('100');

  const [statuses] = await Promise.all([
    Promise.all(holds.toSorted().slice(40, 60).map(buy)),
    ...[1, 2, 3].map(() => trigger(601_000)),
  ]);
  const sold = 3 + statuses.filter((status) => status === 200).length;
  expect(await etcd.get('taken')).toBe(`${sold}`);
  expect(await etcd.getAll().prefix('orders/').count()).toBe(sold);
  expect(await etcd.getAll().prefix('due/').count()).toBe(0);
  expect(await buy(holds[0])).toBe(410);
});

describe('the sliding-window rate limit', () => {
  /** The Worker's clock starts at a full minute, and moves only in `wait`. */
  async function limiter() {
    let nowMs = Date.UTC(2027, 0);
    const date = { now: () => nowMs };
    const { cluster, worker, ETCD, etcd } = await started('docs/guide/rate-limits.md', 1, date);
    const visit = (ip: string) =>
      worker.fetch(new Request('http://app/', { headers: { 'cf-connecting-ip': ip } }), { ETCD });
    const allowedOf = async (length: number, ip: string) =>
      (await Promise.all(Array.from({ length }, () => visit(ip)))).filter(({ ok }) => ok).length;
    const wait = (seconds: number) => {
      nowMs += seconds * 1000;
      return cluster.clock.advance(seconds * 1000);
    };
    return { etcd, visit, allowedOf, wait };
  }

  it('counts concurrent requests and a part of the last minute, and leaves no key', async () => {
    const { etcd, allowedOf, wait } = await limiter();
    expect(await allowedOf(120, 'a')).toBe(100);
    expect(await allowedOf(100, 'b')).toBe(100);
    await wait(75);
    expect(await allowedOf(30, 'a')).toBe(10);
    expect(await allowedOf(30, 'b')).toBe(25);
    await wait(121);
    expect(await etcd.getAll().count()).toBe(0);
  });

  it.each([
    [100, 25],
    [7, 98],
    [7, 99],
    [0, 130],
  ])('has an exact Retry-After, after minutes of %i and %i requests', async (previous, current) => {
    const { visit, allowedOf, wait } = await limiter();
    // A rejected request counts, so a twin of the visitor tries a second too early.
    const twins = ['early', 'patient'];
    await wait(59);
    for (const ip of twins) await allowedOf(previous, ip);
    await wait(16);
    for (const ip of twins) await allowedOf(current, ip);
    await visit('early');
    const rejected = await visit('patient');
    expect(rejected.status).toBe(429);
    await wait(Number(rejected.headers.get('Retry-After')) - 1);
    expect((await visit('early')).status).toBe(429);
    await wait(1);
    expect((await visit('patient')).status).toBe(200);
  });
});

it('Testing seeds the local cluster from production, and never the reverse', async () => {
  await using world = new World(await loadProduct(root));
  const [production, dev] = [await world.worker('shop'), await world.worker('dev')];
  const folder = world.project('shop');
  await world.logIn(production, 'prod --here', { folder });
  await production.client().put('config/color', 'blue');
  await production.client().put('sessions/ann', 'secret');
  const section = sectionOf(read('docs/guide/testing.md'), 'Seed local data from production');
  const pipe = blocksOf(section)[0]?.code ?? '';
  const [from = '', to = ''] = pipe.trim().replaceAll('npx edgetcd ', '').split(' | ');
  const seed = async () =>
    world.type(to, { folder, input: (await world.type(from, { folder })).output });

  expect((await seed()).errors).toContain('edgetcd dev does not run');
  world.announceDev(folder, { url: `${dev.url}/edgetcd`, token: dev.secret });
  expect(await seed()).toMatchObject({ code: 0 });
  expect(await dev.client().getAll()).toEqual({ 'config/color': 'blue' });
});
