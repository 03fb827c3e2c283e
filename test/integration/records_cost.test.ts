import { describe, expect, it } from 'vitest';
import { records, type Transaction } from '../../src/client/records/index.ts';
import { ANN, rigged, times, users, visit } from '../support/client/records_rig.ts';

describe('the cost', () => {
  it(
    'is one call for a creation, and two for a change, a lookup or a page',
    rigged(async ({ etcd, db, callsOf }) => {
      const until = Date.now() + 60_000;
      expect(await callsOf(() => db.create(users, 'a', { ...ANN, until }))).toBe(1);
      expect(await callsOf(() => db.update(users, 'a', visit))).toBe(2);
      expect(await etcd.getAll().minModRevision(3).keys()).toEqual(['users/id/a']);
      expect(await callsOf(() => db.update(users, 'a', (old) => old))).toBe(1);
      expect(await callsOf(() => db.put(users, 'a', ANN))).toBe(2);
      expect(await callsOf(() => db.update(users, 'a', () => ({ email: 'b', town: 'c' })))).toBe(2);
      expect(await callsOf(() => db.find(users, 'email', 'b'))).toBe(2);
      expect(await callsOf(() => db.delete(users, 'a'))).toBe(2);
      expect(
        await callsOf(() =>
          db.transact((tx) => times(64, (i) => tx.update(users, `${i}`, () => ({ town: 'x' })))),
        ),
      ).toBe(2);
      expect(await callsOf(() => db.list(users, { index: 'town' }))).toBe(2);
    }),
  );

  it(
    'of reads is shared, and deadlines add no call',
    rigged(async ({ db, callsOf }) => {
      const user = (i: number) => ({ email: `${i}`, town: `${i}`, until: Date.now() + 1e6 - i });
      await db.transact((tx) => times(40, (i) => tx.create(users, `${i}`, user(i))));
      const costs: [number, (tx: Transaction) => Promise<unknown>][] = [
        [2, (tx) => times(40, (i) => tx.find(users, 'email', `${i}`))],
        [2, (tx) => times(40, (i) => tx.list(users, { index: 'town', equal: [`${i}`] }))],
        [2, (tx) => tx.get(users, 'none').then(() => times(40, (i) => tx.get(users, `${i}`)))],
        [3, (tx) => tx.get(users, 'none').then(() => tx.find(users, 'email', '1'))],
        [3, (tx) => tx.list(users, { index: 'town' }).then(() => tx.create(users, 'new', {}))],
      ];
      for (const [calls, work] of costs) {
        expect(await callsOf(() => db.transact(work)), `${work}`).toBe(calls);
      }
      expect(await callsOf(() => db.list(users, { index: 'town' }))).toBe(2);
      expect(await callsOf(() => db.count(users, { index: 'town' }))).toBe(1);
      expect(await callsOf(() => db.deleteMany(users, { index: 'town' }))).toBe(3);
    }),
  );

  it(
    'of a busy record is at most twice that of update()',
    rigged(async ({ db, client, callsOf }) => {
      const control = await callsOf(() =>
        times(40, () => client().update('n', (kv) => (kv?.number() ?? 0) + 1)),
      );
      const calls = await callsOf(() =>
        times(40, () => records(client()).update(users, 'a', visit)),
      );
      expect(await db.get(users, 'a')).toEqual({ visits: 40 });
      expect(calls).toBeLessThanOrEqual(2 * control);
    }),
  );

  const count = Number(process.env['RECORDS'] ?? 400);
  it(
    `of a page, a guarded list and a step is the same at ${count} and ${10 * count} records`,
    rigged(async ({ slow, db }) => {
      const rows: number[] = [];
      const works: ((query: object) => Promise<number>)[] = [
        async (query) => (await db.list(users, query)).records.length,
        (query) =>
          db.transact(async (tx) => {
            const { records } = await tx.list(users, query);
            await tx.create(users, `new ${rows.length}`, {});
            return records.length;
          }),
        async (query) => (await db.updateMany(users, query, visit)).count,
      ];
      for (let at = 0; at < 10 * count; ) {
        await db.transact((tx) =>
          times(40, (i) => {
            const id = (Math.imul(at + i, 0x9e3779b1) >>> 0).toString(36);
            return tx.create(users, id, { email: id, town: `${i % 8}` });
          }),
        );
        at += 40;
        if (at !== count && at !== 10 * count) continue;
        for (const [reverse, work] of works.flatMap(
          (each) =>
            [
              [false, each],
              [true, each],
            ] as const,
        )) {
          await slow.sleep(60_000);
          // A new instance has no rows in its caches.
          slow.deploy();
          await db.update(users, 'first', visit);
          const before = slow.rowsRead;
          // The start has cached the records that the earlier cases have written or compared.
          const town = `${rows.length >> 1}`;
          expect(await work({ index: 'town', equal: [town], limit: 20, reverse })).toBe(20);
          rows.push(slow.rowsRead - before);
        }
      }
      console.log('rows read:', ...rows);
      expect(rows.slice(6)).toEqual(rows.slice(0, 6));
    }),
    150 * count,
  );
});
