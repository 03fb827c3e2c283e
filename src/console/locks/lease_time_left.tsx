import { TimeLeft } from '../ui/time_left.tsx';
import type { LockTable } from './lock_table.ts';

interface Props {
  readonly table: LockTable;
  readonly id: bigint;
  readonly nowMs: number;
  /** False: the lease is not read again. */
  readonly isFollowed?: boolean;
}

/** The time left of a lease in the table. */
export function LeaseTimeLeft({ table, id, nowMs, isFollowed = true }: Props) {
  return (
    <TimeLeft
      time={table.book.lease(id)?.time}
      nowMs={nowMs}
      read={isFollowed ? (etcd) => void table.readTime(etcd, id) : null}
    />
  );
}
