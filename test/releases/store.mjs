#!/usr/bin/env node
// What users stored with an earlier release opens whole in a later one.
//   store.mjs fill URL         writes a little of everything (auth stays off)
//   store.mjs dump URL         prints everything a client can see of it, as JSON in a fixed order
const [mode, url, seed = 'a'] = process.argv.slice(2);
const b = (s) => Buffer.from(s).toString('base64');
const post = async (path, body = {}) => {
  const r = await fetch(url + path, {
    method: 'POST',
    body: JSON.stringify(body),
    signal: AbortSignal.timeout(20_000),
  });
  const t = await r.text();
  if (!r.ok) throw new Error(`${path} ${r.status} ${t.slice(0, 300)}`);
  return t ? JSON.parse(t) : {};
};
const v2 = async (method, path, form) => {
  const r = await fetch(url + path, {
    method,
    ...(form && { body: new URLSearchParams(form) }),
    signal: AbortSignal.timeout(20_000),
  });
  return r.json();
};
if (mode === 'fill') {
  for (let i = 0; i < 300; i++)
    await post('/v3/kv/put', {
      key: b(`${seed}/k${i % 120}`),
      value: b(`v${i}-${'x'.repeat(i % 50)}`),
    });
  await post('/v3/kv/put', {
    key: b(`${seed}/big`),
    value: Buffer.alloc(700_000, 7).toString('base64'),
  });
  await post('/v3/kv/put', {
    key: Buffer.from([0, 255, 1, 128]).toString('base64'),
    value: Buffer.from([0, 1, 2, 255]).toString('base64'),
  });
  await post('/v3/kv/deleterange', { key: b(`${seed}/k11`), range_end: b(`${seed}/k12`) });
  await post('/v3/kv/txn', {
    success: Array.from({ length: 20 }, (_, i) => ({
      request_put: { key: b(`${seed}/t${i}`), value: b(`t${i}`) },
    })),
  });
  for (const [id, ttl] of [
    [77, 9_000_000],
    [78, 8_000_000],
  ])
    await post('/v3/lease/grant', { ID: `${id}`, TTL: `${ttl}` });
  for (let i = 0; i < 5; i++)
    await post('/v3/kv/put', { key: b(`${seed}/leased${i}`), value: b('l'), lease: '77' });
  await post('/v3/kv/compaction', { revision: '150', physical: true });
  for (let i = 0; i < 40; i++)
    await post('/v3/kv/put', { key: b(`${seed}/k${i}`), value: b(`after${i}`) });
  await post('/v3/auth/role/add', { name: 'reader' });
  await post('/v3/auth/role/grant', {
    name: 'reader',
    perm: { permType: 'READ', key: b('a/'), range_end: b('a0') },
  });
  for (const name of ['root', 'ann', 'zoë'])
    await post('/v3/auth/user/add', { name, password: `pw-${name}` });
  await post('/v3/auth/user/grant', { user: 'root', role: 'root' }).catch(() =>
    post('/v3/auth/role/add', { name: 'root' }).then(() =>
      post('/v3/auth/user/grant', { user: 'root', role: 'root' }),
    ),
  );
  await post('/v3/auth/user/grant', { user: 'ann', role: 'reader' });
  for (let i = 0; i < 20; i++)
    await v2('PUT', `/v2/keys/${seed}/dir${i % 4}/n${i}`, { value: `v2-${i}` });
  await v2('PUT', `/v2/keys/${seed}/ttl`, { value: 'long', ttl: '8000000' });
  await v2('POST', `/v2/keys/${seed}/queue`, { value: 'first' });
  await v2('DELETE', `/v2/keys/${seed}/dir1/n1`);
} else {
  const all = { key: 'AA==', range_end: 'AA==' };
  const kv = await post('/v3/kv/range', all);
  const old = await post('/v3/kv/range', { ...all, revision: '200' });
  const strip = ({ kvs, count }) => ({
    count,
    kvs: kvs.map((k) => ({
      ...k,
      value: k.value?.length > 99 ? `${k.value.length}:${k.value.slice(0, 20)}` : k.value,
    })),
  });
  const leases = (await post('/v3/lease/leases')).leases?.map(({ ID }) => ID).sort() ?? [];
  const held = {};
  for (const ID of leases) {
    const l = await post('/v3/lease/timetolive', { ID, keys: true });
    held[ID] = { granted: l.grantedTTL, keys: l.keys?.sort(), alive: Number(l.TTL) > 7_000_000 };
  }
  const tree = (n) =>
    n && {
      key: n.key,
      value: n.value,
      dir: n.dir,
      created: n.createdIndex,
      modified: n.modifiedIndex,
      ttl: n.ttl > 0,
      nodes: n.nodes?.map(tree).sort((x, y) => (x.key < y.key ? -1 : 1)),
    };
  const users = {};
  for (const name of (await post('/v3/auth/user/list')).users.sort())
    users[name] = (await post('/v3/auth/user/get', { name })).roles ?? [];
  const roles = {};
  for (const role of (await post('/v3/auth/role/list')).roles.sort())
    roles[role] = (await post('/v3/auth/role/get', { role })).perm ?? [];
  const members = (await post('/v3/cluster/member/list')).members
    .map(({ ID, name }) => [ID, name])
    .sort();
  const compacted = await post('/v3/kv/range', { ...all, revision: '100' }).then(
    () => 'served',
    (e) => (/compacted/.test(e.message) ? 'compacted' : e.message),
  );
  console.log(
    JSON.stringify(
      {
        revision: kv.header.revision,
        clusterId: kv.header.cluster_id,
        kv: strip(kv),
        old: strip(old),
        compacted,
        leases: held,
        v2: tree((await v2('GET', '/v2/keys/?recursive=true&sorted=true')).node),
        users,
        roles,
        members,
      },
      null,
      1,
    ),
  );
}
