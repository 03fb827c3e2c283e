import { transformSync } from 'esbuild';
import { expect, it, onTestFinished } from 'vitest';
import * as client from '../../src/client/index.ts';
import { blocksOf, read } from '../manual/markdown.ts';
import { builtModule } from '../support/testing/build.ts';

/** What the guide promises of its Workers, beyond the one request that test/manual sends. */

const { createCluster } = await builtModule();

interface Worker {
  fetch(request: Request, env: object): Promise<Response>;
  scheduled(event: { scheduledTime: number }, env: object): Promise<void>;
}

/** The first Worker of the page, bound to a cluster with the settings of a new project. */
async function started(page: string) {
  const source = blocksOf(read(page))[0]?.code ?? '';
  const { code } = transformSync(source, { loader: 'ts', format: 'cjs' });
  const module = { exports: {} as { default: Worker } };
  new Function('module', 'require', code)(module, () => client);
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
