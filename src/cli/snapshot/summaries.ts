import { type Backup, revisionOf } from '../../shared/api/backup/backup.ts';
import type { DataSummary, RestoreStatus } from '../../shared/api/backup/restore_step.ts';
import { must } from '../../shared/lib/assert.ts';
import type { DeploymentClient } from './deployment_client.ts';
import { mostUpToDate } from './save_snapshot.ts';

export function timeText(atMs: number): string {
  return new Date(atMs).toISOString().replace(/\.\d+/, '');
}

export function summaryText({ revision, atMs, bytes }: DataSummary): string {
  const size = bytes === undefined ? '' : `, ${bytes.toLocaleString('en')} bytes`;
  return `revision ${revision}${atMs ? ` of ${timeText(atMs)}` : ''}${size}`;
}

export function backupText(backup: Backup): string {
  return summaryText({ ...backup, revision: revisionOf(backup) });
}

/** The member with the best copy of the data that a restore replaces. */
export function keeperOf(statuses: readonly RestoreStatus[]): RestoreStatus {
  // Those that an interrupted restore has not reached still have it.
  const stopped = statuses.filter(({ stoppedBy }) => stoppedBy.length > 0);
  const { cluster } = [...stopped, ...statuses].find((status) => status.cluster) ?? {};
  return must(mostUpToDate(statuses.filter((status) => status.cluster === cluster)), 'a member');
}

/** The line that says what a restore replaces. */
export async function replacedText(
  client: DeploymentClient,
  statuses: readonly RestoreStatus[],
): Promise<string> {
  const { name, revision, hasBucket } = keeperOf(statuses);
  const data = await client.data(name);
  const fate = hasBucket ? 'which is saved to the bucket if possible' : 'of which no copy is kept';
  const vague = `revision ${data?.revision ?? revision} or a later one`;
  return `replacing ${data && !data.isPartial ? summaryText(data) : vague}, ${fate}`;
}
