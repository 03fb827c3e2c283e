import type { Etcd } from '../../client/index.ts';
import { type LeaseTime, nextReadMs, timeLeft } from './lease_time.ts';
import { useReading } from './use_data.ts';

/** The client repeats a failed read for this long by itself. */
const RETRY_MS = 10_000;

interface Props {
  readonly time: LeaseTime | null | undefined;
  readonly nowMs: number;
  /** Gets a new `time`. Only the leases on the screen are read again, and none in a hidden tab. */
  readonly read: ((etcd: Etcd) => void) | null;
}

/** How long a lease lasts if nobody renews it. */
export function TimeLeft({ time, nowMs, read }: Props) {
  const lateMs = time ? nowMs - nextReadMs(time) : -1;
  const attempt = lateMs < 0 ? null : Math.floor(lateMs / RETRY_MS);
  useReading((etcd) => attempt !== null && read?.(etcd), [time, attempt]);
  return (
    <span class="time-left" title="Until the lease ends, if nobody renews it">
      {time ? timeLeft(time, nowMs) : '…'}
    </span>
  );
}
