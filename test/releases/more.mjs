#!/usr/bin/env node
// What releases from 4a0ff88 on store beyond store.mjs: values of every size, times of changes,
// named clusters. The cluster runs with EDGETCD_CLUSTERS=open.
//   more.mjs fill URL [SEED]   after `store.mjs fill`
//   more.mjs dump URL          prints what a client sees, as JSON in a fixed order (more.json)
import { createHash } from 'node:crypto';

const [mode, url, seed = 'a'] = process.argv.slice(2);
const call = async (method, path, body) => {
  const r = await fetch(url + path, {
    method,
    body: body && JSON.stringify(body),
    signal: AbortSignal.timeout(60_000),
  });
  const text = await r.text();
  if (!r.ok) throw new Error(`${path} ${r.status} ${text.slice(0, 300)}`);
  return text ? JSON.parse(text) : {};
};
const put = (at, key, value) =>
  call('POST', `${at}/v3/kv/put`, { key_utf8: key, value_utf8: value });
if (mode === 'fill') {
  for (const round of [1, 2, 3])
    for (const n of [0, 880, 899, 900, 901, 1100, 4096, 70_000])
      await put('', `${seed}/size/${n}`, `${seed}${round}:${n};`.repeat(n).slice(0, n));
  await call('POST', '/v3/kv/deleterange', { key_utf8: `${seed}/size/1100` });
  await call('PUT', '/clusters/three', { members: 3, limits: { watchers: 50 } });
  for (const name of ['one', 'three', 'gone'])
    for (let i = 0; i < 12; i++)
      await put(`/clusters/${name}`, `${seed}/${i % 5}`, `${name}${i}`.repeat(1 + i * 30));
  await call('DELETE', '/clusters/gone');
} else {
  const short = (kv) =>
    kv &&
    `${kv.key} ${kv.create_revision} ${kv.mod_revision} ${kv.version} ${createHash('sha256')
      .update(kv.value ?? '')
      .digest('hex')
      .slice(0, 16)}`;
  const all = { key: 'AA==', range_end: 'AA==' };
  const shown = {
    names: (await call('GET', '/clusters')).clusters.map((c) => c.name),
    limits: (await call('GET', '/clusters/three')).limits?.watchers,
  };
  for (const at of ['', '/clusters/one', '/clusters/three']) {
    const { header, kvs } = await call('POST', `${at}/v3/kv/range`, all);
    const { changes } = await call('POST', `${at}/v3/kv/history`, { ...all, limit: 25 });
    const { members } = await call('POST', `${at}/v3/cluster/member/list`, {});
    shown[at || 'own'] = {
      id: header.cluster_id,
      revision: header.revision,
      members: members.length,
      kvs: kvs.map(short),
      changes: changes.map(
        (c) => `${c.type ?? 'PUT'} ${c.time_ms} ${short(c.kv)} < ${short(c.prev_kv)}`,
      ),
    };
  }
  shown.gone = await call('POST', '/clusters/gone/v3/kv/range', all).then(
    () => 'served',
    () => 'refused',
  );
  console.log(JSON.stringify(shown, null, 1));
}
