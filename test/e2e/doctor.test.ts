import { fileURLToPath } from 'node:url';
import { it } from 'vitest';
import { Etcd } from '../../src/client/index.ts';
import { bundleWorker } from '../../src/node/supervisor/bundle.ts';
import { bundledDeployment } from '../support/deployment.ts';
import { launchMiniflare } from '../support/miniflare.ts';
import { runEdgetcd } from './edgetcd.ts';

const script = await bundleWorker(fileURLToPath(new URL('doctor_worker.ts', import.meta.url)));
const deployment = { ...(await bundledDeployment('edgetcd')), script };

async function withDeployment(use: (url: string, etcd: Etcd) => Promise<void>): Promise<void> {
  const options = { workers: [deployment] };
  const miniflare = launchMiniflare(options);
  try {
    const { origin } = await miniflare.ready;
    using etcd = new Etcd({ endpoints: [origin], timeoutMs: 30_000 });
    await etcd.put('mine', '1');
    await use(origin, etcd);
  } finally {
    await miniflare.dispose();
  }
}

const thorough = (url: string) => runEdgetcd(url, ['doctor', '--thorough', '--silence=1s']);

it.concurrent('the thorough check passes, and leaves nothing behind', ({ expect }) =>
  withDeployment(async (url, etcd) => {
    const { output, code } = await thorough(url);
    expect([code, output]).toEqual([0, expect.not.stringContaining('FAIL')]);
    for (const part of [
      'put: ',
      'WebSocket: ',
      'one holder',
      'clocks: ',
      "SQLite's clock runs",
      'slashes in a URL arrive unchanged',
      '32 levels or more',
      '1001 calls or more',
      'is stored',
      'expired',
      'members sleep',
      'without heartbeats gets an event',
    ]) {
      expect(output).toContain(part);
    }
    expect(await etcd.getAll().keys()).toEqual(['mine']);
    expect((await etcd.call('/v3/lease/leases', {})).leases).toEqual([]);
  }));

it.concurrent('the thorough check names a missing quorum', ({ expect }) =>
  withDeployment(async (url) => {
    await fetch(`${url}/lose-two`);
    const { output, code } = await thorough(url);
    expect([code, output]).toEqual([1, expect.stringMatching(/^FAIL .* quorum/m)]);
  }));
