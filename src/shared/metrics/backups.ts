import type { BackupHealth } from '../api/backup/backup_health.ts';
import { Registry } from './registry.ts';

/** Only the leader reports problems, and any member may have led at the last backup. */
export function renderBackups(members: readonly BackupHealth[]): string {
  if (members.length === 0) return '';
  const most = (field: Exclude<keyof BackupHealth, 'reason'>) =>
    Math.max(...members.map((each) => each[field]));
  const registry = new Registry();
  const show = (name: string, help: string, value: number) => registry.gauge(name, help).set(value);
  show('edgetcd_backup_last_timestamp_seconds', 'The newest backup, or 0.', most('lastMs') / 1000);
  show('edgetcd_backup_failures', 'Attempts that have failed since then.', most('failures'));
  show('edgetcd_backup_overdue_seconds', 'How late the next is, or 0.', most('overdueMs') / 1000);
  const { reason } = members.find((each) => each.reason) ?? {};
  if (reason) {
    const help = 'Why the last attempt has failed.';
    registry.gauges('edgetcd_backup_failure_info', help, ['reason']).with(reason).set(1);
  }
  return registry.render();
}
