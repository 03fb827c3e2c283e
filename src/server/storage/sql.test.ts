import { expect, test } from 'vitest';
import { Database } from '../../testing/sql/database.ts';
import { MetaTable } from './meta_table.ts';
import { Sql } from './sql.ts';

test('reads share their result only within the work, and until its first write', () => {
  const sql = new Sql(new Database());
  const meta = new MetaTable(sql);
  const read = (name: string) => {
    const before = sql.counters.rowsRead;
    return `${meta.text(name)} from ${sql.counters.rowsRead - before} rows`;
  };
  for (const name of 'ab') meta.set(name, name);
  const shared = sql.sharingReads(() => [...'aba'].map(read));
  expect(shared).toEqual(['a from 1 rows', 'b from 1 rows', 'a from 0 rows']);
  expect(read('a')).toBe('a from 1 rows');
  sql.sharingReads(() => {
    read('a');
    meta.set('a', 'new');
    expect(read('a')).toBe('new from 1 rows');
  });
});
