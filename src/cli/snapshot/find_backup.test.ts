import { expect, it } from 'vitest';
import type { BackupList } from '../../shared/api/backup/backup.ts';
import { findBackup } from './find_backup.ts';

const old = { name: 'old', atMs: 1, state: 'r5-a' };
const own = { name: 'own', atMs: 2, state: 'r6-a', owner: 'a' };
const other = { name: 'other', atMs: 3, state: 'r9-a', owner: 'b' };

it.each<[string, BackupList[], string]>([
  ['beside a staging Worker', [{ backups: [old, own], ofOthers: [other] }], 'own'],
  ['of an earlier release', [{ backups: [old] }], 'old'],
  [
    'in a federation',
    [
      { backups: [own], ofOthers: [other] },
      { backups: [other], ofOthers: [own] },
    ],
    'other',
  ],
])('finds the latest backup %s', (_, lists, name) => {
  expect(findBackup(lists, 'latest')).toBe(name);
});

it.each<[string, BackupList]>([
  ['after the loss of the Worker', { backups: [], ofOthers: [other] }],
  [
    'if the new Worker has saved no key',
    { backups: [{ ...own, state: 'r1-a' }], ofOthers: [other] },
  ],
  ['after a rollback', { backups: [own, { ...old, atMs: 4 }] }],
])('lists the candidates %s, and takes each by its name', (_, list) => {
  for (const { name } of Object.values(list).flat()) {
    expect(() => findBackup([list], 'latest')).toThrow(`\n  ${name} (`);
    expect(findBackup([list], name)).toBe(name);
  }
});
