import { afterAll, expect, it, vi } from 'vitest';
import { batchLimits } from '../../src/shared/config/batches.ts';
import { NamedClusterSite, reliable, type Target } from '../support/testing/named_clusters.ts';

// As in production. Without this flag, requests share no batch.
const compatibilityFlags = { handle_cross_request_promise_resolution: true };
vi.stubGlobal('Cloudflare', { compatibilityFlags });

const site = new NamedClusterSite({ EDGETCD_CLUSTERS: 'open' }, reliable);
afterAll(() => site.close());
const gateway = site.openGateway();
/** With the platform's context, the calls of several requests share a batch. */
const context = { waitUntil() {} } as Target;

/** Sends concurrent requests to a named cluster. */
async function all(cluster: string, method: string, requests: object[]): Promise<number[]> {
  const send = async (request: object) => {
    const init = { method: 'POST', body: JSON.stringify(request) };
    const response = await gateway.fetch(`/clusters/${cluster}/v3/kv/${method}`, init, context);
    await response.text();
    return response.status;
  };
  const sent = Promise.all(requests.map(send));
  // Until the member's last timer has run: whether a scrape saves the usage depends on that.
  await site.clock.advance(4_000);
  return sent;
}

it('a read that leaves its batch counts once towards the limit on requests', async () => {
  const body = JSON.stringify({ limits: { requests_per_second: 4 } });
  await gateway.fetch('/clusters/limited', { method: 'PUT', body });
  const key = { key_utf8: 'large' };
  const value_utf8 = 'x'.repeat(batchLimits.replyCharsMax / 2);
  expect(await all('limited', 'put', [{ ...key, value_utf8 }])).toEqual([200]);
  expect(await all('limited', 'range', Array(4).fill(key))).toEqual(Array(4).fill(200));
});

it('a read that the limit on requests has refused does not come again', async () => {
  const reads = Array(8).fill({ key_utf8: 'large', serializable: true });
  expect(await all('limited', 'range', reads)).toEqual([200, 200, 200, 200, 429, 429, 429, 429]);
});

it('the bill has a Worker request for each request that has shared a batch', async () => {
  const usage = async (): Promise<{ worker: number; requests: number }> => {
    const member = site.objectsOf('billed')[0]?.stub(gateway.isolate);
    // A scrape saves the exact counts, which an eviction would leave to an estimate.
    await member?.inspect('/metrics', '');
    return JSON.parse((await member?.inspect('/usage', ''))?.body ?? '').month;
  };
  await all('billed', 'put', [{ key_utf8: 'a' }]);
  const before = await usage();
  await all('billed', 'put', Array(20).fill({ key_utf8: 'a' }));
  const after = await usage();
  expect(after.requests - before.requests).toBeLessThan(10);
  // And both scrapes. The first alone was not worth the row that would have saved it.
  expect(after.worker - before.worker).toBe(20 + 2);
});
