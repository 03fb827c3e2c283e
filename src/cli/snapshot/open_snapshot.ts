import { BackendSnapshot } from './backend_snapshot.ts';
import { isEtcdFile } from './etcd_file.ts';
import type { SnapshotSource } from './snapshot_source.ts';
import { StoredSnapshot } from './stored_snapshot.ts';

/**
 * Opens a snapshot of edgetcd or of etcd.
 * @param skipHashCheck also accepts an etcd file without a hash, such as a copy of its database
 * @throws StartError if the file has neither format, or is incomplete
 */
export function openSnapshot(path: string, skipHashCheck: boolean): SnapshotSource {
  return isEtcdFile(path) ? BackendSnapshot.open(path, skipHashCheck) : StoredSnapshot.open(path);
}
