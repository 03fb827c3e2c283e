import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { readBackups } from '../../src/browse/backups.ts';
import { backupName } from '../../src/shared/api/backup/backup.ts';
import { allowErrors } from '../support/error_logs.ts';
import { fakeBucket, withDigests } from '../support/testing/bucket.ts';
import { NamedClusterSite, type Network, reliable } from '../support/testing/named_clusters.ts';

const MINUTE_MS = 60_000;
const DAY_MS = 24 * 60 * MINUTE_MS;

/** A deployment with a bucket. */
function open(variables: Readonly<Record<string, string>> = {}, network: Network = reliable) {
  const { names, bucket: BACKUPS, saved } = fakeBucket();
  const host = globalThis as unknown as { loadWorker(globals: { crypto: object }): unknown };
  const { loadWorker } = host;
  host.loadWorker = withDigests(loadWorker);
  const all = { EDGETCD_CLUSTERS: 'open', BACKUPS: BACKUPS as never, ...variables };
  const site = new NamedClusterSite(all, network);
  onTestFinished(() => {
    site.close();
    host.loadWorker = loadWorker;
  });
  const send = async (path: string, body: object, method = 'POST') => {
    const init = { method, body: JSON.stringify(body) };
    return site.clock.hurry(site.fetchAnew(path, init), MINUTE_MS);
  };
  const report = async () => readBackups(await (await send('/metrics', {})).text());
  return { site, clock: site.clock, send, saved, report, names, bucket: BACKUPS };
}

it('saves a backup that is due although the sleeping leader is lost', async () => {
  const { site, clock, send, saved } = open({
    EDGETCD_CLUSTER_TEMPLATE: '{"members":3}',
    EDGETCD_BACKUP_INTERVAL: '1h',
  });
  await send('/clusters/a', {}, 'PUT');
  await send('/clusters/a/v3/kv/put', { key_utf8: 'k' });
  await clock.advance(20 * MINUTE_MS);
  await send('/clusters/a/v3/kv/put', { key_utf8: 'k' });
  const leader = await site.leader('/clusters/a');
  await clock.advance(20 * MINUTE_MS);
  expect(saved('a')).toEqual([2]);
  leader.stop();
  await clock.advance(20 * MINUTE_MS);
  for (let i = 0; i < 300 && saved('a').length === 1; i++) await clock.advance(5_000);
  expect(saved('a')).toEqual([2, 3]);
});

describe.each([1, 3])('a named cluster of %i', (members) => {
  const EDGETCD_CLUSTER_TEMPLATE = JSON.stringify({ members });

  it('keeps an interval that is shorter than the time between shared wakes', async () => {
    const { clock, send, saved } = open({
      EDGETCD_CLUSTER_TEMPLATE,
      EDGETCD_BACKUP_INTERVAL: '1m',
    });
    await send('/clusters/a', {}, 'PUT');
    for (let revision = 2; revision <= 5; revision++) {
      await send('/clusters/a/v3/kv/put', { key_utf8: 'k' });
      await clock.advance(MINUTE_MS + 5_000);
      expect(saved('a').at(-1)).toBe(revision);
    }
  });

  it('saves a backup that was due during a deploy with a wrong setting', async () => {
    allowErrors(/^--election-timeout/);
    const { site, clock, send, saved } = open({ EDGETCD_CLUSTER_TEMPLATE });
    await send('/clusters/a', {}, 'PUT');
    for (const ms of [20 * MINUTE_MS, DAY_MS - 40 * MINUTE_MS]) {
      await send('/clusters/a/v3/kv/put', { key_utf8: 'k' });
      await clock.advance(ms);
    }
    expect(saved('a')).toEqual([2]);
    site.deploy({ ETCD_ELECTION_TIMEOUT: '1' });
    await clock.advance(45 * MINUTE_MS);
    site.deploy({ ETCD_ELECTION_TIMEOUT: '' });
    await clock.advance(30 * MINUTE_MS);
    expect(saved('a')).toEqual([2, 3]);
  });

  it('has no backup before its copy is complete, and one soon after', async () => {
    let calls = 0;
    const { clock, send, saved } = open({ EDGETCD_CLUSTER_TEMPLATE }, async (call, deliver) => {
      // The copy pauses before its second page.
      const isRead = call.to.name.includes('/old/') && call.values[0] === '/v3/kv/range';
      if (isRead && ++calls === 3) await new Promise<void>((done) => clock.after(20_000, done));
      return deliver();
    });
    await send('/clusters/old', {}, 'PUT');
    for (let i = 0; i < 3; i++) {
      const success = Array.from({ length: 100 }, (_, j) => ({
        request_put: { key_utf8: `${i}/${j}` },
      }));
      await send('/clusters/old/v3/kv/txn', { success });
    }
    expect((await send('/clusters/old/copy', { to: 'new' })).status).toBe(201);
    await clock.advance(20 * MINUTE_MS);
    const backups = saved('new');
    const read = await send('/clusters/new/v3/kv/range', { key: 'AA==' });
    const { header } = (await read.json()) as { header: { revision: string } };
    expect(backups).toEqual([Number(header.revision)]);
  });
});

describe('a scheduled backup', () => {
  const KEY = { key_utf8: 'k' };

  it('neither counts nor deletes those of another owner, or of none', async () => {
    const { clock, send, names } = open({ EDGETCD_BACKUP_RETENTION: '1h' });
    const others = [0, 1_000, clock.nowMs()].flatMap((atMs) =>
      ['', 'f'.repeat(16)].map((owner) => backupName('edgetcd', atMs, 'r9-1', owner)),
    );
    for (const name of others) names.add(name);
    await send('/v3/kv/put', KEY);
    await clock.advance(20 * MINUTE_MS);
    expect([...names]).toEqual([...others, expect.stringContaining('-r2-')]);
  });

  it.each([0, 10001, 10043])('repeats a request after the error %i', async (code) => {
    const { clock, send, names, bucket } = open({ EDGETCD_QUIESCE_AFTER: '0' });
    for (const method of ['list', 'put'] as const) {
      vi.spyOn(bucket, method).mockRejectedValueOnce(new Error(`${method}: try again (${code})`));
    }
    await send('/v3/kv/put', KEY);
    await clock.advance(10_000);
    expect(names.size).toBe(1);
  });

  it.each(['m1=do://m1', 'm1=do://m1,m2=do://m2,m3=do://m3'])(
    'of %s shows its failure until it succeeds',
    async (ETCD_INITIAL_CLUSTER) => {
      const { site, clock, send, report, bucket } = open({ ETCD_INITIAL_CLUSTER });
      const put = vi.spyOn(bucket, 'put').mockRejectedValue(new Error('put: denied (10003)'));
      while (!(await send('/v3/kv/put', KEY)).ok) await clock.advance(1_000);
      await clock.advance(60 * MINUTE_MS);
      site.deploy({});
      expect((await report())?.text).toMatch(/has failed \d times and is \d+ minutes late/);
      put.mockRestore();
      await clock.advance(2 * DAY_MS);
      expect(await report()).toEqual({ isHealthy: true, text: expect.stringContaining('UTC') });
    },
  );

  it('follows a write although the only member is reset before it falls asleep', async () => {
    const { site, clock, send, names } = open();
    await send('/v3/kv/put', KEY);
    await clock.advance(60 * MINUTE_MS);
    await send('/v3/kv/put', KEY);
    site.deploy({});
    await clock.advance(DAY_MS);
    expect([...names].at(-1)).toContain('-r3-');
  });

  it('that resets the member does not start again with it', async () => {
    const { site, clock, send, report, bucket } = open({ EDGETCD_QUIESCE_AFTER: '0' });
    const put = vi.spyOn(bucket, 'put').mockReturnValue(new Promise(() => {}));
    for (let restarts = 0; restarts < 3; restarts++) {
      await send('/v3/kv/put', KEY);
      await clock.advance(5_000);
      site.deploy({});
    }
    expect(put).toHaveBeenCalledTimes(1);
    expect((await report())?.text).toContain('has failed once');
    await clock.advance(21 * MINUTE_MS);
    expect(put).toHaveBeenCalledTimes(2);
  });
});
