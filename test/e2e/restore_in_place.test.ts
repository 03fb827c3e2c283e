import { join } from 'node:path';
import { afterEach, describe, expect, it } from 'vitest';
import { DeploymentClient } from '../../src/cli/snapshot/deployment_client.ts';
import { openSnapshot } from '../../src/cli/snapshot/open_snapshot.ts';
import { cancelRestore, restoreDeployment } from '../../src/cli/snapshot/restore_deployment.ts';
import { mostUpToDate } from '../../src/cli/snapshot/save_snapshot.ts';
import { snapshotBytes } from '../../src/cli/snapshot/snapshot_bytes.ts';
import { Console } from '../../src/node/common/console.ts';
import { must } from '../../src/shared/lib/assert.ts';
import { bundledDeployment } from '../support/deployment.ts';
import { allowErrors } from '../support/error_logs.ts';
import { launchMiniflare } from '../support/miniflare.ts';
import { call, currentRevision, encode, get, put } from './client.ts';
import { eventually, freeFirstPort, Workshop } from './cluster.ts';
import { runEdgetcd } from './edgetcd.ts';

const TOKEN = 'of the operator';
const BUMP = 1_000_000;
const silent = new Console('error', { write: () => {} }, { write: () => {} });

const workshop = new Workshop();
afterEach(() => workshop.clear());

const clusterId = async (url: string): Promise<unknown> => {
  const { header } = await call(url, '/v3/cluster/member/list', {});
  return (header as { cluster_id: string }).cluster_id;
};

describe('a restore in place', () => {
  it('can be repeated after an interruption, and serves no data before it is complete', async () => {
    const options = { dataDir: workshop.dataDir(), port: await freeFirstPort() };
    const cluster = await workshop.launch({ ...options, env: { EDGETCD_OPERATOR_TOKEN: TOKEN } });
    const { endpoints } = cluster;
    const url = must(endpoints[0], 'an endpoint');
    await put(url, 'key', 'old');
    const file = join(workshop.dataDir(), 'backup.db');
    expect(await runEdgetcd(url, ['snapshot', file])).toMatchObject({ code: 0 });
    const lastRevision = await put(url, 'key', 'new');
    const idBefore = await clusterId(url);
    const client = new DeploymentClient(endpoints, TOKEN);

    const damaged = { chunks: () => [new Uint8Array(9)], title: '', close: () => {} };
    await expect(restoreDeployment(client, damaged, 0, silent)).rejects.toThrow(
      /The members continue with the data that they had/,
    );
    await eventually('the old data', 20_000, async () => {
      return (await get(url, 'key').catch(() => null)) === 'new';
    });

    // The operator's program is killed after the first member has the restored data.
    const snapshot = openSnapshot(file, false);
    const id = '0123456789abcdef'.repeat(2);
    const members = JSON.stringify((await client.members())[0]?.members);
    for (const name of ['m1', 'm2', 'm3']) {
      await eventually(`${name} stops`, 20_000, async () => {
        const { stoppedBy } = await client.step(name, { step: 'stop', id }, members);
        return stoppedBy[0] === id;
      });
      for (const { bytes } of snapshotBytes(snapshot)) {
        const query = { step: 'write', id, at: '0', last: 'true' };
        expect(await client.step(name, query, bytes)).toMatchObject({ isComplete: true });
      }
    }
    // A member that restarts while others receive the backup still has it.
    cluster.killMember('m1');
    await eventually('m1 is back', 30_000, async () => {
      return (await client.status('m1').catch(() => null))?.isComplete === true;
    });
    await client.step('m1', { step: 'install', id });
    for (const endpoint of endpoints) {
      await expect(get(endpoint, 'key')).rejects.toThrow(/503/);
    }
    await expect(cancelRestore(client)).rejects.toThrow(/run the command again/);

    await restoreDeployment(client, snapshot, BUMP, silent);
    // A second restore must not return to revisions that clients have seen after the first.
    await put(url, 'key', 'between');
    const seenRevision = await currentRevision(url);
    const key = encode('key');
    const watchFrom = (revision: number) => {
      const body = JSON.stringify({ create_request: { key, start_revision: String(revision) } });
      return fetch(`${url}/v3/watch`, { method: 'POST', body });
    };
    const watched = (await watchFrom(seenRevision + 1)).text().catch(String);
    await restoreDeployment(client, snapshot, BUMP, silent);
    // An open watch ends with etcd's error, and not with a broken connection.
    expect(await watched).toContain('etcdserver: server stopped');
    snapshot.close();
    expect(await currentRevision(url)).toBeGreaterThanOrEqual(seenRevision + BUMP - 1);
    for (const endpoint of endpoints) expect(await get(endpoint, 'key')).toBe('old');
    expect(await clusterId(url)).not.toBe(idBefore);
    // A client that continues its watch notices that the history is another one.
    const response = await watchFrom(lastRevision + 1);
    const lines = must(response.body, 'a stream').pipeThrough(new TextDecoderStream());
    let received = '';
    for await (const line of lines) {
      received += line;
      if (received.includes('canceled')) break;
    }
    expect(received).toMatch(/"canceled":true,"compact_revision":"\d+"/);

    await put(url, 'key', 'later');
    await cluster.stop();
    await workshop.launch(options);
    expect(await get(url, 'key')).toBe('later');
  }, 180_000);

  it('takes the latest backup from the bucket of a deployment, also for added members', async () => {
    allowErrors(/permanently removed/);
    const directory = workshop.dataDir();
    const deployment = await bundledDeployment('edgetcd');
    const bindings = { EDGETCD_OPERATOR_TOKEN: TOKEN, EDGETCD_BACKUP_INTERVAL: '1s' };
    const start = async () => {
      const miniflare = launchMiniflare({
        ...deployment,
        bindings: { ...deployment.bindings, ...bindings },
        r2Buckets: ['BACKUPS'],
        resourcePersistencePath: directory,
      });
      return { miniflare, url: (await miniflare.ready).origin };
    };
    const { miniflare, url } = await start();
    try {
      await eventually('writable', 20_000, () => put(url, 'key', 'old').then(Boolean, () => false));
      await call(url, '/v3/cluster/member/add', { peerURLs: ['do://m4'] });
      const { members } = await call(url, '/v3/cluster/member/list', {});
      const m1 = (members as { ID: string; name: string }[]).find(({ name }) => name === 'm1');
      await eventually('m1 leaves', 30_000, () =>
        call(url, '/v3/cluster/member/remove', { ID: m1?.ID }).then(Boolean, () => false),
      );
      const client = new DeploymentClient([url], TOKEN);
      await eventually('m1 knows', 30_000, async () => (await client.status('m1')).isOut === true);
      const saved = async () => (await client.backups()).flatMap(({ backups }) => backups);
      const since = (await saved()).length;
      // Without a change after the last backup there is no other one.
      await put(url, 'key', 'old');
      await eventually('a backup', 60_000, async () => (await saved()).length > since);
      await put(url, 'key', 'new');
      const backup = must((await saved()).at(-1), 'a backup').name;
      await restoreDeployment(client, { backup }, BUMP, silent);
      expect(await get(url, 'key')).toBe('old');
    } finally {
      await miniflare.dispose();
    }
    // A new gateway knows the members from the variables only, which name m1.
    const next = await start();
    try {
      // The log of m1 is the longest, but it ends before the restore.
      const { found } = await new DeploymentClient([next.url], TOKEN).survivors();
      expect(found.map(({ name }) => name)).toContain('m1');
      expect(mostUpToDate(found)?.name).toMatch(/m[234]/);
      await eventually('served', 20_000, async () => {
        return (await get(next.url, 'key').catch(() => null)) === 'old';
      });
      const statuses = await new DeploymentClient([next.url], TOKEN).members();
      expect(statuses.map(({ name }) => name).sort()).toEqual(['m2', 'm3', 'm4']);
      expect(statuses.map(({ problem }) => problem)).toEqual([null, null, null]);
      const init = { method: 'POST', body: '{}', headers: { 'x-etcd-endpoint': 'm4' } };
      expect((await fetch(`${next.url}/v3/maintenance/status`, init)).status).toBe(200);
    } finally {
      await next.miniflare.dispose();
    }
  }, 180_000);
});
