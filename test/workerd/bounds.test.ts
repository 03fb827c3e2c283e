import { evictDurableObject, runInDurableObject } from 'cloudflare:test';
import { env, exports } from 'cloudflare:workers';
import { describe, expect, it } from 'vitest';
import { type ClusterOptions, Etcd } from '../../src/client/index.ts';
import { logBudget } from '../../src/shared/config/disk.ts';

const deployment = new Etcd({ binding: exports.default });

/** A named cluster of one member, which falls asleep a second after its last request. */
async function loneCluster(name: string, options: ClusterOptions = {}) {
  await deployment.clusters.create(name, { members: 1, ...options });
  const member = () => env.MEMBER.getByName(`edgetcd/clusters/${name}/m1`);
  return {
    etcd: deployment.cluster(name),
    /** Waits until the cluster sleeps. */
    evict: () => evictDurableObject(member()),
    databaseBytes: () => runInDurableObject(member(), (_, { storage }) => storage.sql.databaseSize),
    rowsRead: async () => {
      const { body } = await member().inspect('/metrics', '');
      return Number(/^edgetcd_storage_rows_read_total (\d+)$/m.exec(body)?.[1]);
    },
  };
}

describe.concurrent('a member', () => {
  const quota = 2_000_000;
  const { segmentBytes } = logBudget(quota);
  const value = 'v'.repeat(200_000);

  it('keeps its log small while keys are compacted and instances end', async () => {
    const { etcd, evict, databaseBytes } = await loneCluster('small', { limits: { bytes: quota } });
    for (let round = 0; round < 2; round++) {
      for (let i = 0; i < 12; i++) {
        const { revision } = await etcd.put('key', value);
        await etcd.maintenance.compact(revision, { physical: true });
      }
      expect(await databaseBytes()).toBeLessThan(2 * segmentBytes + 3 * value.length);
      await evict();
    }
    const { dbSize } = await etcd.maintenance.status();
    expect(Number(dbSize)).toBeGreaterThan(value.length);
    expect(Number(dbSize)).toBeLessThan(2 * value.length);
  });

  it('drops the entries of writes that had no effect', async () => {
    const { etcd, databaseBytes } = await loneCluster('void', { limits: { bytes: quota } });
    for (let i = 0; i < 20; i++) await etcd.delete().key(value);
    expect(await databaseBytes()).toBeLessThan(2 * segmentBytes + value.length);
  });

  it('reads at most 200 rows when it wakes, after many writes and with many leases', async () => {
    const { etcd, evict, rowsRead } = await loneCluster('old');
    for (let i = 0; i < 250; i++) await etcd.put(`key${i % 20}`, 'value');
    const grant = () => etcd.call('/v3/lease/grant', { TTL: 3_600 });
    await Promise.all(Array.from({ length: 250 }, grant));
    await evict();
    const before = await rowsRead();
    expect(await etcd.get('key1').string()).toBe('value');
    // The get alone would leave the member asleep, and its meter would only sample it.
    await etcd.call('/v3/cluster/member/list', {});
    await etcd.put('key1', 'value');
    const read = (await rowsRead()) - before;
    expect(read).toBeGreaterThan(0);
    expect(read).toBeLessThanOrEqual(200);
  });
});
