import { digestOf } from '../clusters/access.ts';
import type { ClusterDefinition } from '../clusters/definition.ts';
import type { Jurisdiction } from '../placement/jurisdiction.ts';
import type { Retry } from './bucket_retry.ts';

/** The part of an R2 bucket that backups need. */
export type BackupBucket = Pick<
  R2Bucket,
  'list' | 'get' | 'put' | 'delete' | 'createMultipartUpload'
>;

/** A backup, as a list of the bucket describes it. */
export interface Backup {
  /** `edgetcd/20261223T183540Z-r123-5f3a9c01<owner>.snapshot`, so that names sort by time. */
  readonly name: string;
  readonly atMs: number;
  /** Identifies the state: the revision, and the checksum of all outcomes. */
  readonly state: string;
  /** See {@link backupOwner}. Earlier releases recorded none. */
  readonly owner?: string;
  /**
   * Absent for a scheduled backup. `replaced`: the state that a restore has replaced. `deleted`: an
   * empty object that records the deletion of a named cluster. It is the ending of the name, so
   * earlier releases see neither.
   */
  readonly mark?: 'replaced' | 'deleted';
  readonly bytes?: number;
  /** Earlier releases recorded none. */
  readonly origin?: BackupOrigin;
}

/** What a scheduled backup says about its cluster, in the metadata of its object. */
export interface BackupOrigin {
  /** The owner without a jurisdiction, which all clusters of a Worker have in common. */
  readonly worker: string;
  /** The id of the cluster. A restore changes it, and so begins another history. */
  readonly history: string;
  /** When the owner saved its first backup of the cluster, which may have expired since. */
  readonly sinceMs: number;
  /** The data goes back to a restore, so an operator has chosen it. */
  readonly isRestored: boolean;
  /** The feature level with which the cluster has begun; 0 if it has not recorded one. */
  readonly firstLevel: number;
  /** The size of the member's state. Releases before 0.6.0 recorded none. */
  readonly stateBytes?: number;
  /** Of a named cluster: the body of a PUT that creates it again. */
  readonly options?: object;
  /** See {@link ClusterDefinition}. */
  readonly replacedMs?: number | null;
}

/** The response to GET /backups. All lists begin with the oldest. */
export interface BackupList {
  /** Those of this Worker, and those without an owner. */
  readonly backups: readonly Backup[];
  /** Those of other Workers, or of one that was lost; absent if there are none. */
  readonly ofOthers?: readonly Backup[];
  /** Those of deleted clusters that had the name of this one; absent if there are none. */
  readonly ofDeleted?: readonly Backup[];
  /** The states that restores have replaced; absent if there are none. */
  readonly replaced?: readonly Backup[];
  /** With `replaced`, which has those of all Workers: this one as an owner. */
  readonly self?: string;
}

/** The response to GET /backups?all: some backups of all clusters and owners in one bucket. */
export interface BackupPage {
  readonly backups: readonly Backup[];
  /** Leads to the next page. */
  readonly cursor?: string;
  /** The folder of the default cluster. */
  readonly cluster: string;
  /** This Worker, and its name as an owner in this bucket. */
  readonly worker: string;
  readonly owner: string;
  /** Those that have a bucket of their own. */
  readonly jurisdictions: readonly Jurisdiction[];
}

/** The response to DELETE /clusters/<name>/backups. */
export interface BackupDeletion {
  /** Whether the cluster exists, which it may only in a dry run. */
  readonly exists: boolean;
  /** How many backups were deleted, or would be. */
  readonly backups: number;
  /** How many stay, because another Worker owns them or they record no owner. */
  readonly ofOthers: number;
}

/**
 * The time after which the backups under a cluster's name are its own. Earlier ones are those of a
 * deleted cluster. @param definition null for the deployment's own cluster
 */
export function ownBackupsAfterMs(definition: ClusterDefinition | null): number {
  return definition === null || definition.replacedMs === null ? 0 : definition.createdMs;
}

/** A Worker's wrapper around its namespace may lack the method. */
export interface OwningNamespace {
  idFromName?(name: string): unknown;
}

/**
 * Identifies the objects that a backup is of. A bucket belongs to the account, but a namespace to
 * one Worker or Preview. Unlike the id of the cluster, its ids outlast a restore.
 */
export function backupOwner(namespace: OwningNamespace, jurisdiction: string | null): string {
  return digestOf(`${namespace.idFromName?.('backups')} ${jurisdiction}`);
}

/**
 * Identifies a cluster of a Worker. Unlike its id, that outlasts a restore.
 * @param owner of its backups @param cluster their folder
 */
export function saverOf(owner: string, cluster: string): string {
  return digestOf(`${owner} ${cluster}`);
}

/** The owner has no separator, so that an earlier release still finds the backup. */
const NAME =
  /^.*\/(\d{4})(\d\d)(\d\d)T(\d\d)(\d\d)(\d\d)Z-(r\d+-[0-9a-f]+?)([0-9a-f]{16})?\.(\w+)$/;

export function backupName(
  cluster: string,
  atMs: number,
  state: string,
  owner = '',
  mark?: Backup['mark'],
): string {
  const time = new Date(atMs).toISOString().replace(/[-:]|\.\d+/g, '');
  return `${cluster}/${time}-${state}${owner}.${mark ?? 'snapshot'}`;
}

export function deletionMarkName(cluster: string, atMs: number, owner: string): string {
  return backupName(cluster, atMs, 'r0-0', owner, 'deleted');
}

/** Null if it is not the name of a backup. */
export function parseBackupName(name: string): Backup | null {
  const [, year, month, day, hour, minute, second, state, owner, ending] = NAME.exec(name) ?? [];
  const atMs = Date.parse(`${year}-${month}-${day}T${hour}:${minute}:${second}Z`);
  if (state === undefined || Number.isNaN(atMs)) return null;
  const backup = { name, atMs, state, ...(owner && { owner }) };
  if (ending === 'replaced' || ending === 'deleted') return { ...backup, mark: ending };
  return ending === 'snapshot' ? backup : null;
}

export function revisionOf({ state }: Backup): number {
  return Number.parseInt(state.slice(1), 10);
}

/** One request's worth of backups. Other objects in the bucket are left out. */
export async function listPage(
  bucket: BackupBucket,
  options: R2ListOptions,
): Promise<Pick<BackupPage, 'backups' | 'cursor'>> {
  const page = await bucket.list({ ...options, include: ['customMetadata'] });
  const backups = page.objects.flatMap(({ key, size, customMetadata }) => {
    const backup = parseBackupName(key);
    const origin = customMetadata?.['edgetcd'];
    return backup
      ? { ...backup, bytes: size, ...(origin && { origin: JSON.parse(origin) as BackupOrigin }) }
      : [];
  });
  return { backups, ...(page.truncated && { cursor: page.cursor }) };
}

export function metadataOf(origin: BackupOrigin): R2MultipartOptions {
  return { customMetadata: { edgetcd: JSON.stringify(origin) } };
}

/** The backups of a cluster, also those with a mark, oldest first. */
export async function listBackups(bucket: BackupBucket, cluster: string): Promise<Backup[]> {
  const backups: Backup[] = [];
  // The backups of the named clusters are in folders below that of the deployment's own cluster.
  const folder = { prefix: `${cluster}/`, delimiter: '/' };
  let cursor: string | undefined;
  do {
    const page = await listPage(bucket, { ...folder, ...(cursor && { cursor }) });
    backups.push(...page.backups);
    cursor = page.cursor;
  } while (cursor !== undefined);
  return backups;
}

export async function deleteBackups(bucket: BackupBucket, names: readonly string[], retry: Retry) {
  // R2 deletes at most a thousand objects at once.
  for (let at = 0; at < names.length; at += 1_000) {
    await retry(() => bucket.delete(names.slice(at, at + 1_000)));
  }
}
