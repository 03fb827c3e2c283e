import { replicaLimits } from '../../../shared/config/reads/replicas.ts';

/**
 * The depth of an object's calls. On the platform each is one deeper than the newest request that
 * the object has received, and fails beyond a limit. A replica and its parent call each other, so
 * they pass the depth along, and the replica waits for an alarm before it has grown too large.
 */
export class CallDepth {
  readonly #ringAlarm: () => void;
  readonly #waiting: (() => void)[] = [];
  #received = 0;

  /** @param ringAlarm sets the object's alarm to the present */
  constructor(ringAlarm: () => void) {
    this.#ringAlarm = ringAlarm;
  }

  /** That of a call which the object makes now. */
  get current(): number {
    return this.#received + 1;
  }

  /** Whether a call waits for the alarm, which must keep its time until then. */
  get isAlarmDue(): boolean {
    return this.#waiting.length > 0;
  }

  /** A request has arrived. @param depth none for a client's request, or an alarm */
  received(depth = 0): void {
    this.#received = depth;
    if (this.#isDeep) return;
    for (const resume of this.#waiting.splice(0)) resume();
  }

  /** A request of unknown depth has arrived. */
  assumeDeep(): void {
    this.#received = Math.max(this.#received, replicaLimits.callDepthMax);
  }

  /** Resolves in an event that leaves room for a call. @returns the depth of that call */
  async next(): Promise<number> {
    if (!this.#isDeep) return this.current;
    if (!this.isAlarmDue) this.#ringAlarm();
    await new Promise<void>((resume) => this.#waiting.push(resume));
    return this.current;
  }

  get #isDeep(): boolean {
    return this.#received >= replicaLimits.callDepthMax;
  }
}
