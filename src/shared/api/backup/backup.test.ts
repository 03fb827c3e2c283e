import { expect, it } from 'vitest';
import {
  type BackupBucket,
  backupName,
  backupOwner,
  listBackups,
  parseBackupName,
} from './backup.ts';

/** Lists as R2 does: with a delimiter, without what is in folders below the prefix. */
function bucketOf(keys: readonly string[]): BackupBucket {
  const list = async ({ prefix = '', delimiter }: R2ListOptions) => {
    const isListed = (key: string) =>
      key.startsWith(prefix) && !(delimiter && key.slice(prefix.length).includes(delimiter));
    return { objects: keys.filter(isListed).map((key) => ({ key })), truncated: false };
  };
  return { list } as unknown as BackupBucket;
}

it('a cluster has only its own backups, not those of the named clusters', async () => {
  const clusters = ['edgetcd', 'edgetcd/clusters', 'edgetcd/clusters/room-1', 'edgetcd-2'];
  const names = clusters.map((cluster) => backupName(cluster, 0, 'r1-5f3a9c01'));
  for (const [i, cluster] of clusters.entries()) {
    const backups = await listBackups(bucketOf(names), cluster);
    expect(backups.map(({ name }) => name)).toEqual([names[i]]);
  }
});

it.each(['r1-0', 'r12-5f3a9c01'])(
  'the name of %s has an owner, in the form of earlier releases',
  (state) => {
    const [owner, other] = ['a', 'b'].map((id) => backupOwner({ idFromName: () => id }, null));
    expect(owner).not.toBe(other);
    const name = backupName('edgetcd', 0, state, owner);
    expect(name).toMatch(/Z-r\d+-[0-9a-f]+\.snapshot$/);
    expect(parseBackupName(name)).toEqual({ name, atMs: 0, state, owner });
  },
);
