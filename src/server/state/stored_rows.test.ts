import { readFileSync } from 'node:fs';
import { describe, expect, it } from 'vitest';
import { leaseInfo, Single } from '../../../test/support/state/single.ts';
import { textOf } from '../../shared/lib/bytes.ts';
import { MemoryTableStore } from './store/memory_store.ts';
import type { TableName } from './store/table_store.ts';

type StoredRows = Readonly<Partial<Record<TableName, readonly (readonly [string, string])[]>>>;

/** The rows of a member, as its release has stored them. Never change them: add a file instead. */
function stored(version: number): Single {
  const file = new URL(`../../../test/support/state/rows_version_${version}.json`, import.meta.url);
  const tables = JSON.parse(readFileSync(file, 'utf8')) as StoredRows;
  const member = new Single();
  member.store = new MemoryTableStore();
  for (const [table, rows] of Object.entries(tables)) {
    const decoded = rows.map(([key, value]) => {
      return { key: Buffer.from(key, 'base64'), value: Buffer.from(value, 'base64') };
    });
    member.store.put(table as TableName, decoded);
  }
  member.restart();
  return member;
}

describe('rows of version 3', () => {
  const live = [`large=${'second '.repeat(150)}`, `old=${'before '.repeat(150)}`, 'small=1'];

  it('are read whole, with their history', () => {
    const member = stored(3);
    expect(member.found('\0', '\0')).toEqual(live);
    expect(member.found('large', '', { revision: 4n })).toEqual([`large=${'first '.repeat(170)}`]);
    expect(member.found('gone', '', { revision: 6n })).toEqual([`gone=${'deleted '.repeat(130)}`]);
    expect(leaseInfo(member.machine, 7n, true)?.keys.map(textOf)).toEqual(['large']);
  });

  it('can be moved back for an earlier release', () => {
    const member = stored(3);
    const { largeValues } = member.machine;
    do member.machine.moveLargeValues(false);
    while (largeValues.areMoving);
    member.restart();
    expect(member.found('\0', '\0')).toEqual(live);
    expect(member.store.count('value', { start: new Uint8Array(0), end: null })).toBe(0);
  });
});
