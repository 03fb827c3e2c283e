#!/usr/bin/env node
// What apps store with releases from 6641705 on: entries of both adapters, keys and counters with a
// TTL, a prefix with read leases. It has a data directory of its own (apps.tgz). Run it in a
// checkout whose dist/ is built.
//   apps.mjs fill URL [SEED]
//   apps.mjs dump URL          prints what an app sees, as JSON in a fixed order (apps.json)
import { createRequire } from 'node:module';
import { resolve } from 'node:path';
import { pathToFileURL } from 'node:url';

const [mode, url, seed = 'a'] = process.argv.slice(2);
const load = (name) =>
  import(pathToFileURL(createRequire(resolve('package.json')).resolve(name)).href);
const [{ Etcd }, { EtcdKV }, { KeyvEdgetcd }] = await Promise.all(
  ['edgetcd/client', 'edgetcd/kv', 'edgetcd/keyv'].map(load),
);
const call = async (path, body) => {
  const response = await fetch(`${url}${path}?utf8=true`, {
    method: 'POST',
    body: JSON.stringify(body),
  });
  if (!response.ok) throw new Error(`${path} ${response.status} ${await response.text()}`);
  return response.json();
};
const etcd = new Etcd({ endpoints: url }),
  kv = new EtcdKV(etcd.namespace('kv/')),
  keyv = new KeyvEdgetcd(etcd.namespace('keyv/'));
const YEAR = 365 * 86_400;
const leaseOf = async (key) => {
  const { lease } = (await call('/v3/kv/range', { key_utf8: key })).kvs[0];
  const { TTL, keys } = await call('/v3/lease/timetolive', { ID: lease, keys: true });
  return { lastsOverAYear: Number(TTL) > YEAR, keys: keys.length };
};
if (mode === 'fill') {
  for (let i = 0; i < 40; i++) {
    const options = {
      ...(i % 2 && { metadata: { i, seed } }),
      ...(i % 4 > 1 && { expiration: 2_100_000_000 + i }),
    };
    await kv.put(`${seed}/é${i}`, `${seed}${i};`.repeat(i * 9), options);
  }
  await kv.put(`${seed}/é3`, 'replaced');
  await kv.delete(`${seed}/é7`);
  for (let i = 0; i < 6; i++)
    await keyv.set(`k${i}`, `${seed}${i}`, i % 2 ? 9 * YEAR * 1000 : undefined);
  await etcd.put('ttl/put', seed, { ttl: 9 * YEAR });
  await etcd.increment('ttl/counter', 41, { ttl: 9 * YEAR });
  await etcd.put('routes/eu', seed);
  await etcd.maintenance.readLeases({ declare: ['routes/'] });
} else {
  const { keys } = await kv.list(),
    shown = { kv: [], keyv: [], plain: {} };
  for (const key of keys) {
    const { value, metadata } = await kv.getWithMetadata(key.name);
    shown.kv.push([
      key.name,
      key.expiration ?? null,
      key.metadata ?? null,
      metadata,
      value.length,
      value.slice(0, 12),
    ]);
  }
  for (let i = 0; i < 6; i++) shown.keyv.push(await keyv.get(`k${i}`));
  for (const key of ['ttl/put', 'ttl/counter'])
    shown.plain[key] = [await etcd.get(key), await leaseOf(key)];
  // A program may ask for the lease of a key that it has just written with a TTL, renew it, and
  // revoke it.
  await etcd.put('ttl/new', 'v', { ttl: 9 * YEAR });
  const { lease } = (await call('/v3/kv/range', { key_utf8: 'ttl/new' })).kvs[0];
  shown.fresh = [
    await leaseOf('ttl/new'),
    Number((await call('/v3/lease/keepalive', { ID: lease })).result.TTL) > YEAR,
  ];
  await call('/v3/lease/revoke', { ID: lease });
  shown.fresh.push(await etcd.get('ttl/new'));
  shown.readLeases = (await call('/v3/readleases', {})).prefixes;
  console.log(JSON.stringify(shown, null, 1));
}
await etcd.close();
