import {
  type Backup,
  type BackupBucket,
  type BackupDeletion,
  backupOwner,
  deleteBackups,
  deletionMarkName,
  listBackups,
  metadataOf,
} from '../../../shared/api/backup/backup.ts';
import { bucketRetry, type Retry } from '../../../shared/api/backup/bucket_retry.ts';
import { readRegistration, registrationRequest } from '../../../shared/api/clusters/directory.ts';
import { clusterPath } from '../../../shared/api/clusters/objects.ts';
import { Code, EtcdError } from '../../../shared/api/errors/error.ts';
import { bucketIn, JURISDICTIONS } from '../../../shared/api/placement/jurisdiction.ts';
import { messageOf } from '../../../shared/lib/error.ts';
import type { GatewayEnv, Settings } from '../options/gateway_config.ts';
import { failed, type NamedClusters } from './named_clusters.ts';

/** The folder of one name in one bucket. */
interface Folder {
  readonly bucket: BackupBucket;
  readonly path: string;
  /** This Worker, as an owner in that bucket. */
  readonly owner: string;
  /** Of all owners, with the marks of deletions. */
  readonly objects: readonly Backup[];
}

/**
 * Deletes the backups that this Worker has saved of the deleted clusters of one name.
 * @param isDryRun only counts them, also while the cluster exists @throws EtcdError
 */
export async function deleteBackupsOf(
  name: string,
  { clusters, settings, env }: { clusters: NamedClusters; settings: Settings; env: GatewayEnv },
  isDryRun: boolean,
): Promise<BackupDeletion> {
  // The list comes first, so it has no backup of a cluster that is created after the check.
  const folders = await foldersOf(name, settings, env);
  const { record, deletedMs, remains } = readRegistration(
    await clusters.askDirectory(registrationRequest(name)),
  );
  if (record === null && deletedMs === null) throw failed(name, { outcome: 'absent' });
  const backups = folders.flatMap((it) => namesOf(ownIn(it))).length;
  // Several bindings may name one bucket.
  const all = new Set(folders.flatMap(({ objects }) => namesOf(objects)));
  const result = { exists: record !== null, backups, ofOthers: all.size - backups };
  if (isDryRun) return result;
  if (record !== null || deletedMs === null) {
    const problem = `the cluster ${name} exists: delete it before its backups`;
    throw new EtcdError(Code.failedPrecondition, `edgetcd: ${problem}`);
  }
  if (remains !== null) {
    const reason = 'its deletion is not complete, so it may still save a backup: try again';
    throw failed(name, { outcome: 'failed', reason });
  }
  for (const folder of folders) await empty(folder, deletedMs);
  return result;
}

/** Earlier clusters of the name may have been in other jurisdictions. */
async function foldersOf(name: string, settings: Settings, env: GatewayEnv): Promise<Folder[]> {
  const path = clusterPath(settings.cluster, name);
  const folders: Folder[] = [];
  for (const jurisdiction of new Set([settings.jurisdiction, ...JURISDICTIONS])) {
    const bucket = bucketIn(env, jurisdiction, settings.jurisdiction);
    if (!bucket) continue;
    const objects = await inBucket(() => listBackups(bucket, path));
    folders.push({ bucket, path, owner: backupOwner(env.MEMBER, jurisdiction), objects });
  }
  return folders;
}

/**
 * Leaves the mark of the deletion, which keeps the cluster out of the recovery of a lost Worker.
 * That recovery also learns from the backups to which Worker a jurisdiction's owner belongs, and
 * whether the cluster was restored before. So the mark first takes over their origin.
 */
async function empty(folder: Folder, deletedMs: number): Promise<void> {
  const { bucket, path, owner } = folder;
  const own = ownIn(folder);
  const names = namesOf(own);
  if (names.length === 0) return;
  const origins = own.flatMap(({ origin }) => origin ?? []);
  const origin = origins.findLast(({ isRestored }) => isRestored) ?? origins.at(-1);
  const mark = deletionMarkName(path, Math.max(deletedMs, own.at(-1)?.atMs ?? 0), owner);
  const metadata = origin && metadataOf({ ...origin, options: {} });
  await inBucket(() => bucket.put(mark, new Uint8Array(), metadata));
  await deleteBackups(bucket, names, inBucket);
}

const ownIn = ({ objects, owner }: Folder) => objects.filter((it) => it.owner === owner);

const namesOf = (objects: readonly Backup[]) =>
  objects.filter(({ mark }) => mark !== 'deleted').map(({ name }) => name);

const inBucket: Retry = (request) =>
  bucketRetry({ setTimer: (callback, ms) => setTimeout(callback, ms) })(request).catch((error) => {
    const problem = `the request to the bucket has failed: ${messageOf(error)}`;
    throw new EtcdError(Code.unavailable, `edgetcd: ${problem}`);
  });
