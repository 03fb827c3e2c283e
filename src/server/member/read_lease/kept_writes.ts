import { Code, EtcdError } from '../../../shared/api/errors/error.ts';
import { Line, type Waiter } from '../../../shared/api/waiting/line.ts';
import { limits } from '../../../shared/config.ts';

/** A write that the seal has refused. It had no effect, and no log has it under a usable number. */
export interface KeptWrite {
  readonly bytes: number;
  readonly deadlineMs: number;
  readonly isUrgent?: boolean;
  /** Called once: without an error when the member may propose the write again. */
  readonly done: (error: EtcdError | null) => void;
}

/** For operators. */
export interface KeptStatus {
  readonly waitingWrites: number;
  /** The waits that have ended, and their time together. */
  readonly waits: number;
  readonly waitedMs: number;
}

/** The writes of this member's clients that wait for read leases to end, or for room. */
export class KeptWrites {
  readonly #line: Line<Waiter & Pick<KeptWrite, 'done'>>;
  #waits = 0;
  #waitedMs = 0;

  /** The limits are those of the proposals, which the writes become again. */
  constructor(bytesMax: number) {
    const countMax = limits.pendingProposalsMax;
    this.#line = new Line({ countMax, bytesMax, refusal: 'tooManyKeptWrites', order: 'together' });
  }

  get count(): number {
    return this.#line.length;
  }

  get status(): KeptStatus {
    return { waitingWrites: this.count, waits: this.#waits, waitedMs: this.#waitedMs };
  }

  add({ deadlineMs, ...write }: KeptWrite, arrivedMs: number): void {
    const reject = (error: EtcdError) => {
      if (error.code !== Code.deadlineExceeded) return write.done(error);
      // The deadline may be the member's own.
      this.#end(write, deadlineMs - arrivedMs, EtcdError.of('timeout'));
    };
    this.#line.add({ ...write, caller: { timeoutMs: deadlineMs - arrivedMs }, arrivedMs, reject });
  }

  /** Fails the writes that are past their deadline, and releases the others if the wait is over. */
  settle(nowMs: number, isOver: boolean): void {
    this.#line.review(nowMs);
    if (!isOver) return;
    for (const write of this.#line.takeAll()) this.#end(write, nowMs - write.arrivedMs, null);
  }

  #end({ done }: Pick<KeptWrite, 'done'>, waitedMs: number, error: EtcdError | null): void {
    this.#waits++;
    this.#waitedMs += waitedMs;
    done(error);
  }
}
