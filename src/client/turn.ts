import { deadlineExceeded } from './error.ts';
import { HangUp, type Limits, nowMs, sleep } from './limits.ts';

/** Then the next call goes ahead: a callback may be slow, or the platform has ended its request. */
const TURN_MS = 1_000;

/** The calls of an isolate that contend for one key. */
interface Line {
  readonly waiting: Set<Turn>;
  holder?: Turn | undefined;
  endMs: number;
}

export type Lines = Map<string, Line>;

/**
 * Once a call has lost a conflict or met a crowded lock, the calls of its isolate for that key take
 * turns until none is left. Their concurrent attempts would only defeat each other.
 */
export class Turn {
  readonly #lines: Lines;
  readonly #key: string;
  #line: Line | undefined;
  #lateMs = 0;
  #seenMs = 0;
  #wake = (): void => {};

  constructor(lines: Lines, key: Uint8Array) {
    this.#lines = lines;
    this.#key = `${key}`;
  }

  /** Waits if the key has a line. The turn lasts until `end`. @throws when the limits end first */
  async take(isContended: boolean, { signal, deadlineMs }: Limits, closed: AbortSignal) {
    const known = this.#lines.get(this.#key);
    if (this.#line || !(known || isContended)) return;
    const line: Line = known ?? { waiting: new Set(), endMs: 0 };
    this.#line = line;
    this.#lines.set(this.#key, line);
    this.#lateMs = (2 * nowMs() + deadlineMs) / 3;
    for (line.waiting.add(this); ; ) {
      this.#seenMs = nowMs();
      if (nowMs() >= deadlineMs) throw deadlineExceeded('none');
      if (nowMs() >= line.endMs) this.#pass(line);
      if (line.holder === this) return;
      // A Worker's request may wait for another one only if it has a timer of its own.
      const hangUp = new HangUp(Infinity, signal, closed);
      await new Promise<void>((resolve, reject) => {
        this.#wake = resolve;
        sleep(Math.min(TURN_MS, deadlineMs - nowMs()), hangUp.signal).then(resolve, reject);
      }).finally(() => hangUp.abort(0));
    }
  }

  end(): void {
    this.#line?.waiting.delete(this);
    if (this.#line?.holder === this) this.#pass(this.#line);
  }

  /** As in a member's backlog, the newest is next once the oldest has used a third of its time. */
  #pass(line: Line): void {
    const atMs = nowMs();
    const alive = [...line.waiting].filter((turn) => atMs < turn.#seenMs + 2 * TURN_MS);
    const next = alive.at(alive[0] && atMs > alive[0].#lateMs ? -1 : 0);
    line.holder = next;
    line.endMs = atMs + TURN_MS;
    if (!next) return void this.#lines.delete(this.#key);
    line.waiting.delete(next);
    next.#wake();
  }
}
