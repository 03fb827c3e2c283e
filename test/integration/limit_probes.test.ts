import { expect, it, onTestFinished } from 'vitest';
import { LIMITS_QUERY } from '../../src/shared/api/limit_probes.ts';
import { NamedClusterSite, reliable } from '../support/testing/named_clusters.ts';

it("the probes of limits use objects in the deployment's jurisdiction", async () => {
  const site = new NamedClusterSite({}, reliable);
  onTestFinished(() => site.close());
  const probe = async () => {
    const response = await site.clock.hurry(site.fetchAnew(`/version?${LIMITS_QUERY}`), 60_000);
    expect(response.status).toBe(200);
    return site.objects.length;
  };
  const unrestricted = await probe();
  site.deploy({ EDGETCD_JURISDICTION: 'eu' });
  // A name means another object in each jurisdiction.
  expect([unrestricted, await probe()]).toEqual([3, 6]);
});
