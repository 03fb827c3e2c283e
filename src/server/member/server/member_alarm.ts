import { limits } from '../../../shared/config.ts';
import type { SqlCounters } from '../../storage/sql.ts';

type AlarmStorage = Pick<DurableObjectStorage, 'getAlarm' | 'setAlarm' | 'deleteAlarm'>;

/**
 * The one alarm of the object, which the platform keeps while the object is evicted or reset.
 * scheduler.ts decides its time.
 */
export class MemberAlarm {
  readonly #storage: AlarmStorage;
  readonly #counters: SqlCounters;
  #atMs: number | null = null;

  /** @param counters the platform bills each change as a row, which the database does not count */
  constructor(storage: AlarmStorage, counters: SqlCounters) {
    this.#storage = storage;
    this.#counters = counters;
  }

  /** Replaces the alarm; null deletes it. */
  async set(atMs: number | null): Promise<void> {
    this.#atMs = atMs;
    if (atMs !== null) {
      this.#counters.rowsWritten++;
      const nowMs = Date.now();
      // A task that is due at once may name the time 0, which the platform refuses.
      return this.#storage.setAlarm(Math.min(Math.max(atMs, nowMs), nowMs + limits.alarmMsMax));
    }
    // A deletion costs a row even without an alarm. A later call may set one during the read.
    const isSet = (await this.#storage.getAlarm()) !== null;
    if (!isSet || this.#atMs !== null) return;
    this.#counters.rowsWritten++;
    await this.#storage.deleteAlarm();
  }
}
