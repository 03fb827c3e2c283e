import type { Message } from '../../raft/message.ts';
import type { Ready, Role } from '../../raft/ready.ts';
import type { NodeEnvironment } from './node_environment.ts';
import type { PeerRequest } from './peer_requests.ts';

/** One turn of the node, after the core was stepped. */
export interface Turn {
  readonly nowMs: number;
  /** The member's role after the step. */
  readonly role: Role;
  readonly ready: Ready;
  /** The peers' requests that the turn processes. */
  readonly peerRequests: PeerRequest[];
  /** The turn writes the epoch of this instance, and these messages wait for it; else null. */
  readonly afterEpoch: readonly Message[] | null;
  /** The index up to which the turn compacts the log, or null. */
  readonly compacted: number | null;
}

/** The two parts of a turn, which the node performs. */
export interface TurnParts {
  /** Takes the inputs, steps the core, and sends the messages that need not wait for the disk. */
  begin(): Turn;
  /** Writes rows, applies entries, sends the messages that wait for the rows, and responds. */
  complete(turn: Turn): void;
  /** Runs the work unless the member has stopped. An error stops the member. */
  guard(work: () => void): void;
}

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
 * 4. The turn begins: the node steps the core and sends.
 * 5. The node completes the turn immediately: it writes, applies and responds. Only a leader
 *    before a long apply does so in a later event ({@link canWriteLater}). Turns that become due in
 *    between run after that.
 */
export class TurnScheduler {
  readonly #environment: Pick<NodeEnvironment, 'soon' | 'defer' | 'setAlarm'>;
  readonly #parts: TurnParts;
  #due: 'endOfEvent' | 'laterEvent' | null = null;
  #isOpen = false;
  #alarmMs = Infinity;

  constructor(environment: Pick<NodeEnvironment, 'soon' | 'defer' | 'setAlarm'>, parts: TurnParts) {
    this.#environment = environment;
    this.#parts = parts;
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
    this.setAlarm([]);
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

  /** Sets the alarm to the earliest of these times, or stops it if there is none. */
  setAlarm(timesMs: readonly (number | null)[]): void {
    this.#alarmMs = Math.min(...timesMs.map((time) => time ?? Infinity));
    this.#environment.setAlarm(Number.isFinite(this.#alarmMs) ? this.#alarmMs : null);
  }

  /** Moves the alarm forward to this time, unless it is already earlier. */
  alarmNoLaterThan(atMs: number): void {
    if (atMs < this.#alarmMs) this.setAlarm([atMs]);
  }

  #request(due: 'endOfEvent' | 'laterEvent'): void {
    if (due === 'laterEvent') this.#environment.defer(this.#run);
    else this.#environment.soon(this.#run);
  }

  readonly #run = (): void => {
    // A turn at the end of an event may have replaced one that was due in a later event.
    if (this.#due === null || !this.#isOpen) return;
    this.#due = null;
    this.#parts.guard(this.#turn);
  };

  readonly #turn = (): void => {
    const turn = this.#parts.begin();
    if (!canWriteLater(turn)) return this.#parts.complete(turn);
    // The core is ahead of the rows and the state, so no other turn may begin.
    this.#isOpen = false;
    const complete = () => {
      this.#parts.complete(turn);
      this.open();
    };
    this.#environment.defer(() => this.#parts.guard(complete));
  };
}

/**
 * Whether the turn writes and applies in a later event than it sends. The messages of an event
 * leave when it ends, so a long apply would hold back the notice of its commit, and the followers
 * would begin only when the leader has finished.
 */
function canWriteLater({ ready, peerRequests, afterEpoch }: Turn): boolean {
  return ready.isLongApply && peerRequests.length === 0 && afterEpoch === null;
}
