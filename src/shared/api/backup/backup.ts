import { digestOf } from '../clusters/access.ts';
import type { ClusterDefinition } from '../clusters/definition.ts';

/** The part of an R2 bucket that backups need. */
export type BackupBucket = Pick<
  R2Bucket,
  'list' | 'get' | 'put' | 'delete' | 'createMultipartUpload'
>;

/** A backup, as its name describes it. */
export interface Backup {
  /** `edgetcd/20261223T183540Z-r123-5f3a9c01<owner>.snapshot`, so that names sort by time. */
  readonly name: string;
  readonly atMs: number;
  /** Identifies the state: the revision, and the checksum of all outcomes. */
  readonly state: string;
  /** See {@link backupOwner}. Earlier releases recorded none. */
  readonly owner?: string;
}

/** The response to GET /backups. All lists begin with the oldest. */
export interface BackupList {
  /** Those of this Worker, and those without an owner. */
  readonly backups: readonly Backup[];
  /** Those of other Workers, or of one that was lost; absent if there are none. */
  readonly ofOthers?: readonly Backup[];
  /** Those of deleted clusters that had the name of this one; absent if there are none. */
  readonly ofDeleted?: readonly Backup[];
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

/** The owner has no separator, so that an earlier release still finds the backup. */
const NAME =
  /^.*\/(\d{4})(\d\d)(\d\d)T(\d\d)(\d\d)(\d\d)Z-(r\d+-[0-9a-f]+?)([0-9a-f]{16})?\.snapshot$/;

export function backupName(cluster: string, atMs: number, state: string, owner = ''): string {
  const time = new Date(atMs).toISOString().replace(/[-:]|\.\d+/g, '');
  return `${cluster}/${time}-${state}${owner}.snapshot`;
}

/** Null if it is not the name of a backup. */
export function parseBackupName(name: string): Backup | null {
  const [, year, month, day, hour, minute, second, state, owner] = NAME.exec(name) ?? [];
  if (state === undefined) return null;
  const atMs = Date.parse(`${year}-${month}-${day}T${hour}:${minute}:${second}Z`);
  return Number.isNaN(atMs) ? null : { name, atMs, state, ...(owner && { owner }) };
}

/** The backups of a cluster, oldest first. Other objects in the bucket are left out. */
export async function listBackups(bucket: BackupBucket, cluster: string): Promise<Backup[]> {
  const backups: Backup[] = [];
  // The backups of the named clusters are in folders below that of the deployment's own cluster.
  const folder = { prefix: `${cluster}/`, delimiter: '/' };
  for (let cursor: string | undefined; ; ) {
    const page = await bucket.list({ ...folder, ...(cursor && { cursor }) });
    for (const { key } of page.objects) {
      const backup = parseBackupName(key);
      if (backup !== null) backups.push(backup);
    }
    if (!page.truncated) return backups;
    cursor = page.cursor;
  }
}
