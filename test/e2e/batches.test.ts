import { fileURLToPath } from 'node:url';
import type { Miniflare } from 'miniflare';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { Etcd } from '../../src/client/index.ts';
import { bundleWorker } from '../../src/node/supervisor/bundle.ts';
import { bundledDeployment } from '../support/deployment.ts';
import { launchMiniflare } from '../support/miniflare.ts';

let miniflare: Miniflare;
let url = '';

beforeAll(async () => {
  const script = await bundleWorker(fileURLToPath(new URL('batches_worker.ts', import.meta.url)));
  const base = await bundledDeployment('app');
  const durableObjects = { ...base.durableObjects, ROOM: { className: 'Room', useSQLite: true } };
  const app = { ...base, script, durableObjects, serviceBindings: { SELF: 'app' } };
  miniflare = launchMiniflare({ workers: [app] });
  url = (await miniflare.ready).origin;
  using etcd = new Etcd({ endpoints: [url], timeoutMs: 30_000 });
  for (let i = 0; i < 10; i++) await etcd.put(`k${i}`, `${i}`);
});
afterAll(() => miniflare.dispose());

it.each(['embedded', 'context', 'service'])(
  'ten concurrent gets cost one call: %s binding',
  async (way) => {
    const response = await fetch(`${url}/ten-gets/${way}`);
    expect(await response.json()).toEqual({ values: '0123456789', calls: 1 });
  },
);

it('concurrent requests get their own results, also beside clients that hang up', async () => {
  using etcd = new Etcd({ endpoints: [url], timeoutMs: 30_000, idempotency: false });
  const count = async (key: string) => {
    for (let n = 1; n <= 10; n++) {
      const signal = AbortSignal.timeout(n % 4);
      const impatient = etcd.increment('other', 1, { signal }).exec();
      void impatient.catch(() => {});
      expect((await etcd.increment(key)).value).toBe(n);
      expect(await etcd.get(key)).toBe(`${n}`);
    }
  };
  await Promise.all(Array.from({ length: 32 }, (_, i) => count(`n${i}`)));
});

it('requests that share a client take turns at an update', async () => {
  const add = async () => Number(await (await fetch(`${url}/add`)).text());
  const sums = await Promise.all(Array.from({ length: 40 }, add));
  expect(sums.sort((a, b) => a - b)).toEqual(sums.map((_, i) => i + 1));
});

// Another request's promise does not wake such an object, so a wait for one would end in a reset.
it.each(['updates', 'shared-client', 'shared-batches', 'large-values'])(
  'objects of an app start together, with %s in blockConcurrencyWhile',
  async (way) => {
    expect(await (await fetch(`${url}/start-rooms/${way}`)).json()).toEqual({ started: 8 });
  },
);
