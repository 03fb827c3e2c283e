import { setTimeout as sleep } from 'node:timers/promises';
import type { Miniflare } from 'miniflare';
import { afterEach, expect, it } from 'vitest';
import { bundleWorker, workerEntry } from '../../src/node/supervisor/bundle.ts';
import { freePort, HOST } from '../../src/node/supervisor/ports.ts';
import { memberUrl } from '../../src/node/supervisor/worker_bindings.ts';
import { compatibilityDate } from '../../src/node/supervisor/workerd_config.ts';
import { FEATURE_LEVEL } from '../../src/shared/config/features.ts';
import { call } from '../e2e/client.ts';
import { eventually, Workshop } from '../e2e/cluster.ts';
import { isHealthy } from '../e2e/real_etcd.ts';
import { quietBindings } from '../support/deployment.ts';
import { type LaunchOptions, launchMiniflare, redeploy } from '../support/miniflare.ts';
import { Clients } from './clients.ts';
import { bundlePrevious, PREVIOUS_FEATURE_LEVEL } from './release.ts';

/** How long clients call members of these releases. */
const MIXED_MS = 3_000;

/**
 * After a deployment, each object keeps the previous code until it restarts. This class runs the
 * code that a variable selects for the object. `/level` shows the feature level of the cluster.
 */
const ENTRY = `
import { DurableObject } from 'cloudflare:workers';
import * as previous from './previous.js';
import * as current from './current.js';
export class EtcdMember extends DurableObject {
  constructor(ctx, env) {
    super(ctx, env);
    const isCurrent = env.CURRENT.split(',').includes(ctx.id.name);
    return new (isCurrent ? current : previous).EtcdMember(ctx, env);
  }
}
export default {
  async fetch(request, env, ctx) {
    if (!request.url.endsWith('/level')) return current.default.fetch(request, env, ctx);
    const context = { token: null, timeoutMs: null, requireLeader: false };
    const member = env.MEMBER.getByName('edgetcd/m1');
    const reply = await member.call('/v3/kv/range', '{"key":"AA=="}', context);
    return Response.json(reply.featureLevel ?? null);
  },
};`;

const workshop = new Workshop();
let miniflare: Miniflare | null = null;
afterEach(async () => {
  await miniflare?.dispose();
  await workshop.clear();
});

it('members of one deployment work together while some still run the previous release', async () => {
  const port = await freePort();
  const url = memberUrl(port);
  const modules = [
    { type: 'ESModule' as const, path: 'entry.js', contents: ENTRY },
    { type: 'ESModule' as const, path: 'previous.js', contents: await bundlePrevious() },
    {
      type: 'ESModule' as const,
      path: 'current.js',
      contents: await bundleWorker(workerEntry),
    },
  ];
  const resourcePersistencePath = workshop.dataDir();
  const optionsFor = (upgraded: readonly string[]): LaunchOptions => ({
    name: 'edgetcd',
    modules,
    compatibilityDate,
    bindings: {
      ...quietBindings,
      CURRENT: upgraded.map((name) => `edgetcd/${name}`).join(),
      ETCD_INITIAL_CLUSTER: 'm1=do://m1,m2=do://m2,m3=do://m3',
      ETCD_CORRUPT_CHECK_TIME: '1s',
    },
    durableObjects: { MEMBER: { className: 'EtcdMember', useSQLite: true } },
    resourcePersistencePath,
    unsafeDirectSockets: [{ host: HOST, port }],
    host: HOST,
  });

  miniflare = launchMiniflare(optionsFor([]));
  await miniflare.ready;
  await eventually('the members serve', 30_000, () => isHealthy(url));
  const reachLevel = (level: number) =>
    eventually(`the cluster uses feature level ${level}`, 30_000, async () => {
      return (await (await fetch(`${url}/level`)).json()) === level;
    });
  await reachLevel(PREVIOUS_FEATURE_LEVEL);
  const clients = new Clients([url], 'k/');
  for (const upgraded of [['m1'], ['m1', 'm2'], ['m1', 'm2', 'm3']]) {
    await sleep(MIXED_MS);
    await reachLevel(PREVIOUS_FEATURE_LEVEL);
    await redeploy(miniflare, optionsFor(upgraded));
    await eventually('the members serve again', 30_000, () => isHealthy(url));
  }
  await reachLevel(FEATURE_LEVEL);
  await clients.stop();
  expect([...clients.wrong]).toEqual([]);
  expect(clients.calls).toBeGreaterThan(100);
  expect((await call(url, '/v3/maintenance/alarm', {}))['alarms']).toBeUndefined();
});
