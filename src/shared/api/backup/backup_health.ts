/** Whether the scheduled backups work. */
export interface BackupHealth {
  /** In milliseconds since 1970; 0 before the first backup. */
  readonly lastMs: number;
  readonly failures: number;
  /** Of the last failure. */
  readonly reason?: string;
  readonly overdueMs: number;
}
