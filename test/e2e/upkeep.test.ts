import { afterEach, describe, expect, it } from 'vitest';
import { must } from '../../src/shared/lib/assert.ts';
import { allowErrors } from '../support/error_logs.ts';
import {
  CallFailed,
  call,
  caughtUp,
  currentRevision,
  encode,
  get,
  leaderAmong,
  put,
} from './client.ts';
import { eventually, freeFirstPort, Workshop } from './cluster.ts';
import { damageKey, overwritePages, setSchema } from './databases.ts';

const workshop = new Workshop();
afterEach(() => workshop.clear());

const FULL = /etcdserver: mvcc: database space exceeded/;
const CORRUPT = /etcdserver: corrupt cluster/;

async function refusal(attempt: Promise<unknown>): Promise<string> {
  try {
    await attempt;
    return 'it was done';
  } catch (error) {
    if (error instanceof CallFailed) return error.message;
    throw error;
  }
}

/** Why a member is not healthy. */
async function health(url: string): Promise<string> {
  const { reason } = (await (await fetch(`${url}/health`)).json()) as { reason: string };
  return reason;
}

type Alarm = { readonly memberID?: string; readonly alarm: string };

async function alarms(url: string): Promise<readonly Alarm[]> {
  const answer = await call(url, '/v3/maintenance/alarm', {});
  return (answer['alarms'] ?? []) as Alarm[];
}

describe('a full database', () => {
  it('rejects writes, and accepts them again after compact, defragment and disarm', {
    tags: ['nightly'],
    timeout: 120_000,
  }, async () => {
    const quota = 8 * 1024 * 1024;
    const cluster = await workshop.launch({
      dataDir: workshop.dataDir(),
      port: await freeFirstPort(),
      env: { ETCD_QUOTA_BACKEND_BYTES: String(quota) },
    });
    const [url = '', other = ''] = cluster.endpoints;
    const value = 'x'.repeat(200_000);
    let last = '';
    for (let i = 0; i < 100 && last === ''; i++) {
      const message = await refusal(put(url, `key${i % 4}`, value));
      if (FULL.test(message)) last = message;
    }
    expect(last).toMatch(FULL);
    // The alarm is in the log, so every member rejects writes from then on, whatever its own size.
    expect(await alarms(other)).toMatchObject([{ alarm: 'NOSPACE' }]);
    const grant = () => call(other, '/v3/lease/grant', { TTL: '60' });
    expect(await refusal(put(other, 'small', '1'))).toMatch(FULL);
    expect(await refusal(grant())).toMatch(FULL);
    expect(await get(other, 'key1')).toBe(value);
    await call(other, '/v3/kv/deleterange', { key: encode('key0') });

    const revision = String(await currentRevision(url));
    await call(url, '/v3/kv/compaction', { revision, physical: true });
    // A member can free the space of a compaction only after it has applied it.
    await caughtUp(cluster.endpoints);
    for (const endpoint of cluster.endpoints) {
      await call(endpoint, '/v3/maintenance/defragment', {});
      const { dbSize } = await call(endpoint, '/v3/maintenance/status', {});
      expect(Number(dbSize)).toBeLessThan(quota / 2);
    }
    expect(await refusal(put(url, 'small', '1'))).toMatch(FULL);
    // Each member without enough space has raised its own alarm.
    const raised = await alarms(url);
    expect(raised.length).toBeGreaterThan(0);
    for (const alarm of raised) {
      await call(url, '/v3/maintenance/alarm', { action: 'DEACTIVATE', ...alarm });
    }
    expect(await alarms(other)).toEqual([]);
    for (let i = 0; i < 10; i++) await put(url, `key${i % 4}`, value);
    await grant();
  });
});

describe('a corrupt row', () => {
  it('is detected by a comparison of the members, which then reject every change', async () => {
    const dataDir = workshop.dataDir();
    const port = await freeFirstPort();
    const first = await workshop.launch({ dataDir, port });
    const url = must(first.endpoints[0], 'an endpoint');
    for (let i = 0; i < 20; i++) await put(url, `key${i}`, 'a value of some length');
    await caughtUp(first.endpoints);
    // Flushes the state that is only in memory.
    for (const endpoint of first.endpoints) {
      await call(endpoint, '/v3/maintenance/defragment', {});
    }
    const third = must(first.endpoints[2], 'an endpoint');
    const { header } = await call(third, '/v3/maintenance/status', {});
    const memberID = (header as { member_id: string }).member_id;
    await first.stop();
    await damageKey(dataDir, 'm3', 'key7');

    const compared = { ETCD_CORRUPT_CHECK_TIME: '500ms' };
    const second = await workshop.launch({ dataDir, port, env: compared });
    await eventually('the alarm is raised', 30_000, async () => {
      // While there is no leader, the read of the alarms fails.
      return (await alarms(url).catch(() => [])).length > 0;
    });
    expect(await alarms(url)).toEqual([{ memberID, alarm: 'CORRUPT' }]);
    expect(await refusal(put(url, 'key', '1'))).toMatch(CORRUPT);
    expect(await refusal(call(url, '/v3/lease/grant', { TTL: '60' }))).toMatch(CORRUPT);
    expect(await get(url, 'key7')).toBe('a value of some length');

    await second.stop();

    // With this option, the member detects the damage at its start, and does not serve.
    const env = { ETCD_EXPERIMENTAL_INITIAL_CORRUPT_CHECK: 'true' };
    const last = await workshop.launch({ dataDir, port, env });
    // At its first start there may have been no other member to compare with.
    if (!last.output.includes('m3 does not serve')) last.killMember('m3');
    await last.waitFor(/m3 does not serve: .*checkInitialHashKV failed/, 30_000);
    expect(await health(third)).toMatch(/checkInitialHashKV failed: the other members have other/);
  }, 120_000);
});

describe('data of an earlier release', () => {
  it('is not modified, and npm start explains how to proceed', {
    tags: ['nightly'],
    timeout: 150_000,
  }, async () => {
    const dataDir = workshop.dataDir();
    const port = await freeFirstPort();
    const first = await workshop.launch({ dataDir, port });
    await put(must(first.endpoints[0], 'an endpoint'), 'kept', 'yes');
    await first.stop();

    // One member with an unknown schema: it reports the reason, and the others serve.
    await setSchema(dataDir, 'm3', 1);
    const second = await workshop.launch({ dataDir, port });
    await second.waitFor(/m3 does not serve: .*earlier release.*copy its keys/, 30_000);
    const [url = '', , third = ''] = second.endpoints;
    expect(await health(third)).toMatch(/schema version 1, this one knows 2/);
    expect(await get(url, 'kept')).toBe('yes');
    await second.stop();

    // All members: the command fails at once.
    for (const member of ['m1', 'm2']) await setSchema(dataDir, member, 1);
    const refused = workshop.run(['--data-dir', dataDir, '--port', String(port)]);
    await refused.waitFor(/no member serves; the reasons are above/, 40_000);
    expect(await refused.exited).not.toBe(0);

    // The matching release finds its data unchanged.
    for (const member of ['m1', 'm2', 'm3']) await setSchema(dataDir, member, 2);
    const again = await workshop.launch({ dataDir, port });
    expect(await get(must(again.endpoints[2], 'an endpoint'), 'kept')).toBe('yes');
    await again.stop();

    // A database that SQLite cannot read: the supervisor stops the member once and reports the
    // reason.
    allowErrors(/SQLITE_NOTADB/);
    overwritePages(dataDir, 'm3');
    const damaged = await workshop.launch({ dataDir, port });
    await damaged.waitFor(/m3 does not serve: the database in .* is damaged .*: remove/, 30_000);
    expect(await health(must(damaged.endpoints[2], 'an endpoint'))).toMatch(/is damaged/);
    expect(await get(must(damaged.endpoints[0], 'an endpoint'), 'kept')).toBe('yes');
    expect(damaged.output).not.toMatch(/m3 .*starting again/);
  });
});

describe('automatic compaction', () => {
  it('removes revisions older than its retention, also after the leader is killed', {
    tags: ['nightly'],
    timeout: 90_000,
  }, async () => {
    const cluster = await workshop.launch({
      dataDir: workshop.dataDir(),
      port: await freeFirstPort(),
      env: { ETCD_AUTO_COMPACTION_MODE: 'periodic', ETCD_AUTO_COMPACTION_RETENTION: '2s' },
    });
    const [url = ''] = cluster.endpoints;
    const compacted = async (): Promise<number> => {
      const answer = await call(url, '/v3/maintenance/hashkv', {});
      return Number(answer['compact_revision']);
    };
    const writeUntilAbove = (revision: number) =>
      eventually(`compaction above ${revision}`, 30_000, async () => {
        await refusal(put(url, 'key', 'value'));
        return (await compacted()) > revision;
      });
    await writeUntilAbove(1);
    const at = await leaderAmong(cluster.endpoints);
    await cluster.killAndAwaitReturn(must(cluster.names[at], 'a leader'));
    await writeUntilAbove(await compacted());
  });
});
