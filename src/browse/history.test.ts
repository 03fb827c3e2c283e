import { expect, it } from 'vitest';
import { builtModule } from '../../test/support/testing/build.ts';
import type { Etcd } from '../client/index.ts';
import { textOf, utf8 } from '../shared/lib/bytes.ts';
import { historyOf } from './history.ts';
import type { ReadHistory } from './history_page.ts';
import { replayOf } from './replay.ts';

const { createCluster } = await builtModule();

const keys = { key: utf8('a/'), rangeEnd: utf8('a0') };

/** Changes all kinds of keys. @returns the last revision */
async function fill(etcd: Etcd): Promise<number> {
  for (let i = 0; i < 250; i++) await etcd.put(`a/${i % 7}`).value(i);
  await etcd.put('b').value('elsewhere');
  await etcd.delete().key('a/3');
  const puts = ['a/3', 'a/4', 'a/new'].map((key) => ({
    requestPut: { key: utf8(key), value: utf8('together') },
  }));
  const { header } = await etcd.call('/v3/kv/txn', { success: puts });
  await etcd.put('b').value('at the end');
  return (header?.revision ?? 0) + 1;
}

async function everything(read: ReadHistory, maxRevision: number): Promise<string[]> {
  const found: string[] = [];
  const { signal } = new AbortController();
  for (let next = maxRevision; next > 0; ) {
    const page = await read({ minRevision: 0, maxRevision: next }, signal);
    for (const { type, kv, prevKv } of page.changes) {
      const values = [prevKv, kv].map((one) => (one === undefined ? '-' : textOf(one.value)));
      found.push(`${kv?.modRevision} ${type} ${textOf(kv?.key ?? utf8(''))} ${values.join(' ')}`);
    }
    next = page.nextRevision;
  }
  return found;
}

it('reads the same changes from edgetcd as by a watch of the past', async () => {
  const cluster = await createCluster({ members: 1 });
  try {
    const etcd = cluster.client();
    const last = await fill(etcd);
    const history = await everything(historyOf(etcd, keys), last);
    expect(history).toHaveLength(254);
    expect(history[0]).toMatch(/^\d+ PUT a\/new - together$/);
    expect(history[3]).toMatch(/^\d+ DELETE a\/3 248 $/);
    expect(await everything(replayOf(etcd, keys), last)).toEqual(history);

    await etcd.call('/v3/kv/compaction', { revision: last - 10 });
    const rest = await everything(historyOf(etcd, keys), last);
    expect(rest.length).toBeLessThan(15);
    expect(await everything(replayOf(etcd, keys), last)).toEqual(rest);
  } finally {
    await cluster.close();
  }
});
