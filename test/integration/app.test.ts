import { afterAll, describe, expect, it } from 'vitest';
import gateway from '../../src/build/node_entry.ts';
import { Etcd, EtcdLockHeldError } from '../../src/client/index.ts';
import { builtModule } from '../support/testing/build.ts';

/** What an app with a cluster for each room does. */

const { createCluster } = await builtModule();
const cluster = await createCluster({ members: 1 });
afterAll(() => cluster.close());
const etcd = cluster.client();

async function roomOf(name: string, bytes: number, client = etcd): Promise<Etcd> {
  await client.clusters.create(name, { limits: { bytes } });
  return client.cluster(name);
}

/** Saves one document of 20 kB again and again. @returns the last revision */
async function save(room: Etcd, times: number): Promise<number> {
  const put = () => room.put('doc', crypto.getRandomValues(new Uint8Array(20_000)));
  for (let i = 1; i < times; i++) await put();
  return (await put()).revision;
}

describe('a named cluster', () => {
  it('discards old versions to make room, also if it sleeps between the writes', async () => {
    const room = await roomOf('busy', 1_000_000);
    let revision = await save(room, 30);
    for (let i = 0; i < 6; i++) {
      await cluster.clock.advance(600_000);
      revision = await save(room, 10);
    }
    expect(
      await room
        .get('doc')
        .revision(revision - 10)
        .buffer(),
    ).toHaveLength(20_000);
    await expect(room.get('doc').revision(2).buffer()).rejects.toThrow(/compacted/);
  });

  it('keeps them with a retention of 0, and writes again with a higher limit', async () => {
    const variables = { ETCD_AUTO_COMPACTION_RETENTION: '0' };
    await using keeping = await createCluster({ members: 1, variables });
    const client = keeping.client();
    const room = await roomOf('full', 1_000_000, client);
    await expect(save(room, 60)).rejects.toThrow(/space exceeded: .*RETENTION=0.* limits.bytes/);
    await room.maintenance.disarm('CORRUPT');
    expect(await room.maintenance.alarms()).toHaveLength(1);
    await client.clusters.changeLimits('full', { bytes: 9_000_000 });
    await save(room, 1);
    expect(await room.maintenance.alarms()).toEqual([]);
  });
});

it('names the data that blocks a lock or an election', async () => {
  await etcd.lock('job').do(() => etcd.put('job/result', 'done'));
  const error = await etcd
    .lock('job')
    .tryAcquire()
    .catch((thrown: unknown) => thrown);
  expect(error).not.toBeInstanceOf(EtcdLockHeldError);
  expect(String(error)).toContain('job/result');
  await Promise.all(
    [etcd.lock('job').acquire(), etcd.election('job').campaign('me')].map((waiting) =>
      expect(waiting).rejects.toThrow('job/result'),
    ),
  );
  expect(await etcd.getAll().prefix('job/').keys()).toEqual(['job/result']);
});

describe('the gateway of a Worker under test', () => {
  it.each(['fetch', 'session'] as const)(
    'reaches the cluster of its env by %s',
    async (transport) => {
      const env = { ...cluster.env, OWN: 'value' };
      const binding = gateway.binding(env as never, { cluster: 'inner', role: 'root' });
      using client = new Etcd({ binding, transport });
      await client.put('by', transport);
      expect(await etcd.cluster('inner').get('by')).toBe(transport);
    },
  );

  it('says which env it needs', () => {
    expect(() => gateway.binding({} as never)).toThrow(/cluster\.env/);
  });
});
