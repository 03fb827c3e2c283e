import { nowMs } from '../limits.ts';

/** A response has this part of its attempt's time to show its speed. */
const TRIAL_SHARE = 1 / 6;
/** Responses that share the client's own link are about equally fast. */
const FASTER = 2;

/** The responses that arrive for one call. Two at once are only of use if one has a faster link. */
export class Transfers<T> {
  /** When a part last arrived. */
  heardMs = -Infinity;
  /** The attempts that have begun beside the response that is ahead. */
  rivals = 0;
  #ahead: Promise<T> | undefined;
  #aheadBytes = 0;
  #bytes = 0;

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
      if (ownBytes === 0) [bytesBefore, firstMs] = [this.#bytes, this.heardMs];
      ownBytes += bytes;
      this.#bytes += bytes;
      if (ownBytes > this.#aheadBytes) [this.#ahead, this.#aheadBytes] = [response, ownBytes];
      const isSlow = ownBytes < FASTER * (this.#bytes - bytesBefore - ownBytes);
      const hasLost = isSlow && this.heardMs >= firstMs + TRIAL_SHARE * shareMs;
      return hasLost && this.#ahead !== response ? this.#ahead : undefined;
    };
  }

  ended(response: Promise<T>): void {
    if (this.#ahead === response) [this.#ahead, this.#aheadBytes, this.rivals] = [undefined, 0, 0];
  }
}
