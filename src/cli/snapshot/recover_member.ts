import { createHash } from 'node:crypto';
import { existsSync, rmSync } from 'node:fs';
import type { Console } from '../../node/common/console.ts';
import { messageOf, StartError } from '../../node/common/start_error.ts';
import type { DataDirectory, RestoreRecord } from '../../node/supervisor/data_directory.ts';
import type { DirectoryLock } from '../../node/supervisor/directory_lock.ts';
import { hasDatabases } from '../../node/supervisor/disk_fault.ts';
import type { RestoredMember } from '../../shared/api/backup/restore_step.ts';
import { BUMP_REVISION } from '../../shared/config/restore.ts';
import { lossNotice } from './loss_notice.ts';
import { openSnapshot } from './open_snapshot.ts';
import { placesNotice, STOP_HOLDERS } from './places_notice.ts';
import { newRestoreId, restoreStopped } from './restore_deployment.ts';
import { saveSurvivor } from './save_snapshot.ts';
import { withStoppedMembers } from './stopped_members.ts';

/** A member that is about to start on its locked data directory. */
export interface StartingMember {
  readonly cluster: string;
  readonly self: RestoredMember;
  readonly forceNewCluster: boolean;
  readonly directory: DataDirectory;
  readonly lock: DirectoryLock;
  readonly console: Console;
}

const FLAG = '--force-new-cluster';

/**
 * Makes the member a founder of a new cluster, if `snapshot restore` or --force-new-cluster asks
 * for it. The flag acts only if the previous start did not have it. Otherwise a flag that stays in
 * a unit file would split the cluster at each restart, as it does in etcd.
 * @throws StartError
 */
export async function recoverMember(member: StartingMember): Promise<void> {
  const { directory, forceNewCluster, console } = member;
  const pending = directory.readRestore();
  if (pending !== null) await finishRestore(member, pending);
  else if (forceNewCluster && !directory.wasForced) await force(member);
  else if (forceNewCluster) {
    console.warning(
      `${FLAG} has no effect, because the previous start had it too. ` +
        'To force another new cluster, start once without it',
    );
  } else if (existsSync(directory.ownSnapshotPath)) {
    throw new StartError(`a start with ${FLAG} was interrupted: start with it again`);
  }
  directory.recordForced(forceNewCluster);
  if (pending !== null) directory.removeRestore();
}

async function finishRestore(member: StartingMember, record: RestoreRecord): Promise<void> {
  const { directory, self, console } = member;
  const { bumpRevision, token: clusterToken } = record;
  const id = installedId(record);
  const members = member.forceNewCluster ? null : record.members;
  const snapshot = openSnapshot(directory.snapshotPath, record.skipHashCheck);
  console.line(`restoring ${snapshot.title}`);
  const plan = { id, members: members ?? [self], bumpRevision, replaces: snapshot.info?.cluster };
  const notices = await withStoppedMembers({ ...databaseOf(member), clusterToken }, (client) =>
    restoreStopped(client, [self.name], snapshot, plan),
  ).finally(() => snapshot.close());
  for (const notice of notices) console.line(notice);
}

/**
 * Founders must reject each other unless they begin with the same state, and the ids of their
 * cluster derive from this one. Releases before 0.11.0 end no leases when they raise the revision.
 */
function installedId({ id, bumpRevision }: RestoreRecord): string {
  if (bumpRevision === 0) return id;
  return createHash('sha256').update(`${id} ends leases`).digest('hex').slice(0, id.length);
}

/** Restores the member from a snapshot of its own data, which it keeps if that fails. */
async function force(member: StartingMember): Promise<void> {
  const { directory, self, console } = member;
  const noData = () => console.warning(`${FLAG} has no effect: ${directory.path} has no data`);
  if (!hasDatabases(directory.memberPath(self.name))) return noData();
  const path = directory.ownSnapshotPath;
  try {
    await withStoppedMembers(databaseOf(member), async (client) => {
      const { found } = await client.survivors();
      if (found[0]?.lastEntry?.index === 0 && found[0].restoredBy === null) return noData();
      console.line(`${FLAG}: making a new cluster of ${self.name} alone`);
      const { isSaved, problems } = await saveSurvivor(client, path);
      if (!isSaved) throw new StartError(problems.join('; '));
      const snapshot = openSnapshot(path, false);
      const replaces = snapshot.info?.cluster;
      const plan = { id: newRestoreId(), members: [self], bumpRevision: BUMP_REVISION, replaces };
      for (const line of [...(await placesNotice(snapshot.chunks())), STOP_HOLDERS])
        console.warning(line);
      const restoring = restoreStopped(client, [self.name], snapshot, plan);
      const notices = await restoring.finally(() => snapshot.close());
      for (const line of [...lossNotice(snapshot, BUMP_REVISION, 'forced'), ...notices])
        console.warning(line);
      console.warning('The old members stop for good when they reach this one. Add new ones');
    });
  } catch (error) {
    throw new StartError(`${FLAG} has failed, and the data is kept: ${messageOf(error)}`);
  } finally {
    rmSync(path, { force: true });
  }
}

function databaseOf({ cluster, self, directory, lock }: StartingMember) {
  return { cluster, paths: new Map([[self.name, directory.memberPath(self.name)]]), lock };
}
