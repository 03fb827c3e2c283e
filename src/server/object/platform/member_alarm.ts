import { limits } from '../../../shared/config.ts';
import type { SqlCounters } from '../../storage/sql.ts';

type AlarmStorage = Pick<DurableObjectStorage, 'getAlarm' | 'setAlarm' | 'deleteAlarm' | 'sync'>;

/**
 * The one alarm of the object, which the platform keeps while the object is evicted or reset.
 * scheduler.ts decides its time.
 */
export class MemberAlarm {
  readonly #storage: AlarmStorage;
  readonly #counters: SqlCounters;
  #changes = 0;

  /** @param counters the platform bills each change as a row, which the database does not count */
  constructor(storage: AlarmStorage, counters: SqlCounters) {
    this.#storage = storage;
    this.#counters = counters;
  }

  /**
   * Handles an alarm. The platform gives up on one that keeps failing, and an instance that ends
   * cannot set another. So a late attempt sets the next alarm before it begins.
   * @param retries unknown if a subclass of the object does not pass them on
   */
  async handle(work: () => Promise<void>, retries = Infinity): Promise<void> {
    if (retries < limits.alarmRetriesMax) return work();
    const atMs = Date.now() + limits.spareAlarmMs;
    await this.set(atMs);
    const changes = this.#changes;
    await this.#storage.sync();
    await work();
    const isSpare = (await this.#storage.getAlarm()) === atMs && changes === this.#changes;
    if (isSpare) await this.set(null);
  }

  /** Replaces the alarm; null deletes it. */
  async set(atMs: number | null): Promise<void> {
    const changes = ++this.#changes;
    if (atMs !== null) {
      this.#counters.rowsWritten++;
      const nowMs = Date.now();
      // A task that is due at once may name the time 0, which the platform refuses.
      return this.#storage.setAlarm(Math.min(Math.max(atMs, nowMs), nowMs + limits.alarmMsMax));
    }
    // A deletion costs a row even without an alarm. A later call may set one during the read.
    const isSet = (await this.#storage.getAlarm()) !== null;
    if (!isSet || changes !== this.#changes) return;
    this.#counters.rowsWritten++;
    await this.#storage.deleteAlarm();
  }
}
