import type { Backup } from '../../../shared/api/backup/backup.ts';
import type { BackupHealth } from '../../../shared/api/backup/backup_health.ts';
import { limits } from '../../../shared/config.ts';
import { textOf, utf8 } from '../../../shared/lib/bytes.ts';

/** The row in which a member keeps what it knows about backups. Times are of the wall clock. */
export interface BackupRecord {
  readonly last: Backup | null;
  /** When the changes since then should be saved; null if there are none, or another one leads. */
  readonly dueMs: number | null;
  /** An attempt has begun. An instance that starts with this knows that the attempt was cut off. */
  readonly isRunning: boolean;
  /** The attempts that have failed since the last backup. */
  readonly failures: number;
  /** Why the last of them has failed. A Worker keeps no log unless its owner asks for one. */
  readonly reason?: string;
  readonly retryAtMs: number;
  /** When the member installed a restore. Earlier backups are of another history. */
  readonly restoredMs?: number;
  /** The name of a backup that this member saved before the first key. */
  readonly keyless?: string;
}

export const NO_BACKUP: BackupRecord = {
  last: null,
  dueMs: null,
  isRunning: false,
  failures: 0,
  retryAtMs: 0,
};

export function encodeBackupRecord(record: BackupRecord): Uint8Array {
  return utf8(JSON.stringify(record));
}

export function decodeBackupRecord(row: Uint8Array | null): BackupRecord {
  return row === null ? NO_BACKUP : (JSON.parse(textOf(row)) as BackupRecord);
}

export function backupHealth(record: BackupRecord, nowMs: number): BackupHealth {
  const { last, dueMs, failures, reason } = record;
  const lateMs = nowMs - (dueMs ?? nowMs);
  return {
    lastMs: last?.atMs ?? 0,
    failures: dueMs === null ? 0 : failures,
    ...(dueMs !== null && reason && { reason }),
    overdueMs: lateMs > limits.backupGraceMs ? lateMs : 0,
  };
}
