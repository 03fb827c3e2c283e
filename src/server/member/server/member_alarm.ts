import { limits } from '../../../shared/config.ts';

type AlarmStorage = Pick<DurableObjectStorage, 'getAlarm' | 'setAlarm' | 'deleteAlarm'>;

/**
 * The one alarm of the object, which the platform keeps while the object is evicted or reset.
 * task_schedule.ts decides its time.
 */
export class MemberAlarm {
  readonly #storage: AlarmStorage;
  #atMs: number | null = null;

  constructor(storage: AlarmStorage) {
    this.#storage = storage;
  }

  /** Replaces the alarm; null deletes it. */
  async set(atMs: number | null): Promise<void> {
    this.#atMs = atMs;
    if (atMs !== null)
      return this.#storage.setAlarm(Math.min(atMs, Date.now() + limits.alarmMsMax));
    // A deletion costs a row even without an alarm. A later call may set one during the read.
    const isSet = (await this.#storage.getAlarm()) !== null;
    if (isSet && this.#atMs === null) await this.#storage.deleteAlarm();
  }
}
