import { expect, it, onTestFinished, vi } from 'vitest';
import { planParts } from '../../src/browse/import/plan.ts';
import { readKeyFile } from '../../src/browse/import/read_file.ts';
import { keyLine } from '../../src/browse/key_lines.ts';
import { keysWith } from '../../src/browse/keys.ts';
import { exportedRecords, readRecord } from '../../src/browse/records.ts';
import { Writer } from '../../src/browse/writer.ts';
import { EtcdKV } from '../../src/client/adapters/kv.ts';
import type { Etcd } from '../../src/client/index.ts';
import { utf8 } from '../../src/shared/lib/bytes.ts';
import { noLosses } from '../../src/shared/records/ended_leases.ts';
import { attributeKeyIn } from '../../src/shared/records/second_key.ts';
import { builtModule } from '../support/testing/build.ts';

const { createCluster } = await builtModule();

const expiration = Math.floor(Date.now() / 1_000) + 3_600;

async function start() {
  const cluster = await createCluster({ members: 1 });
  onTestFinished(() => cluster.close());
  return { cluster, etcd: cluster.client() };
}

async function exported(etcd: Etcd, prefix = ''): Promise<object[]> {
  const lines: object[] = [];
  for await (const key of exportedRecords(etcd, keysWith(utf8(prefix)), noLosses())) {
    lines.push(JSON.parse(keyLine(key)));
  }
  return lines;
}

/** @returns how many keys it has written */
async function imported(
  etcd: Etcd,
  lines: readonly object[],
  prefix = '',
  partBytes?: number,
): Promise<number> {
  const bytes = utf8(lines.map((line) => JSON.stringify(line)).join('\n'));
  const read = (at: number, length: number) => bytes.subarray(at, at + length);
  const file = await readKeyFile(read, '-', { prefix: utf8(prefix) }, Date.now(), partBytes);
  const writer = new Writer(etcd, file.count);
  await writer.write(planParts(etcd, file));
  return writer.written;
}

it('an import gives the adapter the metadata and the expiration of Workers KV', async () => {
  const { etcd } = await start();
  const keys = Array.from({ length: 100 }, (_, i) => {
    return { name: `${100 + i}`, expiration: expiration + i, metadata: { i } };
  });
  const lines = keys.map(({ name, ...rest }) => ({ key: name, value: 'v', ...rest }));
  expect(await imported(etcd, lines, 'cache/')).toBe(100);
  const kv = new EtcdKV(etcd.namespace('cache/'));
  expect((await kv.list()).keys).toEqual(keys);
  expect(await imported(etcd, lines, 'cache/')).toBe(0);
  await kv.put('100', 'v', { expiration, metadata: 'other' });
  await kv.put('101', 'v', { expiration, metadata: { i: 1 } });
  await etcd.put('cache/102').value('v').ignoreLease();
  expect(await imported(etcd, lines, 'cache/')).toBe(3);
  expect((await kv.list()).keys).toEqual(keys);
});

it.each([undefined, 256])(
  'a line with only metadata joins no value but that of its file (parts of %s bytes)',
  async (partBytes) => {
    const { etcd } = await start();
    const kv = new EtcdKV(etcd.namespace('c/'));
    await kv.put('other', 'v');
    const values = Array.from({ length: 50 }, (_, i) => ({ key: `c/${i}`, value: 'v' }));
    const seconds = ['0', 'lone', 'other'].map((name) => ({
      key_base64: btoa(`c/\xff${name}`),
      value: '{"metadata":1}',
    }));
    const written = await imported(etcd, [...values, ...seconds], '', partBytes);
    expect((await kv.getWithMetadata('0')).metadata).toBe(1);
    expect((await kv.getWithMetadata('other')).metadata).toBeNull();
    expect(written).toBe(52);
  },
);

it('an import counts the lines that have only metadata', async () => {
  const bytes = utf8(JSON.stringify({ key_base64: btoa('c/\xffa'), value: '{"metadata":1}' }));
  const file = await readKeyFile((at, length) => bytes.subarray(at, at + length), '-', {});
  expect(file.notes).toEqual([expect.stringMatching(/metadata but no value.*: 1$/)]);
});

it('the adapter lists an expiration that is too late for a deadline', async () => {
  const { etcd } = await start();
  const kv = new EtcdKV(etcd.namespace('cache/'));
  const late = Date.UTC(2150, 0) / 1_000;
  for (const metadata of [undefined, 'm']) {
    await kv.put('k', 'v', { expiration: late, metadata });
    expect((await kv.list()).keys).toEqual([{ name: 'k', expiration: late, metadata }]);
  }
  expect((await etcd.call('/v3/lease/leases', {})).leases).toHaveLength(1);
});

it('an export has each key once, and its import keeps deadlines and metadata', async () => {
  const { cluster, etcd } = await start();
  const kv = new EtcdKV(etcd.namespace('a/é:'));
  await kv.put('both', '1', { expiration, metadata: 'm' });
  await kv.put('replaced', '2', { metadata: 'stale' });
  await etcd.put('a/é:replaced').value('3');
  await etcd
    .put('a/timed')
    .value('4')
    .expiresAt(expiration * 1_000 + 1);
  await etcd.put(Uint8Array.of(0x61, 0x2f, 0xff, 0x78)).value('{}');
  const both = { key: 'a/é:both', value: '1', expiration, metadata: 'm', namespace: 'a/é:' };
  const lines = await exported(etcd);
  expect(lines).toEqual([
    { key: 'a/timed', value: '4', expiration: expiration + 0.001 },
    both,
    { key: 'a/é:replaced', value: '3' },
    { key_base64: 'YS//eA==', value: '{}' },
  ]);
  expect(await exported(etcd, 'a/é:b')).toEqual([both]);
  await etcd.delete().prefix('a/');
  await imported(etcd, lines);
  expect(await exported(etcd)).toEqual(lines);
  await imported(etcd, [both], 'copy/');
  const copy = new EtcdKV(etcd.namespace('copy/a/é:'));
  expect(await copy.getWithMetadata('both')).toMatchObject({ value: '1', metadata: 'm' });
  await cluster.clock.advance(3_602_000);
  expect(await etcd.getAll().count()).toBe(2);
});

it('an export keeps a binary key that only looks like the second key of an adapter', async () => {
  const { etcd } = await start();
  const value = '{"metadata":{"owner":"ann"}}';
  for (const id of [1, 255]) await etcd.put(Uint8Array.of(0x75, 0, id, 0x2f, 0x70)).value(value);
  expect(await exported(etcd)).toEqual([
    { key: 'u\0\x01/p', value },
    { key_base64: 'dQD/L3A=', value },
  ]);
});

it('entries with a lease, as adapters stored them without deadlines, read the same', async () => {
  const { etcd } = await start();
  const { ID } = await etcd.call('/v3/lease/grant', { TTL: 9_000 });
  const expiresMs = expiration * 1_000;
  const entries = {
    full: { expiresMs, metadata: [1] },
    over: { expiresMs: 1 },
    timed: { expiresMs },
  };
  for (const [name, attributes] of Object.entries(entries)) {
    const second = etcd.put(attributeKeyIn(utf8(`c/${name}`), 2)).json(attributes);
    await etcd
      .txn()
      .then(second.lease(ID), etcd.put(`c/${name}`).value('v').lease(ID))
      .commit();
  }
  expect(await exported(etcd)).toEqual([
    { key: 'c/full', value: 'v', expiration, metadata: [1], namespace: 'c/' },
    { key: 'c/timed', value: 'v', expiration },
  ]);
  expect(await readRecord(etcd, utf8('c/full'))).toMatchObject({
    expiresMs,
    metadata: { json: '[1]' },
  });
});

it('a user with the right to one namespace sees its metadata', async () => {
  const { cluster, etcd } = await start();
  await new EtcdKV(etcd.namespace('app/')).put('k', 'v', { metadata: 1 });
  const perm = { permType: 'READ', ...keysWith(utf8('app/')) } as const;
  for (const name of ['root', 'app']) {
    await etcd.call('/v3/auth/role/add', { name });
    await etcd.call('/v3/auth/user/add', { name, password: name });
    await etcd.call('/v3/auth/user/grant', { user: name, role: name });
  }
  await etcd.call('/v3/auth/role/grant', { name: 'app', perm });
  await etcd.call('/v3/auth/enable', {});
  const user = cluster.client({ auth: { username: 'app', password: 'app' } });
  expect(await exported(user, 'app/k')).toMatchObject([{ metadata: 1 }]);
  expect(await readRecord(user, utf8('app/k'))).toMatchObject({ metadata: { json: '1' } });
});

it('a key that expires during an export does not become a lasting one', async () => {
  const { cluster, etcd } = await start();
  const lasting = Array.from({ length: 500 }, (_, i) => ({ key: `a${i}`, value: '' }));
  await imported(etcd, [...lasting, { key: 'b', value: '', expiration_ttl: 60 }]);
  vi.spyOn(Date, 'now').mockImplementation(() => cluster.clock.nowMs());
  let count = 0;
  for await (const _ of exportedRecords(etcd, keysWith(utf8('')), noLosses())) {
    if (count++ > 0) continue;
    await cluster.clock.advance(120_000);
    expect(await etcd.get('b')).toBeNull();
  }
  expect(count).toBe(500);
});
