import { join } from 'node:path';
import type { Miniflare } from 'miniflare';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { Etcd } from '../../src/client/index.ts';
import { bundledDeployment } from '../support/deployment.ts';
import { allowErrors } from '../support/error_logs.ts';
import { launchMiniflare } from '../support/miniflare.ts';
import { eventually, Workshop } from './cluster.ts';
import { runEdgetcd } from './edgetcd.ts';

const TOKEN = 'the-token-of-the-operator-of-this-deployment';
const PASSWORD = 'the-password-of-root';

const workshop = new Workshop();
const directory = workshop.dataDir();
let miniflare: Miniflare | null = null;
let origin = '';

/** Each deploy has a new gateway, and new instances of all members. */
async function deploy(variables: object = {}): Promise<void> {
  await miniflare?.dispose();
  const deployment = await bundledDeployment('edgetcd');
  const bindings = {
    ...deployment.bindings,
    EDGETCD_OPERATOR_TOKEN: TOKEN,
    ETCD_ROOT_PASSWORD: PASSWORD,
    ETCD_LOCATION_HINTS: 'm1=weur,m2=weur,m3=weur',
    ...variables,
  };
  const options = { ...deployment, bindings };
  miniflare = launchMiniflare({ ...options, resourcePersistencePath: directory });
  origin = (await miniflare.ready).origin;
}

beforeAll(() => deploy());
afterAll(async () => {
  await miniflare?.dispose();
  await workshop.clear();
});

const client = () =>
  new Etcd({
    endpoints: origin,
    auth: { username: 'root', password: PASSWORD },
    timeoutMs: 60_000,
  });
const asRoot = (...args: string[]) => runEdgetcd(origin, [...args, '--user', `root:${PASSWORD}`]);
const asOperator = (...args: string[]) =>
  runEdgetcd(origin, args, { environment: { EDGETCD_OPERATOR_TOKEN: TOKEN } });

async function names(): Promise<string[]> {
  using etcd = client();
  const { members } = await etcd.call('/v3/cluster/member/list', { linearizable: true });
  return members.map(({ name }) => name).sort();
}

it('moves a deployment under writes, which stays found after a deploy and a restore', async () => {
  allowErrors(/permanently removed/);
  await eventually('a put', 30_000, async () => (await asRoot('put', 'count', '0')).code === 0);
  using etcd = client();
  const plan = await asRoot('move', 'oc', '--dry-run');
  expect(plan.output).toMatch(/m1 in weur.*replace m\d, m\d, m\d.*Oceania: 16 ms \(now 265\)/s);
  expect(await names()).toEqual(['m1', 'm2', 'm3']);

  const watcher = await etcd.watch().key('count').create();
  let count = 0;
  let isMoving = true;
  const writes = (async () => {
    while (isMoving) expect((await etcd.increment('count')).value).toBe(++count);
  })();
  const moved = await asRoot('move', 'oc').finally(() => {
    isMoving = false;
  });
  await writes;
  expect(moved).toMatchObject({ code: 0, output: expect.stringMatching(/are oc-4, oc-5, oc-6/) });
  let seen = 0;
  for await (const { kv } of watcher) {
    expect(kv.string()).toBe(`${++seen}`);
    if (seen === count) break;
  }
  etcd.close();

  await deploy();
  const file = join(workshop.dataDir(), 'backup');
  await eventually('a snapshot', 30_000, async () => (await asRoot('snapshot', file)).code === 0);
  await deploy();
  expect(await asOperator('restore', '--in-place', '--snapshot', file)).toMatchObject({ code: 0 });
  await deploy();
  expect(await names()).toEqual(['oc-4', 'oc-5', 'oc-6']);
  expect((await asRoot('get', 'count')).output).toContain(`${count}`);
  expect((await asRoot('move', 'oc')).output).toContain('nothing has to move');

  const advised = [...moved.output.matchAll(/(ETCD_\w+) = "(.*)"/g)].map((each) => each.slice(1));
  expect(advised).toHaveLength(2);
  await deploy(Object.fromEntries(advised));
  expect(await names()).toEqual(['oc-4', 'oc-5', 'oc-6']);
  expect((await asRoot('get', 'count')).output).toContain(`${count}`);
}, 180_000);
