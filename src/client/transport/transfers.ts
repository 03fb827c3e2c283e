import { nowMs } from '../limits.ts';

/** A response has this part of its attempt's time to show its speed. */
const TRIAL_SHARE = 1 / 6;
/**
 * On the client's own link, second responses take about half of the bytes, and the speed of all
 * stays about the same. If they take more, the first ones have stopped.
 */
const HALF_SPREAD = 1 / 6;
const GAIN_MIN = 0.5;
const GAIN_MAX = 1.25;

/** What arrives for all reads of a client. A single one has too few parts to show a speed. */
export interface Link {
  bytes: number;
  /** Those of responses that are behind another one of their call. */
  behindBytes: number;
  /** Such responses have only slowed the others, and no later attempt has won since. */
  isShared: boolean;
  /** Until then one call tries further endpoints on behalf of all. */
  trialUntilMs: number;
}

/** The responses that arrive for one call. Two on the same link would only delay each other. */
export class Transfers<T> {
  /** When a part last arrived. */
  heardMs = -Infinity;
  /** The attempts that have begun beside the response that is ahead. */
  rivals = 0;
  #ahead: Promise<T> | undefined;
  #aheadBytes = 0;
  /** The time and the link's bytes at the first part. */
  #startMs = 0;
  #startBytes = 0;

  /**
   * An attempt begins.
   * @returns the function that counts a part of its response. That returns the response that is
   * ahead, if this one should leave the link to it.
   */
  begin(shareMs: number, link: Link) {
    const [before, beginMs] = [{ ...link }, nowMs()];
    const speed = (link.bytes - this.#startBytes) / (beginMs - this.#startMs);
    let ownBytes = 0;
    if (this.#ahead) this.rivals++;
    return (response: Promise<T>, bytes: number): Promise<T> | undefined => {
      this.heardMs = nowMs();
      if (!this.#ahead) [this.#startMs, this.#startBytes] = [this.heardMs, link.bytes];
      ownBytes += bytes;
      link.bytes += bytes;
      if (ownBytes > this.#aheadBytes) [this.#ahead, this.#aheadBytes] = [response, ownBytes];
      if (this.#ahead === response) return undefined;
      link.behindBytes += bytes;
      const [allBytes, tookMs] = [link.bytes - before.bytes, this.heardMs - beginMs];
      const gain = allBytes / tookMs / speed;
      const isWaste =
        tookMs >= TRIAL_SHARE * shareMs &&
        gain < GAIN_MAX &&
        gain > GAIN_MIN &&
        Math.abs((link.behindBytes - before.behindBytes) / allBytes - 1 / 2) < HALF_SPREAD;
      link.isShared ||= isWaste;
      return isWaste ? this.#ahead : undefined;
    };
  }

  ended(response: Promise<T>): void {
    if (this.#ahead === response) [this.#ahead, this.#aheadBytes, this.rivals] = [undefined, 0, 0];
  }
}
