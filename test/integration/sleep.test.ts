import { describe, expect, it, onTestFinished } from 'vitest';
import type { ClusterOptions } from '../../src/testing/api.ts';
import { builtModule } from '../support/testing/build.ts';

const { createCluster } = await builtModule();
const MINUTE_MS = 60_000;

async function started(members: 1 | 3, variables: ClusterOptions['variables'] = {}) {
  const cluster = await createCluster({ members, variables });
  onTestFinished(() => cluster.close());
  return { clock: cluster.clock, etcd: cluster.client() };
}

describe.each([1, 3] as const)('a sleeping cluster of %i', (members) => {
  it('keeps the history of lone writes for the retention, and no longer', async () => {
    const { clock, etcd } = await started(members, { ETCD_AUTO_COMPACTION_RETENTION: '1h' });
    await etcd.put('key', 'old');
    const revision = (await etcd.get('key').kv())?.modRevision ?? 0;
    const old = () => etcd.get('key').revision(revision);
    await clock.advance(300 * MINUTE_MS);
    await etcd.put('key', 'new');
    await clock.advance(50 * MINUTE_MS);
    expect(await old()).toBe('old');
    await clock.advance(100 * MINUTE_MS);
    await expect(old()).rejects.toThrow('compacted');
  });
});
