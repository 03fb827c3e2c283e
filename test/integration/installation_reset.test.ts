import { describe, expect, it, onTestFinished } from 'vitest';
import { DeploymentClient } from '../../src/cli/snapshot/deployment_client.ts';
import { restoreDeployment } from '../../src/cli/snapshot/restore_deployment.ts';
import { allowErrors } from '../support/error_logs.ts';
import { Single } from '../support/state/single.ts';
import { OPERATOR_TOKEN, releaseOf, Site } from '../support/testing/site.ts';

/** One transaction frees the whole old state, which has taken the platform too long. */

const release = await releaseOf();
const NAMES = ['m1', 'm2', 'm3'];
const KEYS = 40;

async function filled(members: number) {
  allowErrors(/the instance of this member has ended/);
  const site = new Site(release, members, {
    ETCD_ROOT_PASSWORD: 'secret',
    // It flushes after 256 KiB.
    ETCD_QUOTA_BACKEND_BYTES: '4000000',
    ETCD_SNAPSHOT_COUNT: '5',
    ETCD_SNAPSHOT_CATCHUP_ENTRIES: '5',
  });
  onTestFinished(() => site[Symbol.asyncDispose]());
  const etcd = site.client({ auth: { username: 'root', password: 'secret' } });
  const write = async (prefix: string) => {
    for (let i = 0; i < KEYS; i++) {
      await site.hurry(etcd.put(`${prefix}${i}`, 'v'.repeat(20_000)));
      await site.clock.advance(200);
    }
  };
  await write('old/');
  /** The keys in the rows of one member. */
  const keysAt = async (name: string) => {
    const fetch: typeof site.binding.fetch = (to, init) => {
      const request = new Request(to, init);
      request.headers.set('x-etcd-endpoint', name);
      return site.binding.fetch(request);
    };
    const own = site.client({ binding: { fetch }, auth: { username: 'root', password: 'secret' } });
    return site.hurry(own.getAll().serializable().keys());
  };
  return { site, etcd, write, keysAt };
}

/** Resets the member at its next installation. @returns how often that has happened */
function resetAtInstallation(site: Site, name: string, isDurable: boolean, then = () => {}) {
  const object = site.object(name);
  const { database } = object;
  const generation = () => database.table('meta').get('stateGeneration');
  const [transaction, before] = [database.transaction.bind(database), generation()];
  let resets = 0;
  // With a limit, the database can take a whole event back.
  database.bytesMax = Number.MAX_SAFE_INTEGER;
  database.transaction = (body) => {
    const result = transaction(body);
    if (resets > 0 || generation() === before) return result;
    resets++;
    if (!isDurable) database.fail();
    queueMicrotask(() => {
      object.end();
      then();
    });
    return result;
  };
  return () => resets;
}

/** Every table of the state belongs to one generation. */
function generationsAt(site: Site, name: string): number {
  const tables = site.object(name).database.tableNames();
  return new Set(tables.flatMap((table) => /^state_.*_(\d+)$/.exec(table)?.[1] ?? [])).size;
}

describe.each([false, true])('a reset at an installation that is durable: %s', (isDurable) => {
  it('lets a follower finish catching up without a request', async () => {
    const { site, etcd, write, keysAt } = await filled(3);
    const { members } = await site.hurry(etcd.call('/v3/cluster/member/list', {}));
    const { leader } = await site.hurry(etcd.maintenance.status());
    const name = members.find(({ ID }) => ID !== leader)?.name ?? '';
    site.object(name).stop();
    await write('new/');
    const resets = resetAtInstallation(site, name, isDurable);
    site.object(name).start();
    await site.clock.advance(60_000);
    const { database } = site.object(name);
    const generation = database.table('meta').get('stateGeneration');
    expect([resets(), generation, generationsAt(site, name)]).toEqual([1, 1, 1]);
    expect(await keysAt(name)).toHaveLength(2 * KEYS);
    for (const other of NAMES) if (other !== name) site.object(other).end();
    await write('later/');
    expect(await site.hurry(etcd.maintenance.alarms())).toEqual([]);
  });

  function restore(site: Site): Promise<void> {
    const source = new Single();
    source.put('restored', 'v');
    const chunks = source.snapshotChunks();
    const client = new DeploymentClient(['http://etcd'], OPERATOR_TOKEN, async (url, init) => {
      await site.clock.advance(3_000);
      return site.hurry(site.binding.fetch(url, init as RequestInit));
    });
    return restoreDeployment(client, { chunks: () => chunks }, 0, { line: () => {} });
  }

  it.each([
    [1, 'm1'],
    [3, 'm2'],
  ])('lets a restore of %i finish, although it meets %s', async (members, name) => {
    const { site, keysAt } = await filled(members);
    const resets = resetAtInstallation(site, name, isDurable);
    await restore(site);
    for (const each of NAMES.slice(0, members)) {
      expect([resets(), await keysAt(each), generationsAt(site, each)]).toEqual([
        1,
        ['restored'],
        1,
      ]);
    }
  });

  it('lets a second command finish if the member stays away for long', async () => {
    const { site, keysAt } = await filled(3);
    resetAtInstallation(site, 'm1', isDurable, () => site.object('m1').stop());
    await expect(restore(site)).rejects.toThrow('run the command again');
    await site.clock.advance(240_000);
    site.object('m1').start();
    await restore(site);
    for (const name of NAMES) expect(await keysAt(name)).toEqual(['restored']);
  });
});
