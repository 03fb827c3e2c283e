import { messageOf } from '../../node/common/start_error.ts';
import { type BackupList, revisionOf } from '../../shared/api/backup/backup.ts';
import type { RestoreStatus } from '../../shared/api/backup/restore_step.ts';
import { RESTORED_REVISION_MAX } from '../../shared/config/restore.ts';
import type { DeploymentClient } from './deployment_client.ts';

/**
 * Finds the highest revision that clients may have seen, from which a restore counts: otherwise the
 * next fencing token could be lower than an earlier one. A source that cannot tell only causes a
 * warning, because its failure may be the reason for the restore.
 */

type Warn = (text: string) => void;

/**
 * The highest revision of any backup under the cluster's name. Those of a lost Worker and of a
 * deleted cluster count too, because their clients may now be those of this cluster.
 */
export async function highestInBucket(
  client: Pick<DeploymentClient, 'backupsAt'>,
  statuses: readonly RestoreStatus[],
  bumpRevision: number,
  warn: Warn,
): Promise<number> {
  const names = statuses.filter(({ hasBucket }) => hasBucket).map(({ name }) => name);
  const unlisted = (error: unknown): BackupList => {
    warn(`the revision does not count from the backups in the bucket: ${messageOf(error)}`);
    return { backups: [] };
  };
  const lists = await Promise.all(client.backupsAt(names).map((list) => list.catch(unlisted)));
  let highest = 0;
  for (const { backups, ofOthers = [], ofDeleted = [], replaced = [] } of lists) {
    for (const backup of [...backups, ...ofOthers, ...ofDeleted, ...replaced]) {
      const revision = revisionOf(backup);
      // One such backup would make every later restore fail.
      if (revision + bumpRevision > RESTORED_REVISION_MAX) {
        warn(`the revision does not count from ${backup.name}: it would become too large`);
      } else highest = Math.max(highest, revision);
    }
  }
  return highest;
}

/**
 * The highest revision in the logs of stopped members. Their statuses have only the revision of the
 * rows, which lack the last writes.
 */
export async function highestInLogs(
  client: Pick<DeploymentClient, 'data'>,
  stopped: readonly RestoreStatus[],
  warn: Warn,
): Promise<number> {
  const ask = async ({ name, revision }: RestoreStatus) => {
    const data = await client.data(name);
    const known = Math.max(revision, data?.revision ?? 0);
    if (data === null || data.isPartial)
      warn(`${name} cannot tell its last revision, which is ${known} or a later one`);
    return known;
  };
  return Math.max(...(await Promise.all(stopped.map(ask))));
}
