import { isReachable, migrateStep } from '../../shared/lib/migration.ts';
import { storedLevel } from './cluster_version.ts';
import { readMeta } from './meta.ts';
import { STATE_MIGRATIONS, versionedState } from './migrations.ts';
import { beginSeparating } from './mvcc/large_values_move.ts';
import { StoredForm } from './mvcc/stored_form.ts';
import { resetClusterIdentity } from './reset_cluster_identity.ts';
import { STATE_SCHEMA_VERSION } from './schema.ts';
import { SnapshotReceiver } from './snapshot.ts';
import type { TableStore } from './store/table_store.ts';

/**
 * Begins to receive a backup of this release or an earlier one into the staging tables. The version
 * of the live rows does not matter, because the backup replaces them.
 */
export function receiveBackup(store: TableStore): SnapshotReceiver {
  store.stageClear();
  const readable = { current: STATE_SCHEMA_VERSION, migrations: STATE_MIGRATIONS };
  const isReadable = (version: number) => isReachable(version, readable);
  return new SnapshotReceiver(store, new StoredForm(true), isReadable);
}

/**
 * Makes the received backup the initial state of a new cluster. The caller provides a transaction.
 * @param bumpRevision see {@link resetClusterIdentity}
 * @param seenRevision a raised revision is also that much above this one, because the cluster may
 * have been restored before, and be far ahead of the backup
 * @returns the feature level of the backup or of the state that it replaces, whichever is higher
 */
export function installBackup(store: TableStore, bumpRevision: number, seenRevision = 0): number {
  const replaced = replacedLevel(store);
  store.stageInstall();
  while (migrateStep(versionedState(store)));
  const level = Math.max(replaced, storedLevel(store));
  const behind = Math.max(0, seenRevision - readMeta(store).revision);
  resetClusterIdentity(store, bumpRevision > 0 ? behind + bumpRevision : 0);
  beginSeparating(store);
  return level;
}

function replacedLevel(store: TableStore): number {
  try {
    return storedLevel(store);
  } catch {
    // Damaged rows are a reason for a restore, and must not prevent it.
    return 0;
  }
}
