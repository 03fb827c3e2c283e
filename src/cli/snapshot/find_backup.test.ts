import { expect, it } from 'vitest';
import type { BackupList } from '../../shared/api/backup/backup.ts';
import type { RestoreStatus } from '../../shared/api/backup/restore_step.ts';
import { findBackup, mayBeOwnFile } from './find_backup.ts';
import { newRestoreId } from './restore_deployment.ts';

const old = { name: 'old', atMs: 1, state: 'r5-a' };
const own = { name: 'own', atMs: 2, state: 'r6-a', owner: 'a' };
const other = { name: 'a/other', atMs: 3, state: 'r9-a', owner: 'b' };
const lost = { ...other, name: 'lost', atMs: 1 };
const origin = { worker: 'a', history: 'h', sinceMs: 2, isRestored: false, firstLevel: 6 };

it.each<[string, BackupList[], string]>([
  ['beside a staging Worker', [{ backups: [old, own], ofOthers: [other] }], 'own'],
  [
    'beside an older Worker that goes on',
    [{ backups: [own], ofOthers: [lost, other, { ...other, name: 'a/next', atMs: 4 }] }],
    'own',
  ],
  [
    'although the first ones have expired',
    [{ backups: [{ ...own, origin: { ...origin, sinceMs: 0 } }], ofOthers: [lost] }],
    'own',
  ],
  [
    'after the recovery of a lost Worker',
    [{ backups: [{ ...own, origin: { ...origin, isRestored: true } }], ofOthers: [lost] }],
    'own',
  ],
  ['of an earlier release', [{ backups: [old] }], 'old'],
  [
    'in a federation',
    [
      { backups: [own], ofOthers: [other] },
      { backups: [other], ofOthers: [own] },
    ],
    'a/other',
  ],
])('finds the latest backup %s', (_, lists, name) => {
  expect(findBackup(lists, 'latest').name).toBe(name);
});

it.each<[string, BackupList]>([
  ['after the loss of the Worker', { backups: [], ofOthers: [other] }],
  [
    'if the new Worker has saved no key',
    { backups: [{ ...own, state: 'r1-a' }], ofOthers: [other] },
  ],
  ['if a visitor has come to the new Worker', { backups: [own], ofOthers: [lost] }],
  [
    'if a renamed Worker has saved its last changes',
    { backups: [own], ofOthers: [{ ...other, origin: { ...origin, sinceMs: 1 } }] },
  ],
  ['if the lost Worker had an earlier release', { backups: [old, { ...own, origin }] }],
  ['if the revision has fallen', { backups: [old, { ...own, state: 'r2-a' }] }],
  ['after a rollback', { backups: [own, { ...old, atMs: 4 }] }],
])('lists the candidates %s, and takes each by its name', (_, list) => {
  for (const { name } of Object.values(list).flat()) {
    expect(() => findBackup([list], 'latest')).toThrow(`\n  ${name} (`);
    expect(findBackup([list], name).name).toBe(name);
  }
});

it('does not choose after a cluster has begun again with the same id, until a restore', () => {
  const backups = ['r90-a', 'r3-b', 'r200-c'].map((state, atMs) => {
    return { ...own, name: state, state, atMs, origin };
  });
  expect(() => findBackup([{ backups }], 'latest')).toThrow(/\n {2}r90-a .*\n {2}r200-c /);
  const restored = { ...own, atMs: 3, origin: { ...origin, history: 'i', isRestored: true } };
  expect(findBackup([{ backups: [...backups, restored] }], 'latest')).toBe(restored);
});

it('takes the latest backup of the owner that the operator names', () => {
  const of = (owner: string) =>
    findBackup([{ backups: [old, own], ofOthers: [lost] }], 'latest', owner);
  expect(['this', 'a', 'b', 'none'].map(of)).toEqual([own, own, lost, old]);
  expect(() => of('c')).toThrow('the owner c has no backup');
});

it('returns to the history before a restore only to repeat that restore', () => {
  const after = (backup: string) => {
    const status: Partial<RestoreStatus> = {
      cluster: 'new',
      restoredBy: newRestoreId(backup),
      stoppedBy: [],
      problem: null,
    };
    return findBackup([{ backups: [{ ...own, origin }] }], 'latest', null, [
      status as RestoreStatus,
    ]);
  };
  expect(after('own').name).toBe('own');
  expect(() => after('older')).toThrow('ambiguous');
});

it.each([
  [{ cluster: 'now', saver: 'b' }, { saver: 'a', restoredBy: null }, true],
  [{ cluster: 'old', saver: 'a' }, { saver: 'a', restoredBy: null }, true],
  [{ cluster: 'old', saver: 'b' }, { saver: 'a', restoredBy: 'r' }, false],
  [{ cluster: 'old' }, { saver: 'a', restoredBy: 'r' }, true],
  [{ cluster: 'old', saver: 'a' }, { restoredBy: 'r' }, true],
  [{ cluster: 'old' }, { saver: 'a', restoredBy: null }, false],
])('a file with %j may be that of a member with %j: %s', (head, status, isOwn) => {
  const info = { version: '', revision: 1, index: 1, term: 1, ...head };
  expect(mayBeOwnFile(info, [{ cluster: 'now', ...status } as RestoreStatus])).toBe(isOwn);
});
