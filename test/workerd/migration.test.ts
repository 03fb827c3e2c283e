import { abortAllDurableObjects } from 'cloudflare:test';
import { expect, it } from 'vitest';
import { DatabaseMigration } from '../../src/server/object/platform/database.ts';
import { versionedState } from '../../src/server/state/migrations.ts';
import { versionedStorage } from '../../src/server/storage/migrations.ts';
import type { Sql } from '../../src/server/storage/sql.ts';
import type { Migration } from '../../src/shared/lib/migration.ts';
import { inScratch, type Scratch } from './scratch.ts';

const KEYS = 1_000;
const ROWS = 64;

/** Version 3 stores keys in a table with a column for the length of their values. */
const WIDER: Migration<Sql> = {
  to: 3,
  step: (sql) => {
    sql.run('CREATE TABLE IF NOT EXISTS wide (k BLOB PRIMARY KEY, length INTEGER, v BLOB)');
    const rows = sql.rows('SELECT k, v FROM state_kv_0 ORDER BY k LIMIT ?', ROWS);
    for (const [key = null, value = null] of rows) {
      sql.run('INSERT INTO wide VALUES (?, length(?), ?)', key, value, value);
      sql.run('DELETE FROM state_kv_0 WHERE k = ?', key);
    }
    return rows.length === 0 ? null : 'moving';
  },
};

const parts = {
  storage: (sql: Sql, meta: Scratch['meta']) => versionedStorage(sql, meta, [WIDER], 3),
  state: versionedState,
};

/** Runs part of the migration, like an instance that ends in the middle of a step. */
function migrateSome(steps: number): Promise<void> {
  return inScratch('migration', async (scratch, { storage }) => {
    let left = steps;
    const durability = {
      sync: () => storage.sync(),
      transactionSync: <T>(body: () => T): T =>
        storage.transactionSync(() => {
          const result = body();
          if (left-- === 0) throw new Error('the instance ends');
          return result;
        }),
    };
    const migration = new DatabaseMigration(scratch.sql, durability, parts);
    expect(migration.isDue).toBe(true);
    await expect(migration.run()).rejects.toThrow('the instance ends');
  });
}

it('migrates a large table despite repeated restarts', async () => {
  await inScratch('migration', async (scratch, { storage }) => {
    const rows = Array.from({ length: KEYS }, (_, i) => {
      return { key: Uint8Array.of(i >> 8, i & 0xff), value: new Uint8Array(i % 50).fill(i) };
    });
    scratch.disk().state.put('kv', rows);
    await storage.sync();
  });
  for (const steps of [0, 3, 1, 5]) {
    await migrateSome(steps);
    await abortAllDurableObjects();
  }
  await inScratch('migration', async (scratch, { storage }) => {
    const begun = scratch.sql.row('SELECT count(*) AS n FROM wide')?.[0];
    expect(begun).toBe(9 * ROWS);
    expect(scratch.meta.schemaVersion).toBe(2);
    const migration = new DatabaseMigration(scratch.sql, storage, parts);
    await migration.run();
    expect(migration.isDue).toBe(false);
    const query = 'SELECT count(*) AS n, sum(length) AS l, sum(length(v)) AS v FROM wide';
    expect(scratch.sql.row(query)).toEqual([KEYS, (KEYS * 49) / 2, (KEYS * 49) / 2]);
    expect(scratch.sql.row('SELECT count(*) AS n FROM state_kv_0')).toEqual([0]);
    // The older release names the later release whose data it cannot read.
    scratch.meta.set('release', '0.9.0');
    const reason = /written by a later release 0\.9\.0 \(schema version 3, this one knows 2\): run/;
    expect(() => scratch.disk()).toThrow(reason);
    expect(() => new DatabaseMigration(scratch.sql, storage).isDue).toThrow(reason);
  });
});
