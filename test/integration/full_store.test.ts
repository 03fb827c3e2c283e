import { describe, expect, it } from 'vitest';
import type { Etcd } from '../../src/client/index.ts';
import { utf8 } from '../../src/shared/lib/bytes.ts';
import type { ClusterOptions } from '../../src/testing/api.ts';
import { builtModule } from '../support/testing/build.ts';

const { createCluster } = await builtModule();
const QUOTA = 1_000_000;
const VALUE = 'x'.repeat(20_000);
const FULL = 'etcdserver: mvcc: database space exceeded';

function small(members: 1 | 3, variables: ClusterOptions['variables'] = {}) {
  return createCluster({
    members,
    variables: { ETCD_QUOTA_BACKEND_BYTES: `${QUOTA}`, ...variables },
  });
}

/** Writes until the cluster refuses. @returns its error, or null after four quotas */
async function fill(etcd: Etcd, keyOf: (count: number) => string): Promise<unknown> {
  try {
    for (let count = 0; count < (4 * QUOTA) / VALUE.length; count++) {
      await etcd.put(keyOf(count), VALUE);
    }
    return null;
  } catch (error) {
    return error;
  }
}

async function sizeOf(etcd: Etcd): Promise<number> {
  return Number((await etcd.maintenance.status()).dbSize);
}

describe.each([1, 3] as const)('a full cluster of %i', (members) => {
  it('keeps all history that fits, and then drops only the oldest', async () => {
    await using cluster = await small(members);
    const etcd = cluster.client();
    const { revision: first } = await etcd.put('doc', VALUE);
    const isKept = (revision: number) =>
      etcd
        .get('doc')
        .revision(revision)
        .string()
        .then(Boolean, () => false);
    let [last, size] = [first, 0];
    while (await isKept(first)) {
      size = await sizeOf(etcd);
      last = (await etcd.put('doc', VALUE)).revision;
    }
    expect(size).toBeGreaterThan(QUOTA - 2 * VALUE.length);
    expect(await isKept(Math.ceil((first + last) / 2))).toBe(true);
    expect(await fill(etcd, () => 'doc')).toBeNull();
    expect(await etcd.maintenance.alarms()).toEqual([]);
  });

  it('takes a burst of overwrites that is larger than the quota', async () => {
    await using cluster = await small(members);
    const etcd = cluster.client();
    for (let round = 0; round < 3; round++) {
      await Promise.all(Array.from({ length: 60 }, () => etcd.put('doc', VALUE)));
    }
    expect(await etcd.maintenance.alarms()).toEqual([]);
  });

  it('names live data as the cause, and takes the write that follows a deletion', async () => {
    await using cluster = await small(members);
    const etcd = cluster.client();
    const message = `${FULL}: live data fills the quota of ${QUOTA} bytes; delete keys, or raise ETCD_QUOTA_BACKEND_BYTES`;
    expect(await fill(etcd, (count) => `key${count}`)).toMatchObject({ code: 8, message });
    expect(await etcd.maintenance.alarms()).toMatchObject([{ alarm: 'NOSPACE' }]);
    await etcd.delete().prefix('key1');
    await etcd.put('new', VALUE);
    expect(await etcd.maintenance.alarms()).toEqual([]);
  });

  it('keeps history and raises no alarm for a write that cannot fit beside live data', async () => {
    await using cluster = await small(members);
    const etcd = cluster.client();
    await etcd.put('image', 'x'.repeat(400_000));
    const { revision } = await etcd.put('doc', 'x'.repeat(200_000));
    await etcd.put('doc', 'second');
    const upload = (bytes: number) => etcd.put(`upload${bytes}`, 'x'.repeat(bytes));
    const refusal = { code: 8, message: expect.stringContaining('no room for this request') };
    await expect(upload(700_000)).rejects.toMatchObject(refusal);
    expect(await etcd.maintenance.alarms()).toEqual([]);
    expect(await etcd.get('doc').revision(revision).exists()).toBe(true);
    // The last one fits without the history, although it waits behind two that do not.
    const outcomes = await Promise.allSettled([800_000, 700_000, 450_000].map(upload));
    expect(outcomes.map(({ status }) => status)).toEqual(['rejected', 'rejected', 'fulfilled']);
  });

  it('finds the old versions behind many changes that left none', async () => {
    await using cluster = await small(members);
    const etcd = cluster.client();
    for (let round = 0; round < 12; round++) {
      const puts = Array.from({ length: 100 }, (_, i) => etcd.put(`${round}/${i}`).value(''));
      await etcd
        .txn()
        .then(...puts)
        .commit();
    }
    await etcd.put('image', 'x'.repeat(600_000));
    await expect(etcd.put('upload', 'x'.repeat(600_000))).rejects.toMatchObject({ code: 8 });
    await etcd.delete().key('image');
    await etcd.put('upload', 'x'.repeat(600_000));
  });

  it('drops no history for a write that is not permitted', async () => {
    await using cluster = await small(members, { ETCD_ROOT_PASSWORD: 'a-password' });
    const as = (username: string) => cluster.client({ auth: { username, password: 'a-password' } });
    const root = as('root');
    await root.call('/v3/auth/user/add', { name: 'guest', password: 'a-password' });
    const large = 'x'.repeat(600_000);
    const { revision } = await root.put('doc', large);
    await root.put('doc', 'second');
    await expect(as('guest').put('file', large)).rejects.toMatchObject({ code: 7 });
    await root.call('/v3/maintenance/alarm', { action: 'ACTIVATE', alarm: 'NOSPACE' });
    await expect(root.put('file', large)).rejects.toMatchObject({ message: FULL });
    expect(await root.get('doc').revision(revision).exists()).toBe(true);
    await root.call('/v3/maintenance/alarm', { action: 'DEACTIVATE', alarm: 'NOSPACE' });
    await root.put('file', large);
  });

  it('disarms NOSPACE without a write when a lease has made room', async () => {
    await using cluster = await small(members);
    const etcd = cluster.client();
    const { ID: lease } = await etcd.call('/v3/lease/grant', { TTL: 600 });
    await etcd.call('/v3/kv/put', { key: utf8('held'), value: utf8(VALUE.repeat(10)), lease });
    expect(await fill(etcd, (count) => `key${count}`)).toMatchObject({ code: 8 });
    await cluster.clock.advance(610_000);
    expect(await etcd.maintenance.alarms()).toEqual([]);
  });
});

it('drops history that a retention would keep, but has no room for', async () => {
  await using cluster = await small(1, { ETCD_AUTO_COMPACTION_RETENTION: '24h' });
  expect(await fill(cluster.client(), () => 'doc')).toBeNull();
});

it('drops no history for a write that is larger than the quota', async () => {
  await using cluster = await small(1);
  const etcd = cluster.client();
  const { revision } = await etcd.put('doc', 'first');
  await etcd.put('doc', 'second');
  const message = `${FULL}: the request is larger than the quota of ${QUOTA} bytes; raise ETCD_QUOTA_BACKEND_BYTES`;
  await expect
    .soft(etcd.put('huge', 'x'.repeat(QUOTA)))
    .rejects.toMatchObject({ code: 8, message });
  expect.soft(await etcd.maintenance.alarms()).toEqual([]);
  expect(await etcd.get('doc').revision(revision).string()).toBe('first');
});

it('reads few rows for each replaced key of a cache that fills its quota', async () => {
  await using cluster = await small(1);
  const etcd = cluster.client();
  let [oldest, keys] = [0, 0];
  const put = () => etcd.put(`cache/${keys++}`).value('x'.repeat(400)).ttl(86_400);
  const add = (length: number) =>
    etcd
      .txn()
      .then(...Array.from({ length }, put))
      .commit()
      .then(Boolean, () => false);
  const rowsRead = async () =>
    Number(/^edgetcd_storage_rows_read_total (\S+)$/m.exec(await etcd.maintenance.metrics())?.[1]);
  while (await add(keys < 1_000 ? 100 : 10));
  const replaceOldest = () =>
    etcd
      .delete()
      .key(`cache/${oldest++}`)
      .then(() => add(1));
  // The last transactions may have exceeded the quota.
  while (!(await replaceOldest()));
  const [before, rounds] = [await rowsRead(), 30];
  for (let round = 0; round < rounds; round++) await replaceOldest();
  expect(((await rowsRead()) - before) / rounds).toBeLessThan(100);
});

describe('the metric edgetcd_nearly_full', () => {
  /** Its values after each of so many writes. */
  async function shown(
    variables: Record<string, string>,
    keyOf: (i: number) => string,
    count = 45,
  ) {
    await using cluster = await small(1, variables);
    const etcd = cluster.client();
    let values = '';
    for (let i = 0; i < count; i++) {
      await etcd.put(keyOf(i), VALUE);
      values += /^edgetcd_nearly_full (\d)$/m.exec(await etcd.maintenance.metrics())?.[1];
    }
    return values;
  }

  it('leaves out history that the cluster drops by itself', async () => {
    expect(await shown({}, () => 'doc', 120)).toBe('0'.repeat(120));
  });

  it.each([
    ['live data', {}, String],
    ['history that stays', { ETCD_AUTO_COMPACTION_RETENTION: '0' }, () => 'doc'],
    ["history that etcd's operator drops", { EDGETCD_RECLAIM_SPACE: 'none' }, () => 'doc'],
  ])('warns of %s before a write fails', async (_, variables, keyOf) => {
    expect(await shown(variables, keyOf)).toMatch(/^0{35,}1{3,}$/);
  });
});

it('leaves the alarm of an operator active', async () => {
  await using cluster = await small(1);
  const etcd = cluster.client();
  await etcd.call('/v3/maintenance/alarm', { action: 'ACTIVATE', alarm: 'NOSPACE' });
  await etcd.delete().key('a');
  await cluster.clock.advance(60_000);
  await expect(etcd.put('a', 'b')).rejects.toMatchObject({ message: FULL });
});

it.each([
  ['named', null],
  ['none', expect.objectContaining({ message: FULL })],
])('behaves like etcd with EDGETCD_RECLAIM_SPACE=%s', async (scope, inNamed) => {
  await using cluster = await small(1, { EDGETCD_RECLAIM_SPACE: scope });
  const etcd = cluster.client();
  expect(await fill(etcd, () => 'doc')).toMatchObject({ message: FULL });
  await etcd.maintenance.compact((await etcd.delete().key('doc')).revision, { physical: true });
  await expect(etcd.put('a', 'b')).rejects.toMatchObject({ message: FULL });
  const named = etcd.cluster('room');
  await fill(named, (count) => `key${count}`);
  await named.delete().prefix('key');
  expect(await fill(named, () => 'doc')).toEqual(inNamed);
});
