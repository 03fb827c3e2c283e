/** The scheduled backups in words, for `doctor` and the console. */
export interface BackupReport {
  readonly isHealthy: boolean;
  readonly text: string;
}

/** Reads the text of /metrics. Null if the deployment has no bucket. */
export function readBackups(metrics: string): BackupReport | null {
  const gauge = (name: string) =>
    Number(new RegExp(`^edgetcd_backup_${name} (\\S+)$`, 'm').exec(metrics)?.[1]);
  const lastMs = 1000 * gauge('last_timestamp_seconds');
  if (Number.isNaN(lastMs)) return null;
  const [failures, lateMinutes] = [gauge('failures'), Math.round(gauge('overdue_seconds') / 60)];
  const time = new Date(lastMs).toISOString().slice(0, 16).replace('T', ' ');
  const last = lastMs === 0 ? 'none is saved yet' : `the last is of ${time} UTC`;
  const problems = [
    ...(failures > 0 ? [`has failed ${failures === 1 ? 'once' : `${failures} times`}`] : []),
    ...(lateMinutes > 0 ? [`is ${lateMinutes} minutes late`] : []),
  ].join(' and ');
  if (problems === '') return { isHealthy: true, text: last };
  const [, label] = /^edgetcd_backup_failure_info\{reason="(.*)"\} /m.exec(metrics) ?? [];
  const reason =
    label?.replace(/\\(.)/g, (_, next) => (next === 'n' ? ' ' : next)) ?? "see the Worker's log";
  return { isHealthy: false, text: `${last}, and the next ${problems}: ${reason}` };
}
