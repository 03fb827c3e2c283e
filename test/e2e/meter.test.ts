// @module-tag nightly, because platform_rules.test.ts covers the meter.

import { setTimeout as sleep } from 'node:timers/promises';
import { expect, it, onTestFinished } from 'vitest';
import { Etcd } from '../../src/client/index.ts';
import { billing } from '../../src/shared/config/prices.ts';
import { bundledDeployment } from '../support/deployment.ts';
import { launchMiniflare } from '../support/miniflare.ts';
import { builtModule } from '../support/testing/build.ts';

const { createCluster } = await builtModule();

/** Expiries that keep three members awake, and one that comes after their eviction. */
const TTLS_SECONDS = [3, 7, 11, 15, 45];
const RUN_MS = 60_000;

/** What the members' meter adds for these expiries. */
async function measure(etcd: Etcd, pass: (ms: number) => Promise<void>) {
  const read = async () => {
    const text = await etcd.maintenance.metrics();
    const used = (kind: string) =>
      Number(text.split(`edgetcd_deployment_month_usage{kind="${kind}"} `)[1]?.split('\n')[0]);
    return { seconds: used('duration') / billing.objectGigabytes, rows: used('rows_written') };
  };
  await etcd.put('started', '');
  await pass(12_000);
  const before = await read();
  for (const TTL of TTLS_SECONDS) await etcd.call('/v3/lease/grant', { TTL });
  await pass(RUN_MS);
  const after = await read();
  return { seconds: after.seconds - before.seconds, rows: after.rows - before.rows };
}

it("the meter of a test cluster agrees with workerd's", async () => {
  const options = { ...(await bundledDeployment('edgetcd')) };
  const miniflare = launchMiniflare(options);
  onTestFinished(() => miniflare.dispose());
  const etcd = new Etcd({ endpoints: (await miniflare.ready).origin, timeoutMs: 30_000 });
  onTestFinished(() => etcd.close());
  const real = await measure(etcd, sleep);
  await using cluster = await createCluster();
  const imitated = await measure(cluster.client(), (ms) => cluster.clock.advance(ms));
  console.log({ real, imitated });
  for (const name of ['seconds', 'rows'] as const) {
    expect(imitated[name] / real[name], name).toBeGreaterThan(0.75);
    expect(imitated[name] / real[name], name).toBeLessThan(1.33);
  }
}, 180_000);
