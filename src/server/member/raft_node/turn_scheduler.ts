import type { NodeEnvironment } from '../node_environment.ts';

/**
 * Decides when a turn of the node runs. Everything that arrives before is queued, and one turn
 * processes the whole queue.
 *
 * 1. Messages of peers, the end of a sync and timers schedule a turn at the end of their event. The
 *    queue then has everything that the event brought, and no other event comes in between.
 * 2. Requests of clients do the same, unless the core last got several of them at once. Then the
 *    turn runs in a later event, after all requests that have already arrived, so that one batch
 *    serves them: each turn of the event loop costs as much as several requests. If an event of
 *    step 1 comes before, its turn serves these requests too, and replaces the later one.
 * 3. Some work can wait: proposals until their batch is complete (group_commit.ts), and
 *    acknowledgements that change nothing until the next turn. It sets the alarm, as deadlines do.
 *    The turn runs at that time if none has run before; each turn sets the alarm anew.
 */
export class TurnScheduler {
  readonly #environment: Pick<NodeEnvironment, 'soon' | 'defer' | 'setAlarm'>;
  readonly #turn: () => void;
  #due: 'endOfEvent' | 'laterEvent' | null = null;
  #isOpen = false;
  #alarmMs = Infinity;

  constructor(environment: Pick<NodeEnvironment, 'soon' | 'defer' | 'setAlarm'>, turn: () => void) {
    this.#environment = environment;
    this.#turn = turn;
  }

  /** Allows turns, and runs one if it is already due. */
  open(): void {
    this.#isOpen = true;
    if (this.#due !== null) this.#request(this.#due);
  }

  /** Suspends turns until {@link open}. */
  close(): void {
    this.#isOpen = false;
  }

  /** Suspends turns for good, and stops the alarm. */
  stop(): void {
    this.#isOpen = false;
    this.setAlarm(Infinity);
  }

  /**
   * Schedules a turn at the end of this event.
   *
   * @param forConcurrentClients only requests of concurrent clients need it: a later event will do
   */
  schedule(forConcurrentClients = false): void {
    if (this.#due === 'endOfEvent' || (this.#due !== null && forConcurrentClients)) return;
    this.#due = forConcurrentClients ? 'laterEvent' : 'endOfEvent';
    if (this.#isOpen) this.#request(this.#due);
  }

  /** Infinity stops the alarm. */
  setAlarm(atMs: number): void {
    this.#alarmMs = atMs;
    this.#environment.setAlarm(Number.isFinite(this.#alarmMs) ? this.#alarmMs : null);
  }

  /** Moves the alarm forward to this time, unless it is already earlier. */
  alarmNoLaterThan(atMs: number): void {
    if (atMs < this.#alarmMs) this.setAlarm(atMs);
  }

  #request(due: 'endOfEvent' | 'laterEvent'): void {
    if (due === 'laterEvent') this.#environment.defer(this.#run);
    else this.#environment.soon(this.#run);
  }

  readonly #run = (): void => {
    // A turn at the end of an event may have replaced one that was due in a later event.
    if (this.#due === null || !this.#isOpen) return;
    this.#due = null;
    this.#turn();
  };
}
