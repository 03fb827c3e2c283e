import { nowMs } from '../limits.ts';

/** A response has this part of its attempt's time to show its speed. */
const TRIAL_SHARE = 1 / 6;
/** A second response on the client's own link halves the speed of the first, and is as fast. */
const SLOWED = 3 / 4;
const SPREAD = 2;

/** The responses that arrive for one call. Two on the same link would only delay each other. */
export class Transfers<T> {
  /** When a part last arrived. */
  heardMs = -Infinity;
  /** The attempts that have begun beside the response that is ahead. */
  rivals = 0;
  #ahead: Promise<T> | undefined;
  #aheadBytes = 0;
  #bytes = 0;
  #startMs = 0;

  /**
   * An attempt begins.
   * @returns the function that counts a part of its response. That returns the response that is
   * ahead, if this one should leave the link to it.
   */
  begin(shareMs: number): (response: Promise<T>, bytes: number) => Promise<T> | undefined {
    let [ownBytes, bytesBefore, firstMs] = [0, 0, 0];
    if (this.#ahead) this.rivals++;
    return (response, bytes) => {
      this.heardMs = nowMs();
      if (this.#bytes === 0) this.#startMs = this.heardMs;
      if (ownBytes === 0) [bytesBefore, firstMs] = [this.#bytes, this.heardMs];
      ownBytes += bytes;
      this.#bytes += bytes;
      if (ownBytes > this.#aheadBytes) [this.#ahead, this.#aheadBytes] = [response, ownBytes];
      const [otherBytes, besideMs] = [this.#bytes - bytesBefore - ownBytes, this.heardMs - firstMs];
      if (this.#ahead === response || besideMs < TRIAL_SHARE * shareMs) return undefined;
      const hasSlowed = otherBytes / besideMs < (SLOWED * bytesBefore) / (firstMs - this.#startMs);
      const isAsFast = ownBytes < SPREAD * otherBytes && otherBytes < SPREAD * ownBytes;
      return hasSlowed && isAsFast ? this.#ahead : undefined;
    };
  }

  ended(response: Promise<T>): void {
    if (this.#ahead === response) [this.#ahead, this.#aheadBytes, this.rivals] = [undefined, 0, 0];
  }
}
