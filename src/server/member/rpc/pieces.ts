import { EtcdError } from '../../../shared/api/errors/error.ts';
import { type BudgetRules, ByteBudget } from '../../../shared/api/waiting/byte_budget.ts';
import { responseLimits } from '../../../shared/config/memory.ts';
import { limits } from '../../../shared/config.ts';
import type { MemberEnvironment } from '../environment.ts';

type Clock = Pick<MemberEnvironment, 'nowMs' | 'setTimer'>;

/**
 * The memory for responses in pieces. One whose client has stopped reading ends when another call
 * needs its room.
 */
export class PiecesRoom {
  readonly budget: ByteBudget;
  readonly #clock: Clock;
  readonly #open = new Set<Pieces>();

  constructor(bytesMax: number, rules: BudgetRules, clock: Clock) {
    this.budget = new ByteBudget(bytesMax, { ...rules, reclaim: () => this.#reclaim() }, clock);
    this.#clock = clock;
  }

  /** @param reservedBytes what the caller has taken of the budget, which the end gives back */
  open(source: Iterator<Uint8Array>, bytes: number, reservedBytes = bytes): Pieces {
    const release = () => {
      this.#open.delete(pieces);
      this.budget.release(reservedBytes);
    };
    const pieces = new Pieces(source, bytes, release, this.#clock);
    this.#open.add(pieces);
    return pieces;
  }

  #reclaim(): boolean {
    const stalled = [...this.#open].find(({ pausedMs }) => pausedMs >= limits.streamStallMs);
    stalled?.close();
    return stalled !== undefined;
  }
}

/** A large response while it is sent. */
export class Pieces {
  /** The size of the response in protobuf. */
  readonly bytes: number;
  readonly #release: () => void;
  readonly #clock: Clock;
  /** Holds the response; null after the end. */
  #source: Iterator<Uint8Array> | null;
  #takenMs: number;
  #isStream = false;
  #cancelCheck = () => {};

  /** @param release called once, when the response needs no more memory */
  constructor(source: Iterator<Uint8Array>, bytes: number, release: () => void, clock: Clock) {
    this.#source = source;
    this.bytes = bytes;
    this.#release = release;
    this.#clock = clock;
    this.#takenMs = clock.nowMs();
    this.#checkLater();
  }

  /** For how long its client has read nothing. */
  get pausedMs(): number {
    return this.#clock.nowMs() - this.#takenMs;
  }

  /** The next piece; null after the last. @throws EtcdError if the client has come too late */
  next(): Uint8Array | null {
    if (this.#source === null) throw EtcdError.of('slowClient');
    this.#takenMs = this.#clock.nowMs();
    const { done, value } = this.#source.next();
    if (!done) return value;
    this.close();
    return null;
  }

  /** Drops what is left of the response. */
  close(): void {
    if (this.#source === null) return;
    this.#source = null;
    this.#cancelCheck();
    this.#release();
  }

  /** The pieces as a byte stream, the only kind that RPC carries. */
  stream(): ReadableStream<Uint8Array> {
    this.#isStream = true;
    return new ReadableStream({
      type: 'bytes',
      pull: (controller) => {
        const piece = this.next();
        if (piece !== null) return controller.enqueue(piece);
        controller.close();
        controller.byobRequest?.respond(0);
      },
      cancel: () => this.close(),
    });
  }

  /** The timer keeps the member from hibernating. A stream with a client does that itself. */
  #checkLater(): void {
    this.#cancelCheck = this.#clock.setTimer(() => {
      if (this.#isStream && this.pausedMs >= limits.streamStallMs) return;
      if (this.pausedMs >= responseLimits.sessionPauseMsMax) this.close();
      if (this.#source !== null) this.#checkLater();
    }, limits.streamSweepMs);
  }
}
