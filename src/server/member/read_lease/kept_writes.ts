import { EtcdError } from '../../../shared/api/errors/error.ts';
import { limits } from '../../../shared/config.ts';

/** A write that the seal has refused. It had no effect, and no log has it under a usable number. */
export interface KeptWrite {
  readonly bytes: number;
  readonly deadlineMs: number;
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

/** The writes of this member's clients that wait for read leases to end, in order. */
export class KeptWrites {
  readonly #bytesMax: number;
  #writes: (KeptWrite & { readonly sinceMs: number })[] = [];
  #bytes = 0;
  #waits = 0;
  #waitedMs = 0;

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
  }

  get count(): number {
    return this.#writes.length;
  }

  get status(): KeptStatus {
    return { waitingWrites: this.count, waits: this.#waits, waitedMs: this.#waitedMs };
  }

  /** The limits are those of the proposals, which the writes become again. */
  add(write: KeptWrite, nowMs: number): void {
    const isFull =
      this.count >= limits.pendingProposalsMax || this.#bytes + write.bytes > this.#bytesMax;
    if (isFull) return write.done(EtcdError.of('tooManyKeptWrites'));
    this.#writes.push({ ...write, sinceMs: nowMs });
    this.#bytes += write.bytes;
  }

  /** Fails the writes that are past their deadline, and releases the others if the wait is over. */
  settle(nowMs: number, isOver: boolean): void {
    const hasEnded = ({ deadlineMs }: KeptWrite) => isOver || nowMs >= deadlineMs;
    const ended = this.#writes.filter(hasEnded);
    if (ended.length > 0) this.#writes = this.#writes.filter((write) => !hasEnded(write));
    for (const { bytes, deadlineMs, sinceMs, done } of ended) {
      this.#bytes -= bytes;
      this.#waits++;
      this.#waitedMs += nowMs - sinceMs;
      done(nowMs >= deadlineMs ? EtcdError.of('timeout') : null);
    }
  }
}
