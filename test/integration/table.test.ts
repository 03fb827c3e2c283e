import { expect, it } from 'vitest';
import { indexWarning } from '../../src/browse/collections/indexes.ts';
import { followTable } from '../../src/browse/collections/live_table.ts';
import {
  readTablePage,
  type TablePage,
  type TableQuery,
} from '../../src/browse/collections/table_page.ts';
import { EtcdKV } from '../../src/client/adapters/kv.ts';
import type { Etcd } from '../../src/client/index.ts';
import { collection, type Part, records } from '../../src/client/records/index.ts';
import { textOf, utf8 } from '../../src/shared/lib/bytes.ts';
import { ANN, rigged, times, users } from '../support/client/records_rig.ts';

/** What the console's table reads. test/console/table.test.ts has what it shows. */

async function pagesOf(
  etcd: Etcd,
  folder: string,
  query: Partial<TableQuery> = {},
): Promise<string[][]> {
  const { rows, next } = await readTablePage(etcd, { ...query, prefix: utf8(folder) });
  const later = next ? await pagesOf(etcd, folder, { ...query, from: next }) : [];
  return [rows.map(({ key }) => textOf(key)), ...later];
}

it(
  'pages through a collection in the order of list(), whatever the type of a value',
  rigged(async ({ etcd }) => {
    const folder = 'tenants/id/é/posts/';
    const db = records(etcd.namespace('tenants/id/é/'));
    const posts = collection<{ tag: Part }>('posts').index('tag', ({ tag }) => [tag, 1]);
    const tags = [25, '25', 25, '25', true, 'a/b ', '250'];
    await times(120, (i) => db.create(posts, `ann/${i}`, { tag: tags[i % 7] ?? '' }));
    for (const reverse of [false, true]) {
      for (const equal of [undefined, '25', 'true', 'a/b ', 'a']) {
        const all = (await db.list(posts, { index: 'tag', reverse, limit: 128 })).records;
        const wanted = all.filter(({ value }) => !equal || `${value.tag}` === equal);
        const pages = await pagesOf(etcd, folder, { index: 'tag', equal, reverse });
        expect(pages.flat()).toEqual(wanted.map(({ id }) => `${folder}id/${id}`));
      }
    }
    for (const inner of ['', 'id/', 'id/ann/', 'by-tag/']) {
      expect((await pagesOf(etcd, folder + inner)).map((page) => page.length)).toEqual([
        50, 50, 20,
      ]);
    }
    expect((await pagesOf(etcd, `${folder}by-tag/?true/`)).flat()).toHaveLength(17);
    expect(await indexWarning(etcd, utf8(`${folder}id/a/id/b`))).toContain('(tag)');
  }),
);

it(
  'shows the own keys of an ordinary folder, without their metadata',
  rigged(async ({ etcd }) => {
    const kv = new EtcdKV(etcd.namespace('app/kv:'));
    await times(60, (i) => kv.put(`${100 + i}`, '{}', { metadata: i }));
    for (const key of ['top', 'app/id/1', 'app/by-day/monday', 'app/z']) await etcd.put(key, '');
    const pages = await pagesOf(etcd, 'app/');
    expect(pages).toHaveLength(2);
    expect(pages.flat()).toEqual([...(await times(60, (i) => `app/kv:${100 + i}`)), 'app/z']);
    expect(await pagesOf(etcd, '')).toEqual([['top']]);
    expect(await pagesOf(etcd, 'app/by-day/')).toEqual([['app/by-day/monday']]);
    expect(await pagesOf(etcd, 'app/', { from: utf8('elsewhere') })).toEqual([[]]);
    expect(await indexWarning(etcd, utf8('app/id/1'))).toBeNull();
  }),
);

it(
  'ends a page of large values early',
  rigged(async ({ etcd }) => {
    for (let i = 0; i < 15; i++) await etcd.put(`large/${i}`, 'x'.repeat(330_000));
    expect((await pagesOf(etcd, 'large/')).map((page) => page.length)).toEqual([13, 2]);
  }),
);

it(
  'reads the same rows for a page at ten times the records',
  rigged(async ({ slow, etcd, db }) => {
    const queries = [{}, { index: 'email', reverse: true }, { index: 'town', equal: 'Mainz' }];
    const rowsAfter = async (first: number, end: number) => {
      for (let at = first; at < end; at += 40) {
        await db.transact((tx) =>
          times(40, (i) => tx.create(users, `${at + i}`, { ...ANN, email: `${at + i}` })),
        );
      }
      await slow.sleep(120_000);
      slow.deploy();
      await etcd.get('awake');
      const before = slow.rowsRead;
      for (const query of queries) await readTablePage(etcd, { prefix: utf8('users/'), ...query });
      return slow.rowsRead - before;
    };
    const few = await rowsAfter(1_000, 1_200);
    expect(few).toBeGreaterThan(0);
    expect(await rowsAfter(1_200, 3_000)).toBeLessThanOrEqual(1.1 * few);
  }),
);

it(
  'follows changes, and reads again only when a row comes or goes',
  rigged(async ({ slow, etcd, db, client, callsOf }) => {
    const stop = new AbortController();
    let shown: unknown[] = [];
    const show = ({ rows }: TablePage) => {
      shown = rows.map(({ kv }) =>
        typeof kv === 'string' ? kv : JSON.parse(textOf(kv.value)).note,
      );
    };
    const query = { prefix: utf8('users/'), index: 'town', equal: 'Mainz' };
    const following = followTable(client(), query, show, stop.signal);
    const after = (write: PromiseLike<unknown>) =>
      write.then(() => slow.sleep(3_000)).then(() => shown);
    const put = (id: string, note: string, more = {}) =>
      after(db.put(users, id, { town: 'Mainz', note, ...more }));
    expect(await put('b', 'new')).toEqual(['new']);
    // Both calls are those of the write.
    expect(await callsOf(async () => put('b', 'changed'))).toBe(2);
    expect(await callsOf(async () => put('c', 'elsewhere', { town: 'Bonn' }))).toBe(2);
    expect(await put('a', 'brief', { until: Date.now() + 10_000 })).toEqual(['brief', 'changed']);
    expect(await after(slow.sleep(10_000))).toEqual(['changed']);
    slow.deploy();
    expect(await put('b', 'deployed')).toEqual(['deployed']);
    expect(await after(etcd.delete().key('users/id/b'))).toEqual(['missing']);
    stop.abort();
    await following;
  }),
);
