import { snapshotKeys } from '../../node/backend/snapshot_keys.ts';
import { messageOf, StartError } from '../../node/common/start_error.ts';
import type { Backup, BackupPage } from '../../shared/api/backup/backup.ts';
import { type DirectoryRecord, readDirectory } from '../../shared/api/clusters/directory.ts';
import { clusterPath } from '../../shared/api/clusters/objects.ts';
import { membersOption } from '../../shared/api/clusters/options.ts';
import type { DeploymentClient } from './deployment_client.ts';
import { byTime, folderOf, groupBy, mayHaveReplaced, NO_OWNER } from './find_backup.ts';
import { timeText } from './summaries.ts';

/** A cluster that comes back. */
export interface LostCluster {
  /** Null for the default cluster. */
  readonly name: string | null;
  readonly backup: Backup;
  /** The jurisdiction whose own bucket has the backup. Absent for the main bucket. */
  readonly bucket?: string | undefined;
  /** See `BackupOrigin`. */
  readonly options?: { readonly members?: number; readonly locations?: readonly string[] };
  readonly replacedMs?: number;
  /** This Worker has restored a cluster of that name, which it may have deleted since. */
  readonly wasRestored?: boolean;
}

/** What the buckets know of a lost Worker. */
export interface LostWorker {
  readonly owner: string;
  readonly clusters: readonly LostCluster[];
  /** The named clusters that were deleted, with the time. */
  readonly deleted: ReadonlyMap<string, number>;
  /** The backups of the named clusters that only other Workers had. */
  readonly ofOthers: ReadonlyMap<string, readonly Backup[]>;
  /** What does not come back, or is uncertain. */
  readonly notices: readonly string[];
}

type Buckets = Pick<DeploymentClient, 'bucket' | 'content'>;

/**
 * Reads the buckets. Their folders name the clusters, because the backup of the directory may be
 * older than a cluster or its deletion. That backup adds what earlier releases have not recorded.
 * @param wanted the owner, if the operator has named one @throws StartError
 */
export async function findLostWorker(client: Buckets, wanted: string | null): Promise<LostWorker> {
  const main = await client.bucket();
  const pages = await Promise.all(main.jurisdictions.map((it) => client.bucket(it)));
  const workers = byWorker(main, pages);
  const buckets = new Map(
    pages.flatMap(({ backups }, i) => backups.map(({ name }) => [name, main.jurisdictions[i]])),
  );
  const prefix = clusterPath(main.cluster, '');
  const owner = chooseWorker(workers, main, wanted);
  const folders = groupBy(workers.get(owner) ?? [], folderOf);
  const unowned = groupBy(workers.get(NO_OWNER) ?? [], folderOf);
  const restored = workers.get(main.worker)?.filter(({ origin }) => origin?.isRestored);
  const restoredFolders = new Set(restored?.map(folderOf));
  const notices: string[] = [];
  const directory = await directoryOf(client, folders.get(prefix.slice(0, -1)) ?? [], notices);
  const own = folders.get(main.cluster)?.at(-1);
  if (!own) notices.push(leftOut('the default cluster', unowned.get(main.cluster)));
  const clusters: LostCluster[] = own ? [{ name: null, backup: own }] : [];
  const deleted = new Map<string, number>();
  const saved = [...folders.keys(), ...unowned.keys()].filter((folder) =>
    folder.startsWith(prefix),
  );
  const listed = [...directory.active.keys(), ...directory.deleted.keys()];
  for (const name of new Set([...saved.map((it) => it.slice(prefix.length)), ...listed].sort())) {
    const [record, others] = [directory.active.get(name), unowned.get(prefix + name)];
    const objects = folders.get(prefix + name) ?? [];
    const backup = objects.findLast(({ mark }) => !mark) ?? onlyCandidate(record, others);
    const markMs = objects.findLast(({ mark }) => mark)?.atMs ?? 0;
    const deletedMs = Math.max(markMs, directory.deleted.get(name) ?? 0);
    if (backup && backup.atMs > deletedMs) {
      const recorded = record && {
        ...membersOption(record.members),
        jurisdiction: record.jurisdiction,
      };
      const { options = recorded ?? {}, replacedMs } = backup.origin ?? {};
      const wasRestored = restoredFolders.has(prefix + name);
      clusters.push({
        name,
        backup,
        bucket: buckets.get(backup.name),
        options,
        wasRestored,
        replacedMs: replacedMs ?? deletedMs,
      });
    } else if (deletedMs > (record?.createdMs ?? 0)) deleted.set(name, deletedMs);
    else notices.push(leftOut(name, others));
  }
  if (clusters.some(({ name, backup }) => name !== null && !backup.origin)) {
    const since = directory.atMs ? ` after ${timeText(directory.atMs)}` : '';
    notices.push(
      'an earlier release has saved some backups: these clusters get the limits of the template, ' +
        `and come back even if that release deleted them${since}`,
    );
  }
  const others = [...workers].flatMap(([it, all]) =>
    it === owner || it === main.worker ? [] : all,
  );
  return { owner, clusters, deleted, notices, ofOthers: namedBeside(clusters, others, prefix) };
}

/** The backups of named clusters other than these, by name. */
function namedBeside(clusters: readonly LostCluster[], backups: readonly Backup[], prefix: string) {
  const named = backups.filter((backup) => !backup.mark && folderOf(backup).startsWith(prefix));
  const byName = groupBy(named, (backup) => folderOf(backup).slice(prefix.length));
  for (const { name } of clusters) if (name !== null) byName.delete(name);
  return byName;
}

/** A Worker is another owner in each jurisdiction, which only the origins of backups connect. */
function byWorker(main: BackupPage, others: readonly BackupPage[]): Map<string, Backup[]> {
  const pages = [main, ...others];
  const all = byTime(pages.flatMap(({ backups }) => backups));
  const workers = new Map<string | undefined, string>();
  for (const { owner } of main.backups) if (owner) workers.set(owner, owner);
  for (const { owner, origin } of all) if (origin) workers.set(owner, origin.worker);
  for (const { owner, worker } of pages) workers.set(owner, worker);
  return groupBy(
    all.filter(({ mark }) => mark !== 'replaced'),
    ({ owner }) => workers.get(owner) ?? NO_OWNER,
  );
}

/** @throws StartError unless it is clear which Worker is meant */
function chooseWorker(
  workers: ReadonlyMap<string, readonly Backup[]>,
  { worker: self, cluster }: BackupPage,
  wanted: string | null,
): string {
  const others = [...workers].filter(([worker]) => worker !== self);
  if (others.length === 0) {
    throw new StartError(
      `the folder ${cluster}/ of the bucket has no backup of another Worker: ` +
        'this one needs the BACKUPS and the EDGETCD_CLUSTER of the lost one',
    );
  }
  const [only, second] = others.filter(([worker, backups]) =>
    wanted === null
      ? worker !== NO_OWNER
      : worker === wanted || backups.some(({ owner }) => owner === wanted),
  );
  const own = workers.get(self) ?? [];
  if (only && !second && (wanted !== null || mayHaveReplaced(own, only[1]))) return only[0];
  const lines = others.map(([worker, backups]) => {
    const lasts = [...groupBy(backups, folderOf).values()].flatMap((all) => all.slice(-1));
    const bytes = lasts.reduce((sum, last) => sum + (last.bytes ?? 0), 0).toLocaleString('en');
    const named = lasts.filter(
      (last) => !last.mark && folderOf(last).startsWith(clusterPath(cluster, '')),
    );
    const time = timeText(backups.at(-1)?.atMs ?? 0);
    return `\n  --owner ${worker} (last backup ${time}, ${bytes} bytes, named clusters: ${named.length})`;
  });
  const problem =
    wanted === null ? 'it is not clear which Worker was lost' : `${wanted} is no other Worker`;
  throw new StartError(`${problem}: add one of${lines.join('')}`);
}

/** The newest backup of the directory that is readable. */
async function directoryOf(client: Buckets, backups: readonly Backup[], notices: string[]) {
  for (const { name, atMs } of backups.toReversed()) {
    const file = await client.content(name);
    try {
      return { ...readDirectory(snapshotKeys(file)), atMs };
    } catch (error) {
      notices.push(`${name}, a list of the clusters, is not used: ${messageOf(error)}`);
    }
  }
  return { ...readDirectory(new Map()), atMs: null };
}

/** A backup that names no Worker counts for a cluster of the directory, unless it has a rival. */
function onlyCandidate(record: DirectoryRecord | undefined, backups: readonly Backup[] = []) {
  const since = backups.filter(({ atMs }) => record && atMs > record.createdMs);
  const last = since.at(-1);
  return since.every(({ owner, mark }) => !mark && (!owner || owner === last?.owner))
    ? last
    : undefined;
}

function leftOut(cluster: string, unowned: readonly Backup[] = []): string {
  const last = unowned.at(-1);
  const hint =
    last && !last.mark ? `; ${last.name} names no Worker, and can be restored by itself` : '';
  return `${cluster} is left out, because that Worker has saved no backup of it${hint}`;
}
