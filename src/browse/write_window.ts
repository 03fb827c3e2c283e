import { importLimits } from '../shared/config/import.ts';

/** The first transactions go alone. They show what one takes without a queue. */
const LONE_WRITES = 3;

/** A request in flight. */
export interface Sent {
  readonly atMs: number;
  /** The newest revision that was known then. The request's own will be higher. */
  readonly floor: number;
}

/**
 * How many transactions a writer keeps in flight. What one of them takes beyond the fastest, it
 * has waited in a queue, and an app's calls wait in the same one. So the window shrinks when that
 * delay grows, and far sooner while the revisions show that another client writes.
 */
export class WriteWindow {
  #size = 1;
  #writes = 0;
  #fastestMs = Infinity;
  #shrunkAtMs = -Infinity;
  #othersAtMs = -Infinity;
  readonly #sent = new Set<Sent>();
  /** The writer's own revisions above {@link known}. */
  #own: number[] = [];
  #newest = 0;
  #known = 0;

  get size(): number {
    return Math.floor(this.#size);
  }

  /** No request in flight can still get this revision or an earlier one. */
  get known(): number {
    return this.#known;
  }

  begin(nowMs: number): Sent {
    const sent = { atMs: nowMs, floor: this.#newest };
    this.#sent.add(sent);
    return sent;
  }

  /** @param revision null: the request has written nothing, or its response is lost */
  end(sent: Sent, revision: number | null, nowMs: number): void {
    this.#sent.delete(sent);
    if (revision !== null) this.#own.push(revision);
    this.#newest = Math.max(this.#newest, revision ?? 0);
    const [oldest] = this.#sent;
    const known = oldest?.floor ?? this.#newest;
    const later = this.#own.filter((each) => each > known);
    const own = this.#own.length - later.length;
    if (this.#known > 0 && known - this.#known > own) this.#othersAtMs = nowMs;
    [this.#known, this.#own] = [known, later];
    if (revision !== null) this.#resize(sent, nowMs);
  }

  #resize({ atMs }: Sent, nowMs: number): void {
    const { sharedDelayMs, loneDelayMs, sharedMs, writesInFlightMax } = importLimits;
    const allowedMs = nowMs - this.#othersAtMs < sharedMs ? sharedDelayMs : loneDelayMs;
    const tookMs = nowMs - atMs;
    this.#fastestMs = Math.min(this.#fastestMs, tookMs);
    const delayMs = tookMs - this.#fastestMs;
    if (++this.#writes < LONE_WRITES) return;
    // A request from before the window shrank says nothing about its present size.
    if (atMs < this.#shrunkAtMs) return;
    if (delayMs > allowedMs) {
      const fitting = (this.#size * (this.#fastestMs + allowedMs)) / tookMs;
      this.#size = Math.max(1, this.#size / 2, fitting);
      this.#shrunkAtMs = nowMs;
    } else {
      const step = delayMs < allowedMs / 2 ? 1 : 1 / this.#size;
      this.#size = Math.min(writesInFlightMax, this.#size + step);
    }
  }
}
