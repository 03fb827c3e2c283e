import { type Backup, type BackupList, revisionOf } from '../../shared/api/backup/backup.ts';
import type { Commands } from '../command.ts';
import { OPERATOR_TOKEN_FLAG } from '../global_flags.ts';
import { DeploymentClient } from '../snapshot/deployment_client.ts';
import { byTime } from '../snapshot/find_backup.ts';
import { backupText } from '../snapshot/summaries.ts';
import type { Task } from '../task.ts';

export const commands: Commands = {
  backups: {
    about: "Lists a cluster's backups in the bucket of its deployment, the newest last.",
    usage: '[flags]',
    flags: [OPERATOR_TOKEN_FLAG],
    formats: ['simple', 'json'],
    notes: ['restore --backup takes any of these names.'],
    examples: ['backups', 'backups --cluster room-42'],
    run: listBackups,
  },
};

async function listBackups(task: Task): Promise<void> {
  const { urls, fetch, access } = await task.asOperator();
  if (!access.token)
    task.line.refuse('--token is missing: it is the secret EDGETCD_OPERATOR_TOKEN');
  task.check();
  const lists = await new DeploymentClient(urls, access.token ?? '', fetch).backups();
  const remarks = new Map(lists.flatMap(remarksOf));
  // In a federation, what one deployment takes for another Worker's is the next one's own.
  for (const { name } of lists.flatMap(({ backups }) => backups)) remarks.delete(name);
  const all = lists.flatMap(({ backups, ofOthers = [], ofDeleted = [], replaced = [] }) =>
    [backups, ofOthers, ofDeleted, replaced].flat(),
  );
  for (const backup of byTime(all)) {
    const { name, atMs, bytes, owner } = backup;
    const remark = remarks.get(name);
    const fields = {
      name,
      revision: revisionOf(backup),
      time: new Date(atMs),
      bytes,
      owner,
      remark,
    };
    const text = `${name}  ${backupText(backup)}${remark ? `  (${remark})` : ''}`;
    task.out.line(task.format === 'json' ? JSON.stringify(fields) : text);
  }
  if (all.length === 0) task.err.line('the bucket has no backup of this cluster yet');
}

/** Why a backup is not a scheduled one of this cluster, by its name. */
function remarksOf({ ofOthers = [], ofDeleted = [], replaced = [], self }: BackupList) {
  const remarked = (backups: readonly Backup[], remark: string) =>
    backups.map(({ name }) => [name, remark] as const);
  const foreign = replaced.filter(({ owner }) => self && owner !== self);
  return [
    ...remarked(ofDeleted, 'of a deleted cluster'),
    ...remarked(replaced, 'replaced by a restore'),
    ...remarked([...ofOthers, ...foreign], 'of another Worker, or a lost one'),
  ];
}
