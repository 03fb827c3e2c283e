import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { expect } from 'vitest';
import { Workshop } from '../e2e/cluster.ts';
import { freePorts, RealEtcd } from '../e2e/real_etcd.ts';
import { embedded, inProduction } from '../manual/production.ts';

/** An app on the installed `edgetcd/records`. */
const BOARD = `
  import { Etcd, EtcdError } from 'edgetcd/client';
  import { collection, records } from 'edgetcd/records';
  const plain = collection('posts').expiresAt((post) => post.until);
  const posts = plain.index('score', (post) => post.score);
  const votes = collection('votes').unique('once', (vote) => [vote.post, vote.user]);
  const marks = collection('marks')
    .index('owner', (mark) => [mark.owner, mark.rank])
    .indexEach('tag', (mark) => mark.tags);

  async function bookmarks(etcd, db) {
    const mine = { index: 'owner', equal: ['ann'] };
    await db.create(marks, 'other', { owner: 'bob', rank: 0, tags: ['a'] });
    await Promise.all(Array.from({ length: 10 }, (_, id) => db.transact(async (tx) => {
      const rank = (await tx.list(marks, mine)).records.length;
      if (rank < 3) await tx.create(marks, String(id), { owner: 'ann', rank, tags: ['a', 'b'] });
    })));
    const tagged = await db.count(marks, { index: 'tag', equal: ['a'] });
    const move = (mark) => ({ ...mark, rank: mark.rank + 1.5 });
    let cursor;
    do ({ cursor } = await db.updateMany(marks, { ...mine, limit: 1, cursor }, move));
    while (cursor);
    const ranks = (await db.list(marks, mine)).records.map(({ value }) => value.rank);
    do ({ cursor } = await db.deleteMany(marks, { ...mine, limit: 2, reverse: true, cursor }));
    while (cursor);
    return { tagged, ranks, left: await etcd.getAll().prefix('marks/').count() };
  }

  export async function board(options) {
    const etcd = new Etcd({ ...options, timeoutMs: 60_000 });
    const db = records(etcd);
    await db.create(plain, 'old', { score: 0.5, until: Date.now() + 600_000 });
    await db.create(posts, 'new', { score: -1, until: Date.now() + 600_000 });
    await db.reindex(posts);
    const vote = (user) => db.transact(async (tx) => {
      await tx.create(votes, crypto.randomUUID(), { post: 'new', user });
      await tx.update(posts, 'new', (post) => ({ ...post, score: post.score + 1 }));
    }).catch((error) => error instanceof EtcdError && error.index);
    const refused = (await Promise.all(['ann', 'bob', 'ann'].map(vote))).filter(Boolean);
    const query = { index: 'score', gt: 0, reverse: true, limit: 1 };
    const first = await db.list(posts, query);
    const second = await db.list(posts, { ...query, cursor: first.cursor });
    const scores = [...first.records, ...second.records].map(({ value }) => value.score);
    const expire = (await etcd.getAll().prefix('posts/').kvs()).map((kv) => kv.lease !== 0n);
    await db.delete(votes, (await db.find(votes, 'once', ['new', 'ann'])).id);
    const keys = await etcd.getAll().prefix('votes/').count();
    return { refused, scores, expire, keys, marks: await bookmarks(etcd, db) };
  }`;
const RESULT = {
  refused: ['once'],
  scores: [1, 0.5],
  expire: [true, true, true, true],
  keys: 2,
  marks: { tagged: 4, ranks: [1.5, 2.5, 3.5], left: 3 },
};

const WORKER = `${BOARD.replace('export ', '')}
export default { async fetch(request, { ETCD: binding }) {
  await new Etcd({ binding, timeoutMs: 60_000 }).clusters.create('board');
  return Response.json([await board({ binding }), await board({ binding, cluster: 'board' })]);
} };`;

/** Runs it in workerd, bound and embedded, in the default cluster and in a named one. */
export async function checkRecordsInWorkers(project: string): Promise<void> {
  const dist = 'node_modules/edgetcd/dist';
  const files = { project, script: `${dist}/index.js`, toml: `${dist}/wrangler.toml` };
  for (const launch of [inProduction, embedded]) {
    await using site = launch({ ...files, page: 'docs/guide/tenants.md', source: WORKER });
    expect(await (await site.fetch('http://app/')).text()).toBe(JSON.stringify([RESULT, RESULT]));
  }
}

export async function checkRecordsOnEtcd(project: string): Promise<void> {
  const workshop = new Workshop();
  try {
    const [client = 0, peer = 0] = await freePorts(2, 28_300);
    const etcd = new RealEtcd(
      workshop,
      'm1',
      [client, peer],
      ['--initial-cluster', `m1=http://127.0.0.1:${peer}`],
    );
    await etcd.ready();
    const file = join(project, 'board.mjs');
    writeFileSync(file, BOARD);
    const { board } = await import(pathToFileURL(file).href);
    expect(await board({ endpoints: etcd.clientUrl })).toEqual(RESULT);
  } finally {
    await workshop.clear();
  }
}
