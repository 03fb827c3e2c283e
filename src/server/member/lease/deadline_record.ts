import { limits } from '../../../shared/config.ts';
import { BinaryReader, BinaryWriter } from '../../../shared/lib/binary.ts';
import type { MemberDisk } from '../node_environment.ts';
import { allowedSleepMs, countedMs } from './lease_clock.ts';

const NONE = new Uint8Array();

/** The remaining TTLs of a leader whose cluster falls asleep. */
export interface SleepingLeases {
  /** The last entry of the leader's log. */
  readonly index: number;
  /** By the wall clock. */
  readonly atMs: number;
  /** How long the cluster may sleep. */
  readonly sleepMs: number;
  /** The deadlines, and the time, by the clock of leases. */
  readonly deadlines: Iterable<readonly [id: bigint, deadlineMs: number]>;
  readonly nowMs: number;
  /** See {@link Remaining.prolonged}. */
  readonly prolonged: ReadonlySet<bigint>;
}

/** What is left of the leases after a sleep. */
export interface Remaining {
  /** A lease that is missing has its full TTL. */
  readonly byLeaseMs: ReadonlyMap<bigint, number>;
  /** No lease has less, unless its TTL is shorter. Infinity after an outage. */
  readonly leastMs: number;
  /**
   * A late wake has prolonged these leases since their last keepalive. The next one does not, or
   * they would never end while all alarms are late.
   */
  readonly prolonged: ReadonlySet<bigint>;
}

export const NO_DEADLINES: Remaining = { byLeaseMs: new Map(), leastMs: 0, prolonged: new Set() };

/**
 * Keeps the deadlines of leases while the leader may be evicted. Without it, each wake would
 * restart every TTL, and a lease of an hour would never end in a cluster that is used twice an
 * hour.
 *
 * The record counts only if the member leads again and no other one led in between: every leader
 * appends an entry, which a later leader holds. It is erased before the first renewal, whose
 * deadline it does not have.
 */
export class DeadlineRecord {
  readonly #disk: Pick<MemberDisk, 'loadValue' | 'saveValue'>;
  #isWritten = false;

  constructor(disk: Pick<MemberDisk, 'loadValue' | 'saveValue'>) {
    this.#disk = disk;
  }

  /** Leases that do not fit in a row are left out, and get their full TTL again. */
  write({ index, atMs, sleepMs, deadlines, nowMs, prolonged }: SleepingLeases): void {
    const writer = new BinaryWriter(1_024).varint(index).varint(atMs).varint(sleepMs);
    for (const [id, deadlineMs] of deadlines) {
      if (writer.length > limits.rowBytesMax - 32) break;
      const leftMs = Math.max(0, Math.ceil(deadlineMs - nowMs));
      writer.int64(id).varint(leftMs);
      // A prolonged lease stands twice, which releases before 0.5.0 read as once.
      if (prolonged.has(id)) writer.int64(id).varint(leftMs);
    }
    this.#disk.saveValue('leaseDeadlines', writer.written.slice());
    this.#isWritten = true;
  }

  /** Returns what is left of the leases, and erases the record. */
  take(index: number, wallClockMs: number): Remaining {
    const bytes = this.#disk.loadValue('leaseDeadlines');
    if (bytes === null || bytes.length === 0) return NO_DEADLINES;
    this.#isWritten = true;
    this.erase();
    const reader = new BinaryReader(bytes);
    if (reader.varint() !== index) return NO_DEADLINES;
    const elapsedMs = wallClockMs - reader.varint();
    const sleepMs = reader.varint();
    const { lateWakeMs, outageMs } = limits;
    const byLeaseMs = new Map<bigint, number>();
    const prolonged = new Set<bigint>();
    while (!reader.done) {
      const id = reader.int64();
      if (byLeaseMs.has(id)) prolonged.add(id);
      const leftMs = reader.varint();
      // Each lease ages as if it were alone, or the late alarms of others would keep it alive.
      byLeaseMs.set(id, leftMs - countedMs(elapsedMs, allowedSleepMs(leftMs)));
    }
    const lateMs = elapsedMs - sleepMs;
    const leastMs = lateMs > outageMs ? Infinity : lateMs > lateWakeMs ? lateWakeMs : 0;
    return { byLeaseMs, leastMs, prolonged };
  }

  erase(): void {
    if (this.#isWritten) this.#disk.saveValue('leaseDeadlines', NONE);
    this.#isWritten = false;
  }
}
