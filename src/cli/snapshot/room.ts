import { stagedBytesOf } from '../../node/backend/staged_size.ts';
import { StartError } from '../../node/common/start_error.ts';
import type { Backup } from '../../shared/api/backup/backup.ts';
import { NO_ROOM_WAY, type RestoreStatus } from '../../shared/api/backup/restore_step.ts';
import type { SnapshotSource } from './snapshot_source.ts';

/**
 * A member holds a backup beside its data until all members have it. The sizes here are rather too
 * low than too high: a member still refuses what does not fit, but nothing undoes a wrong refusal.
 */

/** No file takes more than so many times its size in a database. */
const GROWTH_MAX = 10;

/** The space for a backup in the bucket, whose file has each version at most twice. */
export function stateBytesOfBackup({ bytes = 0, origin }: Backup): number {
  return Math.min(bytes, origin?.stateBytes ?? Math.floor(bytes / 2));
}

/** The space for a file; 0 if it is too small to matter, which saves reading it once more. */
export function stateBytesOfFile(
  snapshot: Pick<SnapshotSource, 'chunks'>,
  fileBytes: number,
  statuses: readonly RestoreStatus[],
): number {
  const rooms = statuses.map(({ room }) => room?.freePlanBytes ?? room?.bytes ?? Infinity);
  return GROWTH_MAX * fileBytes < Math.min(...rooms) ? 0 : stagedBytesOf(snapshot.chunks());
}

/** @throws StartError if a member has no room for so large a state */
export function checkRoom(statuses: readonly RestoreStatus[], stateBytes = 0): void {
  for (const { name, room } of statuses) {
    if (room === undefined || stateBytes <= room.bytes) continue;
    const has = `${name} has room for ${text(Math.max(0, room.bytes))} beside its data`;
    const way =
      stateBytes > room.emptyBytes
        ? `its plan allows only ${text(room.emptyBytes)}, so use the paid plan or your own machines`
        : NO_ROOM_WAY;
    throw new StartError(`the backup needs ${text(stateBytes)}, and ${has}: ${way}`);
  }
}

/** The warning for a member that has never been large enough to learn its plan, or null. */
export function planNotice(statuses: readonly RestoreStatus[], stateBytes = 0): string | null {
  const tight = statuses.find(({ room }) => stateBytes > (room?.freePlanBytes ?? Infinity));
  if (tight === undefined) return null;
  const cause = `on the Free plan, ${tight.name} has no room for ${text(stateBytes)} beside its data`;
  return `${cause}, and would keep that. On that plan, ${NO_ROOM_WAY}`;
}

function text(bytes: number): string {
  return `${bytes.toLocaleString('en')} bytes`;
}
