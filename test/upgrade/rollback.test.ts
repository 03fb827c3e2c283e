import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { afterEach, expect, it, onTestFinished } from 'vitest';
import { WebSocket } from 'ws';
import { DEPLOY_PATH, FAULT_PATH } from '../../src/cli/conditions/with_conditions.ts';
import { Etcd, type SocketLike } from '../../src/client/index.ts';
import { bundleWorker, workerEntry } from '../../src/node/supervisor/bundle.ts';
import { compatibilityDate } from '../../src/node/supervisor/workerd_config.ts';
import { conditionsModule } from '../../src/node/tools.ts';
import { ETCD_VERSION } from '../../src/shared/config/etcd_version.ts';
import { Workshop } from '../e2e/cluster.ts';
import { quietBindings } from '../support/deployment.ts';
import { launchMiniflare } from '../support/miniflare.ts';
import { NEXT_RELEASE } from '../system/shapes/releases.ts';
import { bundlePrevious, PREVIOUS_ETCD_VERSION } from './release.ts';

const MEMBERS = ['m1', 'm2', 'm3'];
const POLL = { timeout: 40_000, interval: 300 };

const workshop = new Workshop();
afterEach(() => workshop.clear());

it('every cluster serves after a rollback, also one that the new release has created', async () => {
  const resourcePersistencePath = workshop.dataDir();
  const [previous, current] = await Promise.all([bundlePrevious(), bundleWorker(workerEntry)]);

  /** Runs a release with the default delay, and counts in each cluster. */
  const count = async (script: string, paths: readonly string[]) => {
    const miniflare = launchMiniflare({
      ...{ name: 'edgetcd', modules: true, script, compatibilityDate },
      bindings: {
        ...quietBindings,
        EDGETCD_FEATURE_DELAY: '',
        EDGETCD_CLUSTERS: 'open',
        ETCD_INITIAL_CLUSTER: 'm1=do://m1,m2=do://m2,m3=do://m3',
      },
      durableObjects: { MEMBER: { className: 'EtcdMember', useSQLite: true } },
      resourcePersistencePath,
    });
    try {
      const { origin } = await miniflare.ready;
      const counts = paths.map(async (path) => {
        using etcd = new Etcd({ endpoints: [origin + path] });
        await etcd.put('session', 'ada', { ttl: 600 });
        return (await etcd.increment('starts')).value;
      });
      return await Promise.all(counts);
    } finally {
      await miniflare.dispose();
    }
  };

  const all = ['', '/clusters/old', '/clusters/new'];
  expect(await count(previous, all.slice(0, 2))).toEqual([1, 1]);
  expect(await count(current, all)).toEqual([2, 2, 1]);
  expect(await count(previous, all)).toEqual([3, 3, 2]);
});

/** Both releases may report the same version of etcd, so the previous one gets a mark. */
const MARKED_VERSION = `${PREVIOUS_ETCD_VERSION}00`;

/** A Worker that runs the previous release, until a deploy gives it the current one. */
async function bundleBoth(): Promise<string> {
  const directory = workshop.dataDir();
  const releases = fileURLToPath(new URL('../system/shapes/releases.ts', import.meta.url));
  const entry = `
    import * as previous from './previous.mjs';
    import * as current from ${JSON.stringify(workerEntry)};
    import { withReleases } from ${JSON.stringify(releases)};
    import { withConditions } from ${JSON.stringify(conditionsModule)};
    const { default: gateway, EtcdMember } = withConditions(withReleases(previous, current));
    export { gateway as default, EtcdMember };`;
  const previous = (await bundlePrevious()).replaceAll(PREVIOUS_ETCD_VERSION, MARKED_VERSION);
  writeFileSync(join(directory, 'previous.mjs'), previous);
  writeFileSync(join(directory, 'entry.mjs'), entry);
  return bundleWorker(join(directory, 'entry.mjs'));
}

it('a watch keeps its hibernating socket across an upgrade and a rollback', async () => {
  const miniflare = launchMiniflare({
    ...{
      name: 'edgetcd',
      modules: true,
      script: await bundleBoth(),
      compatibilityDate,
    },
    bindings: {
      ...quietBindings,
      EDGETCD_CONDITIONS: '{}',
      EDGETCD_FEATURE_DELAY: '',
      ETCD_INITIAL_CLUSTER: 'm1=do://m1',
    },
    durableObjects: { MEMBER: { className: 'EtcdMember', useSQLite: true } },
  });
  onTestFinished(() => miniflare.dispose());
  const { origin } = await miniflare.ready;
  using etcd = new Etcd({ endpoints: [origin] });
  await etcd.put('a', 'first');
  const socket = new WebSocket(`${origin.replace('http', 'ws')}/v3/watch`);
  onTestFinished(() => socket.terminate());
  let received = '';
  socket.on('message', (data) => {
    received += data;
  });
  await once(socket, 'open');
  socket.send(JSON.stringify({ create_request: { key: btoa('a') } }));
  await once(socket, 'message');

  const versions: string[] = [];
  for (const percent of [100, 0]) {
    const body = JSON.stringify({ variables: NEXT_RELEASE, percent });
    await fetch(origin + DEPLOY_PATH, { method: 'POST', body });
    const object = { name: 'edgetcd/m1', webSockets: 'hibernate' } as const;
    await miniflare.unsafeEvictDurableObject('edgetcd', 'EtcdMember', object);
    await etcd.put('a', `at ${percent} %`);
    await expect.poll(() => received, { timeout: 30_000 }).toContain(btoa(`at ${percent} %`));
    versions.push((await etcd.maintenance.status()).version);
  }
  expect(versions).toEqual([ETCD_VERSION, MARKED_VERSION]);
});

/** Three members of the previous release. */
async function launchThree() {
  const miniflare = launchMiniflare({
    ...{ name: 'edgetcd', modules: true, script: await bundleBoth(), compatibilityDate },
    bindings: {
      ...quietBindings,
      EDGETCD_CONDITIONS: '{}',
      EDGETCD_FEATURE_DELAY: '',
      EDGETCD_QUIESCE_AFTER: '',
      ETCD_INITIAL_CLUSTER: 'm1=do://m1,m2=do://m2,m3=do://m3',
    },
    durableObjects: { MEMBER: { className: 'EtcdMember', useSQLite: true } },
  });
  onTestFinished(() => miniflare.dispose());
  const { origin } = await miniflare.ready;
  /** The version of etcd that each member reports; null if it does not respond. */
  const versions = async () => {
    const members = MEMBERS.map(async (member) => {
      const response = await fetch(`${origin}/version`, { headers: { 'x-etcd-endpoint': member } });
      return response.ok ? ((await response.json()) as { etcdserver: string }).etcdserver : null;
    });
    return Promise.all(members);
  };
  const deploy = (percent: number) => {
    const body = JSON.stringify({ variables: NEXT_RELEASE, percent, maxDelayMs: 0 });
    return fetch(origin + DEPLOY_PATH, { method: 'POST', body });
  };
  return { miniflare, origin, versions, deploy };
}

it('three members serve large values through a gradual deploy and its rollback', async () => {
  const { origin, versions, deploy } = await launchThree();
  using etcd = new Etcd({ endpoints: [origin], timeoutMs: 60_000 });
  const { revision } = await etcd.put('large', '');
  let rounds = 0;
  /** Enough calls to open the sockets between the members. Each large value crosses in pieces. */
  const traffic = async () => {
    for (let i = 0; i < 12; i++) {
      const value = `${++rounds}`.padEnd(i % 4 === 0 ? 400_000 : 10);
      await etcd.put('large', value);
      expect((await etcd.get('large').string()) === value).toBe(true);
    }
  };
  const seen = new Set<number>();
  for (const percent of [0, 33, 66, 100, 66, 33, 0]) {
    await Promise.all([traffic(), deploy(percent)]);
    await expect.poll(versions, { timeout: 30_000 }).not.toContain(null);
    await traffic();
    seen.add((await versions()).filter((version) => version === ETCD_VERSION).length);
  }
  expect([seen.has(0), seen.has(1) || seen.has(2), seen.has(3)]).toEqual([true, true, true]);
  // Each put has taken effect once.
  expect((await etcd.put('large', '')).revision).toBe(revision + rounds + 1);
});

/** A lease whose keepalives keep the cluster awake, and a watcher of all keys at each member. */
async function registry(origin: string, ttl: number) {
  const etcd = new Etcd({ endpoints: [origin], timeoutMs: 60_000 });
  const lease = etcd.lease(ttl, { keepalive: false });
  await lease.put('server', 'url');
  const renewals = setInterval(() => lease.keepaliveOnce().catch(() => {}), 250);
  const watchers = MEMBERS.map((member) => {
    const headers = { 'x-etcd-endpoint': member };
    const webSocket = (url: string, protocols: string[]) =>
      new WebSocket(url, protocols, { headers }) as unknown as SocketLike;
    return new Etcd({ endpoints: [origin], webSocket, timeoutMs: 60_000 });
  });
  onTestFinished(() => {
    clearInterval(renewals);
    for (const client of [etcd, ...watchers]) client.close();
  });
  const heard = await Promise.all(
    watchers.map(async (client) => {
      const [watcher, events] = [await client.watch().prefix('').create(), [] as string[]];
      const hear = async () => {
        for await (const { type, kv } of watcher) events.push(`${type} ${kv.key}`);
      };
      hear().catch(() => {});
      return events;
    }),
  );
  const awake = async () => {
    const metrics = await (await fetch(`${origin}/metrics`)).text();
    return MEMBERS.filter((name) => metrics.includes(`edgetcd_member_awake{member="${name}"} 1`));
  };
  return { etcd, heard, awake, die: () => clearInterval(renewals) };
}

it('a lease and its watchers outlast a gradual deploy and its rollback', {
  tags: ['nightly'],
  timeout: 240_000,
}, async () => {
  const { origin, versions, deploy } = await launchThree();
  const { etcd, heard, awake, die } = await registry(origin, 10);
  const events: string[] = [];
  /** @returns how many members run the current release */
  const rollOut = async (percent: number) => {
    await deploy(percent);
    await expect.poll(versions, POLL).not.toContain(null);
    await etcd.put(`at ${percent}`, '');
    events.push(`put at ${percent}`);
    await expect.poll(() => heard, POLL).toEqual(MEMBERS.map(() => events));
    return (await versions()).filter((version) => version === ETCD_VERSION).length;
  };
  // Each member changes at a random percentage, so search for one that has both releases.
  let mixed = 50;
  for (let step = 25; ; step /= 2) {
    const count = await rollOut(mixed);
    if (count === 1 || count === 2) break;
    mixed += count === 0 ? step : -step;
  }
  expect(await rollOut(100)).toBe(3);
  await expect.poll(awake, POLL).toHaveLength(1);
  expect([1, 2]).toContain(await rollOut(mixed));
  expect(await rollOut(0)).toBe(0);
  die();
  await expect.poll(() => heard, POLL).toEqual(MEMBERS.map(() => [...events, 'delete server']));
});

it('followers that were evicted beside a lease replace a stalled leader, and end the lease', {
  tags: ['nightly'],
  timeout: 240_000,
}, async () => {
  const { miniflare, origin, deploy } = await launchThree();
  await deploy(100);
  const { etcd, heard, awake, die } = await registry(origin, 10);
  const resting = async () => {
    let billed: string[] = [];
    await expect.poll(async () => (billed = await awake()), POLL).toHaveLength(1);
    return MEMBERS.filter((member) => !billed.includes(member));
  };
  for (const member of await resting()) {
    const object = { name: `edgetcd/${member}`, webSockets: 'hibernate' } as const;
    await miniflare.unsafeEvictDurableObject('edgetcd', 'EtcdMember', object);
  }
  await etcd.put('later', '');
  await expect.poll(() => heard, POLL).toEqual(MEMBERS.map(() => ['put later']));

  const followers = await resting();
  const leader = MEMBERS.find((member) => !followers.includes(member)) ?? '';
  die();
  const stall = JSON.stringify({ member: leader, stallMs: 2 * POLL.timeout });
  await fetch(origin + FAULT_PATH, { method: 'POST', body: stall });
  // The leader falls silent with its next write, which is the record of its sleep at the latest.
  const atFollowers = () => followers.map((member) => heard[MEMBERS.indexOf(member)]?.at(-1));
  await expect.poll(atFollowers, POLL).toEqual(['delete server', 'delete server']);
  expect(await etcd.get('server').string()).toBeNull();
});
