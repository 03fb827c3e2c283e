/** One reading of a lease. Nobody reports a renewal, so the lease may last longer. */
export interface LeaseTime {
  /** When the console asked. */
  readonly readMs: number;
  readonly leftSeconds: number;
  readonly grantedSeconds: number;
}

/** A lease with more time left is not read again, because each read wakes the cluster. */
const SHORT_SECONDS = 60;

/** "4 min 10 s". */
export function duration(seconds: number): string {
  const whole = Math.max(0, Math.ceil(seconds));
  if (whole < 120) return `${whole} s`;
  const minutes = Math.floor(whole / 60);
  if (minutes < 60) return `${minutes} min ${whole % 60} s`;
  const hours = Math.floor(minutes / 60);
  return hours < 48 ? `${hours} h ${minutes % 60} min` : `${Math.floor(hours / 24)} days`;
}

/** What a reading still proves. */
export function timeLeft({ readMs, leftSeconds }: LeaseTime, nowMs: number): string {
  const seconds = Math.floor(leftSeconds - Math.max(0, nowMs - readMs) / 1_000);
  return seconds > 0 ? `at least ${duration(seconds)}` : '…';
}

/** When a third of the time has passed, so that a lease that is renewed never seems to run out. */
export function nextReadMs({ readMs, leftSeconds }: LeaseTime): number {
  return readMs + 1_000 * Math.max(1, leftSeconds / 3, leftSeconds - SHORT_SECONDS);
}
