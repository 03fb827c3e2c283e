import type { Console } from '../../node/common/console.ts';
import { StartError } from '../../node/common/start_error.ts';
import { FREE_BYTES_MIN, findDiskFault } from '../../node/supervisor/disk_fault.ts';
import { planPorts } from '../../node/supervisor/ports.ts';
import { memberAddresses, memberUrl } from '../../node/supervisor/worker_bindings.ts';
import { restoredToken } from '../../shared/api/backup/restore_step.ts';
import { fillDirectory } from './fill_directory.ts';
import { newRestoreId, restoreStopped } from './restore_deployment.ts';
import type { SnapshotSource } from './snapshot_source.ts';
import { withStoppedMembers } from './stopped_members.ts';

/** The cluster that a restore creates. */
export interface RestoreOptions {
  readonly snapshot: string;
  readonly dataDir: string;
  readonly name: string;
  readonly size: number;
  readonly port: number;
  /** Accepts a file from etcd without a hash, or with a wrong one. */
  readonly skipHashCheck: boolean;
  /** How much to add to the revision. Above 0, the new revision is marked as compacted. */
  readonly bumpRevision: number;
}

/**
 * Creates the directory of a new local cluster from a snapshot. The cluster gets a new token, and
 * so new ids: members of the original cluster cannot mistake the new members for their own.
 * @throws StartError after undoing all changes
 */
export function restoreCluster(
  snapshot: SnapshotSource,
  { dataDir, name, size, port, bumpRevision }: RestoreOptions,
  command: string,
  console: Console,
): Promise<void> {
  return fillDirectory(dataDir, command, console, async (directory, lock) => {
    const ports = planPorts(port, size);
    const members = memberAddresses(ports).map(({ name, port }) => ({
      name,
      url: memberUrl(port),
    }));
    const paths = new Map(members.map(({ name }) => [name, directory.memberPath(name)]));
    for (const path of paths.values()) {
      const fault = findDiskFault(path, FREE_BYTES_MIN);
      if (fault !== null) throw new StartError(`cannot restore: ${fault.cause}`);
    }
    const id = newRestoreId();
    const stopped = { cluster: name, clusterToken: name, paths, lock };
    const notices = await withStoppedMembers(stopped, (client) =>
      restoreStopped(client, [...paths.keys()], snapshot, { id, members, bumpRevision }),
    );
    // `npm start` reads the record, so it is written last.
    directory.writeRecord({ version: 1, name, size, ports, token: restoredToken(name, id) });
    for (const notice of notices) console.line(notice);
  });
}
