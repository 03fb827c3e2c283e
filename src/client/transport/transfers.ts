import { nowMs } from '../limits.ts';

/** A response has this part of its attempt's time to show its speed. */
const TRIAL_SHARE = 1 / 6;
/** Second responses on the client's own link halve the speed of the first, and take the rest. */
const SLOWED = 3 / 4;
const HALF_SPREAD = 1 / 6;
/** The rest of an abandoned response may fill the link's buffers for so long. */
const DRAIN_MS = 1_000;

/** The client counts the bytes of all its reads, because a single one has too few parts. */
export interface Link {
  bytes: number;
  /** Those of responses that are behind another one of their call. */
  behindBytes: number;
  /** Such responses have only slowed the others, and no later attempt has won since. */
  isShared: boolean;
  /** When a response last passed another one of its call. On one link, none does. */
  overtakenMs: number;
  /** Until then one call tries further endpoints on behalf of all. */
  trialUntilMs: number;
  /** When a slow attempt last won, and its call abandoned the later ones. */
  abandonedMs: number;
}

/** The responses that arrive for one call. Two on the same link would only delay each other. */
export class Transfers<T> {
  /** When a part last arrived. */
  heardMs = -Infinity;
  /** The attempts that have begun beside the response that is ahead. */
  rivals = 0;
  /** A later response arrives faster than the one that is ahead did, or has only just begun. */
  isCatchingUp = false;
  /**
   * Until then the first part may have waited behind an abandoned response, so the share
   * counts from then. Otherwise each call's second response would cause one in the next call.
   */
  drainedMs = -Infinity;
  readonly #partMs = new Map<Promise<T>, number>();
  /** The longest wait for a part. */
  #gapMs = 0;
  #ahead: Promise<T> | undefined;
  #aheadBytes = 0;
  /** The time and the link's bytes after the first part, whose own time is unknown. */
  #startMs = 0;
  #startBytes = 0;

  /**
   * An attempt begins.
   * @returns the function that counts a part of its response. That returns the response that is
   * ahead, if this one should leave the link to it.
   */
  begin(shareMs: number, link: Link) {
    const mark = () => [{ ...link }, this.#aheadBytes, nowMs()] as const;
    let [before, aheadBefore, beginMs] = mark();
    let [ownBytes, firstMs] = [0, 0];
    const [sentMs, drainsAtMs] = [beginMs, link.abandonedMs + DRAIN_MS];
    if (this.#ahead) this.rivals++;
    return (response: Promise<T>, bytes: number): Promise<T> | undefined => {
      this.#gapMs = Math.max(this.#gapMs, nowMs() - (this.#partMs.get(response) ?? sentMs));
      this.heardMs = nowMs();
      if (this.#partMs.size === 0) this.drainedMs = Math.min(this.heardMs, drainsAtMs);
      this.#partMs.set(response, this.heardMs);
      if (!this.#ahead) [this.#startMs, this.#startBytes] = [this.heardMs, link.bytes + bytes];
      // The measurement begins with the first part of any second response.
      if (link.behindBytes === before.behindBytes) [before, aheadBefore, beginMs] = mark();
      if (ownBytes === 0) firstMs = this.heardMs;
      ownBytes += bytes;
      link.bytes += bytes;
      if (ownBytes > this.#aheadBytes) {
        if (this.#ahead && this.#ahead !== response) link.overtakenMs = this.heardMs;
        this.#ahead = response;
        this.#aheadBytes = ownBytes;
      }
      if (this.#ahead === response) return undefined;
      link.behindBytes += bytes;
      const tookMs = this.heardMs - beginMs;
      const allBytes = link.bytes - before.bytes;
      const behindBytes = link.behindBytes - before.behindBytes;
      const scale = tookMs / (beginMs - this.#startMs);
      // The wait for its first part shows the distance of an endpoint, not the speed of its link.
      const ownScale = (this.heardMs - firstMs) / (beginMs - this.#startMs);
      this.isCatchingUp =
        ownBytes === bytes ||
        (aheadBefore > 0 && SLOWED * (ownBytes - bytes) > ownScale * aheadBefore);
      // All responses seem slowed if some have ended. Half a part is still on its way.
      // On a shared link, an earlier second response has already lowered the first one's average.
      const isWaste =
        !this.hasFaster(link) &&
        tookMs >= TRIAL_SHARE * shareMs &&
        (link.isShared || this.#aheadBytes - aheadBefore < SLOWED * scale * aheadBefore) &&
        allBytes - behindBytes + bytes / 2 < SLOWED * scale * (before.bytes - this.#startBytes) &&
        Math.abs(behindBytes / allBytes - 1 / 2) < HALF_SPREAD;
      link.isShared ||= isWaste;
      return isWaste ? this.#ahead : undefined;
    };
  }

  /** Whether more than one response has begun. */
  get hasSecond(): boolean {
    return this.#partMs.size > 1;
  }

  /** Whether any call has found a faster link since the first response began. */
  hasFaster(link: Link): boolean {
    return this.#partMs.size > 0 && link.overtakenMs > this.#startMs;
  }

  /** When the responses count as stopped: sooner if their parts have come close together. */
  stopsAtMs(shareMs: number): number {
    return this.heardMs + Math.min(shareMs, Math.max(shareMs / 2, 4 * this.#gapMs));
  }

  /** The time since the last part of this response. */
  silenceMs(response: Promise<T>): number {
    return nowMs() - (this.#partMs.get(response) ?? -Infinity);
  }

  ended(response: Promise<T>): void {
    if (this.#ahead !== response) return;
    this.#ahead = undefined;
    this.#aheadBytes = this.rivals = 0;
  }
}
