import { afterEach, expect, it, vi } from 'vitest';
import { FakeMembers } from '../../../../test/support/gateway/fake_members.ts';

afterEach(() => vi.unstubAllGlobals());

it('a gateway is unavailable while the process with the named clusters is dead', async () => {
  const fetch = vi.fn().mockRejectedValue(new Error('Network connection lost.'));
  vi.stubGlobal('fetch', fetch);
  const members = new FakeMembers({ EDGETCD_CLUSTERS_URL: 'http://first.test' });
  const response = await members.post('/clusters/a/v3/kv/put');
  expect(response.status).toBe(503);
  expect(await response.json()).toMatchObject({ code: 14 });
  expect(fetch).toHaveBeenCalledOnce();
});
