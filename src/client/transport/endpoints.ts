import { must } from '../../shared/lib/assert.ts';
import { connectionLost } from '../error.ts';
import { type HangUp, nowMs } from '../limits.ts';
import type { Channel } from './channel.ts';

/** New calls avoid an endpoint that has not responded to pending calls for this long. */
const STALLED_MS = 3_000;

/** A timeout of a call counts against its endpoint only after this much silence. */
const SILENT_MS = 1_500;

/**
 * How long after a failure the client does not look for the leader. What it knew about the leader
 * may be out of date, and any other member can serve.
 */
const LEADER_SEARCH_PAUSE_MS = 30_000;

/** An endpoint, and whether it responds. */
export class Endpoint {
  readonly channel: Channel;
  /** The long-running calls at this endpoint. */
  readonly lasting = new Set<HangUp>();
  /** Until then the client assumes that the server still knows no idempotency keys. */
  keylessUntilMs = 0;
  #open = 0;
  /** Start of the current silence: the last response, or the start of the first pending call. */
  #silentSinceMs = 0;

  constructor(channel: Channel) {
    this.channel = channel;
  }

  get isStalled(): boolean {
    return this.#open > 0 && nowMs() - this.#silentSinceMs > STALLED_MS;
  }

  begun(): void {
    if (this.#open === 0) this.#silentSinceMs = nowMs();
    this.#open++;
  }

  /**
   * @param answered false after a timeout or an abort. @returns whether the endpoint is
   * unresponsive
   */
  settled(answered: boolean): boolean {
    this.#open--;
    const atMs = nowMs();
    const isSilent = !answered && atMs - this.#silentSinceMs >= SILENT_MS;
    if (answered) this.#silentSinceMs = atMs;
    return isSilent;
  }

  /** Fails the long-running calls, because the endpoint has stopped responding. */
  failLasting(): void {
    const error = connectionLost(true, 'the server does not respond');
    for (const each of this.lasting) each.abort(error);
  }
}

/** The endpoints of a client. The client prefers the endpoint that responded last. */
export class Endpoints {
  readonly #all: readonly Endpoint[];
  #preferred = 0;
  /**
   * How often the client moved on to find the leader. The leader may not be among the endpoints, so
   * the number of moves is limited.
   */
  #moves = 0;
  #searchPausedUntilMs = 0;

  constructor(channels: readonly Channel[]) {
    this.#all = channels.map((channel) => new Endpoint(channel));
  }

  get count(): number {
    return this.#all.length;
  }

  /** The endpoint for the next call. */
  pick(): Endpoint {
    for (let passed = 0; ; passed++) {
      const endpoint = must(this.#all[this.#preferred], 'a client has an endpoint');
      if (passed === this.count) return endpoint;
      if (!endpoint.isStalled) {
        if (endpoint.channel.leads !== false || this.#moves + 1 >= this.count) return endpoint;
        if (nowMs() < this.#searchPausedUntilMs) return endpoint;
        this.#moves++;
      }
      this.#next(endpoint);
    }
  }

  /** Moves on from an endpoint that has failed. */
  leave(endpoint: Endpoint): void {
    this.#next(endpoint);
    this.#moves = 0;
    this.#searchPausedUntilMs = nowMs() + LEADER_SEARCH_PAUSE_MS;
  }

  /** Does nothing if another call has moved on already. */
  #next(endpoint: Endpoint): void {
    if (this.#all[this.#preferred] !== endpoint) return;
    this.#preferred = (this.#preferred + 1) % this.count;
  }
}
