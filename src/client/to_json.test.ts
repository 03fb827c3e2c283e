import { expect, it } from 'vitest';
import { header, Servers } from '../../test/support/client/fake_servers.ts';

const ID = '9007199254740993';
const kvs = [
  { key: btoa('a'), value: btoa('1'), create_revision: '2', mod_revision: '3', version: '2' },
  { key: btoa('\xff'), value: btoa('\xfe'), lease: ID, deadline_ms: '1800000000000' },
];
const events = [{ kv: { ...kvs[0], mod_revision: '6' } }];
const watched = [{ created: true }, { events }].map((each) => ({ result: { header, ...each } }));

const etcd = new Servers({
  a: (path) =>
    path === '/v3/watch'
      ? new Response(watched.map((line) => `${JSON.stringify(line)}\n`).join(''))
      : { header, kvs, leader: ID, members: [{ ID }], member: { ID }, alarms: [{ memberID: ID }] },
}).open();

const sent = async (result: unknown): Promise<unknown> => Response.json(await result).json();

it('gives keys as text, and other bytes in base64', async () => {
  expect(await sent(etcd.getAll().kvs())).toEqual([
    { key: 'a', value: '1', createRevision: 2, modRevision: 3, version: 2, lease: '0' },
    expect.objectContaining({ key: null, keyBase64: '/w==', valueBase64: '/g==', lease: ID }),
  ]);
});

it('gives the deadline of a key that has one', async () => {
  const [lasting, expiring] = (await sent(etcd.getAll().withDeadlines().kvs())) as object[];
  expect(lasting).not.toHaveProperty('expiresAt');
  expect(expiring).toHaveProperty('expiresAt', 1_800_000_000_000);
});

it("gives the ids in etcd's messages as text, also in a part of a message", async () => {
  const { cluster, maintenance } = etcd;
  const range = await etcd.call('/v3/kv/range', {});
  expect(await sent(range)).toMatchObject({ header: { clusterId: '1' } });
  expect(await sent(range.kvs[1])).toMatchObject({ key: '/w==', lease: ID });
  expect(await sent(cluster.memberList())).toMatchObject([{ ID }]);
  expect(await sent(cluster.memberAdd([]))).toMatchObject({ ID });
  expect(await sent(maintenance.status())).toMatchObject({ leader: ID });
  expect(await sent(maintenance.alarms())).toMatchObject([{ memberID: ID }]);
  expect(await sent(maintenance.hashKV())).toMatchObject({ header: { clusterId: '1' } });
  expect(await sent(etcd.leaseById(ID))).toMatchObject({ id: ID });
});

it('leaves the messages plain objects', async () => {
  const alarms = await etcd.maintenance.alarms();
  expect(alarms).toStrictEqual([{ memberID: BigInt(ID), alarm: 'NONE' }]);
  expect(structuredClone(alarms)).toEqual(alarms);
});

it('takes the batches of a watch', async () => {
  await using watcher = await etcd.watch().create();
  const { value } = await watcher.batches().next();
  expect(await sent(value)).toMatchObject({
    header: { clusterId: '1' },
    events: [{ kv: { key: 'a', value: '1' } }],
  });
});
