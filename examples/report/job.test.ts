import { type Cluster, createCluster } from 'edgetcd/testing';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { FencedReports } from './fenced_reports.ts';
import { type Reports, report } from './job.ts';

const auth = { username: 'root', password: 'secret' };
let cluster: Cluster;
beforeAll(async () => {
  cluster = await createCluster({
    variables: { ETCD_ROOT_PASSWORD: 'secret', ALLOW_NONE_AUTHENTICATION: '' },
  });
});
afterAll(() => cluster.close());

/** Reports in memory. */
function openReports() {
  const rows = new Map<string, unknown>();
  const store = new FencedReports({
    get: <T>(key: string) => rows.get(key) as T | undefined,
    put: (key, value) => rows.set(key, value),
  });
  const write: Reports['write'] = async (...report) => store.write(...report);
  return { store, write };
}

it('writes a report once, although two machines start the job', async () => {
  const reports = openReports();
  const run = () => report(cluster.client({ auth }), reports, '2026-12-01');
  const results = await Promise.all([run(), run()]);
  expect(results.filter((result) => result === 'written')).toHaveLength(1);
  expect(await run()).toBe('written before');
  expect(reports.store.read('2026-12-01')).toBe('the report of 2026-12-01');
});

it('rejects a machine that was paused until it had lost the lock', async () => {
  const reports = openReports();
  const etcd = cluster.client({ auth });
  const paused = await etcd.lock('report').ttl(10).acquire();
  // A paused process does not renew its lease.
  paused.lease.release();
  await cluster.clock.advance(15_000);
  expect(await report(cluster.client({ auth }), reports, '2026-12-02')).toBe('written');
  await expect(reports.write(paused.fencingToken, '2026-12-02', 'old')).rejects.toThrow('is lost');
  expect(reports.store.read('2026-12-02')).toBe('the report of 2026-12-02');
});
