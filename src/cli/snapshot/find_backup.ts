import { StartError } from '../../node/common/start_error.ts';
import type { Backup, BackupList } from '../../shared/api/backup/backup.ts';

/**
 * The name of the backup that `--backup` means. One of another Worker, or of a deleted cluster, is
 * found only by its own name. @throws StartError
 */
export function findBackup(lists: readonly BackupList[], wanted: string): string {
  const all = (kind: keyof BackupList) =>
    lists.flatMap((list) => list[kind] ?? []).sort((a, b) => a.atMs - b.atMs);
  const [ours, ofDeleted] = [all('backups'), all('ofDeleted')];
  const living = [...all('ofOthers'), ...ours];
  if ([...living, ...ofDeleted].some(({ name }) => name === wanted)) return wanted;
  if (living.length === 0) {
    const last = ofDeleted.at(-1)?.name;
    const hint = last ? `; the last one of a deleted cluster of this name is ${last}` : '';
    throw new StartError(`the bucket has no backup yet${hint}`);
  }
  const candidates = [...new Map(living.map((backup) => [backup.owner, backup])).values()];
  const last = ours.at(-1);
  if (wanted === 'latest' && last && (candidates.length === 1 || isCertain(last))) return last.name;
  const lines = candidates.map((backup) => {
    const whose = ours.includes(backup) ? 'this Worker' : 'another Worker, or a lost one';
    return `\n  ${backup.name} (${backup.owner ? whose : 'no recorded owner'})`;
  });
  const problem =
    wanted === 'latest' ? '"latest" is ambiguous' : `the bucket has no backup ${wanted}`;
  throw new StartError(`${problem}: give --backup a name; the newest are${lines.join('')}`);
}

/** A Worker that replaces a lost one saves a backup as soon as it has a root, but without a key. */
function isCertain({ owner, state }: Backup): boolean {
  return owner !== undefined && !state.startsWith('r1-');
}
