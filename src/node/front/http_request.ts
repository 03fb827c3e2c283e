import { CERTIFICATE_HEADER } from '../../shared/api/auth/certificate_token.ts';
import { HeadReader } from './http_head.ts';
import type { Passage } from './splice.ts';

/**
 * Follows the requests on a connection whose bytes reach the member, and finds the first one that
 * the member's runtime does not support, or that should go over a session.
 */
export class RequestFollower {
  /** Whether the rest begins with a call for a session. */
  isAtCall = false;
  readonly #heads = new HeadReader();
  readonly #patience: number;
  /** The line that each head gets. */
  readonly #added: Buffer | null;
  /** The bytes of the current request's body that are still to come. */
  #bodyLeft = 0;
  /** The calls since the last other request. The first request has left the sessions already. */
  #calls = -1;

  /** @param patience the follower stops at the last of this many calls in a row */
  constructor(patience = Infinity, credential: string | null = null) {
    this.#patience = patience;
    this.#added = credential ? Buffer.from(`${CERTIFICATE_HEADER}: ${credential}\r\n`) : null;
  }

  follow(bytes: Buffer): Passage {
    const pieces: Buffer[] = [];
    let [from, at] = [0, 0];
    while (at < bytes.length) {
      if (this.#bodyLeft === 0) {
        const read = this.#heads.read(bytes, at);
        if (read === null) break;
        const { head, end } = read;
        const isCall = head.call !== null && at === 0 && end + head.bodyBytes === bytes.length;
        this.#calls = isCall ? this.#calls + 1 : 0;
        this.isAtCall = this.#calls >= this.#patience;
        if (this.isAtCall) break;
        if (this.#added !== null) {
          // Before the empty line that ends the head.
          pieces.push(bytes.subarray(from, end - 2), this.#added);
          from = end - 2;
        }
        at = end;
        this.#bodyLeft = head.isUpgrade ? Infinity : head.bodyBytes;
      }
      const body = Math.min(this.#bodyLeft, bytes.length - at);
      this.#bodyLeft -= body;
      at += body;
    }
    const last = bytes.subarray(from, at);
    const passed = pieces.length === 0 ? last : Buffer.concat([...pieces, last]);
    return { passed, rest: at < bytes.length ? bytes.subarray(at) : null };
  }
}
