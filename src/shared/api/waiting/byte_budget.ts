import { silenceLimits } from '../../config/calls/silence.ts';
import { limits } from '../../config.ts';
import { raceTimer } from '../../lib/race.ts';
import { Line, type LineRules, type Patience, type Waiter } from './line.ts';

/** More callers than these poll less often, so that their timers do not fill the thread. */
const POLLING_CALLERS = 32;

interface Clock {
  nowMs(): number;
  setTimer(callback: () => void, ms: number): () => void;
}

export interface BudgetRules extends Omit<LineRules, 'order'> {
  /** With `together`, calls keep their order too, but none is refused before its deadline. */
  readonly order?: 'together';
  /** A call lacks room. @returns whether the owner has released bytes that lay idle */
  readonly reclaim?: () => boolean;
  /** The callers are requests that may not wake each other, so each waits for its own timer. */
  readonly polls?: boolean;
}

/** Limits the bytes that are in use at a time. Those that do not fit wait, in order. */
export class ByteBudget {
  readonly #bytesMax: number;
  readonly #line: Line<Waiter & { readonly bytes: number; admit(): void }>;
  readonly #clock: Clock;
  readonly #rules: BudgetRules;
  #bytes = 0;
  #reviewedMs: number | null = null;

  constructor(bytesMax: number, rules: BudgetRules, clock: Clock) {
    this.#bytesMax = bytesMax;
    this.#line = new Line({ order: 'arrival', ...rules });
    this.#clock = clock;
    this.#rules = rules;
  }

  /** Reserves the bytes if they fit now. More than the whole budget fits when nothing is in use. */
  tryReserve(bytes: number): boolean {
    if (this.#line.length > 0) return false;
    while (!this.#fits(bytes)) if (!this.#rules.reclaim?.()) return false;
    this.#bytes += bytes;
    return true;
  }

  /**
   * Resolves when the bytes are reserved. Each caller has a timer of its own, because another
   * request's promise does not wake an object in `blockConcurrencyWhile`.
   * @param reserved runs as soon as they are, even if the caller never continues
   * @throws EtcdError by the rules of the line
   */
  async reserve(bytes: number, caller: Patience, reserved = () => {}): Promise<void> {
    let outcome = 'waits' as 'waits' | 'admitted' | Error;
    const ended = new Promise<void>((wake) => {
      const end = (how: typeof outcome) => {
        outcome = how;
        if (!this.#rules.polls) wake();
      };
      const admit = () => {
        reserved();
        end('admitted');
      };
      this.#line.add({ caller, arrivedMs: this.#clock.nowMs(), bytes, admit, reject: end });
    });
    for (this.#admit(); outcome === 'waits'; this.#admit()) {
      const pollMs = silenceLimits.pollMs * Math.ceil(this.#line.length / POLLING_CALLERS);
      await raceTimer(
        this.#clock,
        this.#rules.polls ? pollMs : limits.lineReviewMs,
        ended,
        () => {},
      );
    }
    if (outcome !== 'admitted') throw outcome;
  }

  release(bytes: number): void {
    this.#bytes -= bytes;
    this.#admit();
  }

  #admit(): void {
    if (this.#line.length === 0) return;
    const nowMs = this.#clock.nowMs();
    // The timers of thousands of callers may be due together.
    if (nowMs !== this.#reviewedMs) this.#line.review(nowMs);
    this.#reviewedMs = nowMs;
    for (let next = this.#line.first; next && this.#fits(next.bytes); next = this.#line.first) {
      this.#line.take();
      this.#bytes += next.bytes;
      next.admit();
    }
    // A release continues here.
    if (this.#line.length > 0) this.#rules.reclaim?.();
  }

  #fits(bytes: number): boolean {
    return this.#bytes === 0 || this.#bytes + bytes <= this.#bytesMax;
  }
}
