import { StartError } from '../../node/common/start_error.ts';
import { type Backup, type BackupList, revisionOf } from '../../shared/api/backup/backup.ts';
import type { RestoreStatus } from '../../shared/api/backup/restore_step.ts';
import type { SnapshotInfo } from '../../shared/api/backup/snapshot_file.ts';
import { isRestoredFrom } from './restore_deployment.ts';
import { backupText } from './summaries.ts';

/** The values of `--owner` beside the digits of one. */
export const THIS_OWNER = 'this';
export const NO_OWNER = 'none';

/** The releases of this feature level and later ones record owners. */
const OWNERS_LEVEL = 6;

/**
 * The backup of a cluster that `--backup` means. One of a deleted cluster, or a replaced state, is
 * found only by its own name.
 * @param owner whose latest backup is meant, if the operator has said so @throws StartError
 */
export function findBackup(
  lists: readonly BackupList[],
  wanted: string,
  owner: string | null = null,
  statuses: readonly RestoreStatus[] = [],
): Backup {
  const all = (kind: Exclude<keyof BackupList, 'self'>) =>
    byTime(lists.flatMap((list) => list[kind] ?? []));
  const [ours, ofDeleted] = [all('backups'), all('ofDeleted')];
  const living = byTime([...all('ofOthers'), ...ours]);
  const named = [...living, ...ofDeleted].find(({ name }) => name === wanted);
  if (named) return named;
  const missing = `the bucket has no backup ${wanted === 'latest' ? 'yet' : wanted}`;
  if (living.length === 0) {
    const last = ofDeleted.at(-1)?.name;
    const hint = last ? `; the last one of a deleted cluster of this name is ${last}` : '';
    throw new StartError(missing + hint);
  }
  // A federation has several owners.
  const own = new Set(ours.map((backup) => backup.owner));
  const ownerOf = (backup: Backup) =>
    backup.owner && own.has(backup.owner) ? THIS_OWNER : (backup.owner ?? NO_OWNER);
  const owners = groupBy(living, ownerOf);
  const latest =
    owner === null
      ? certainLatest(owners, statuses)
      : living.findLast((backup) => owner === ownerOf(backup) || owner === backup.owner);
  const rivals = latest ? rivalsOf(latest, owners.get(ownerOf(latest)) ?? [], statuses) : [];
  if (wanted === 'latest' && latest && rivals.length === 0) return latest;
  const lines = [...owners].flatMap(([name, backups]) =>
    backups
      .filter((backup, i) => i === backups.length - 1 || rivals.includes(backup))
      .map((last) => `\n  ${last.name} (${whose(name)}): ${backupText(last)}`),
  );
  const unclear =
    owner === null || latest ? '"latest" is ambiguous' : `the owner ${owner} has no backup`;
  const problem = wanted === 'latest' ? unclear : missing;
  throw new StartError(`${problem}: give --backup a name; the newest are${lines.join('')}`);
}

/**
 * The last backup of the history before that of `latest`, unless a restore has ended it. Releases
 * before 0.5.0 began an empty cluster beside the old one after an edit of ETCD_INITIAL_CLUSTER. One
 * that has lost all its databases begins again with the same id, so only the revision shows that.
 * @param backups of the same owner
 */
function rivalsOf(latest: Backup, backups: readonly Backup[], statuses: readonly RestoreStatus[]) {
  const history = latest.origin?.history;
  const hasEnded = (backup: Backup, i: number) =>
    backup.origin &&
    (backup.origin.history !== history ||
      revisionOf(backups[i + 1] ?? backup) < revisionOf(backup));
  const at = backups.findLastIndex(hasEnded);
  const [before, first] = [backups[at], backups[at + 1]];
  if (!history || !before || !first) return [];
  if (statuses.some(({ cluster, restoredBy }) => cluster === history && restoredBy)) return [];
  // A backup inherits the mark from its predecessor, so only a rise shows a second restore.
  const isFurther = !before.origin?.isRestored || revisionOf(first) > revisionOf(before);
  return first.origin?.isRestored && isFurther ? [] : [before];
}

/** Whether the cluster of these lists has saved the backup itself. */
export function isOwnBackup(lists: readonly BackupList[], { name, owner }: Backup): boolean {
  return lists.some(
    ({ backups, replaced = [], self = owner }) =>
      [...backups, ...replaced].some((each) => each.name === name) && (!owner || owner === self),
  );
}

/**
 * False if the file's head shows that another cluster has saved it. Each restore changes the id,
 * and earlier releases recorded nothing else. @param info undefined for a file of etcd
 */
export function mayBeOwnFile(info: SnapshotInfo | undefined, statuses: readonly RestoreStatus[]) {
  if (info === undefined) return false;
  return statuses.some(
    ({ cluster, saver, restoredBy }) =>
      cluster === info.cluster ||
      (saver && info.saver ? saver === info.saver : restoredBy !== null),
  );
}

function whose(owner: string): string {
  if (owner === THIS_OWNER) return 'this Worker';
  return owner === NO_OWNER ? 'no recorded owner' : 'another Worker, or a lost one';
}

/** Undefined if the operator may mean another history. */
function certainLatest(
  owners: ReadonlyMap<string, readonly Backup[]>,
  statuses: readonly RestoreStatus[],
): Backup | undefined {
  const [own = [], unowned] = [owners.get(THIS_OWNER), owners.get(NO_OWNER)?.at(-1)];
  const last = own.at(-1);
  if (last === undefined) return owners.size === 1 ? unowned : undefined;
  if (isOfReplacedHistory(last, statuses) || (unowned && unowned.atMs > last.atMs))
    return undefined;
  if (last.origin?.isRestored || owners.size === 1) return last;
  // An upgrade continues the revisions of a cluster that an earlier release has begun.
  const isYoung = (last.origin?.firstLevel ?? 0) >= OWNERS_LEVEL;
  if (unowned && (isYoung || own.some((backup) => revisionOf(backup) < revisionOf(unowned))))
    return undefined;
  const others = [...owners].filter(([name]) => name !== THIS_OWNER && name !== NO_OWNER);
  const isOpen = revisionOf(last) === 1 || others.some(([, other]) => mayHaveReplaced(own, other));
  return isOpen ? undefined : last;
}

/** The cluster was restored from something else since, and has not saved a backup of that yet. */
function isOfReplacedHistory(
  { name, origin }: Backup,
  statuses: readonly RestoreStatus[],
): boolean {
  const isOther = ({ cluster, restoredBy, stoppedBy }: RestoreStatus) =>
    origin && restoredBy !== null && stoppedBy.length === 0 && cluster !== origin.history;
  return statuses.length > 0 && statuses.every(isOther) && !isRestoredFrom(statuses, name);
}

/**
 * Whether this Worker may have taken the place of another one. It has not if it was there first, or
 * if the other one has gone on beside it. A Worker that has lost its visitors saves one more backup
 * of each cluster, so only a second one shows that.
 */
export function mayHaveReplaced(own: readonly Backup[], other: readonly Backup[]): boolean {
  const ownMs = sinceMs(own);
  const later = other.filter(({ atMs }) => atMs > ownMs);
  return sinceMs(other) <= ownMs && groupBy(later, folderOf).size === later.length;
}

function sinceMs(backups: readonly Backup[]): number {
  return backups.reduce((ms, { atMs, origin }) => Math.min(ms, origin?.sinceMs ?? atMs), Infinity);
}

export function folderOf({ name }: Backup): string {
  return name.slice(0, name.lastIndexOf('/'));
}

/** Oldest first, and each once. */
export function byTime(backups: readonly Backup[]): Backup[] {
  const distinct = new Map(backups.map((backup) => [backup.name, backup]));
  return [...distinct.values()].sort((a, b) => a.atMs - b.atMs);
}

/** Node 20 has no `Map.groupBy`. */
export function groupBy(backups: readonly Backup[], keyOf: (backup: Backup) => string) {
  const groups = new Map<string, Backup[]>();
  for (const backup of backups) {
    const group = groups.get(keyOf(backup)) ?? [];
    groups.set(keyOf(backup), group);
    group.push(backup);
  }
  return groups;
}
