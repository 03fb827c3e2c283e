import type { SessionPath } from '../../api/session/methods.ts';
import { HeadReader } from './http_head.ts';

/** A call that was read from a client's connection. */
export interface HttpCall {
  readonly path: SessionPath;
  /** JSON, if the client sent valid JSON. */
  readonly body: string;
}

/**
 * Parses the most common requests: one complete request in one read, without headers that change
 * its meaning.
 */
export class RequestReader {
  readonly #heads: HeadReader;

  /**
   * @param isLoopback whether to leave requests for host names that a web page could choose (DNS
   * rebinding) to the member
   */
  constructor(isLoopback = false) {
    this.#heads = new HeadReader(isLoopback);
  }

  /** @returns null unless the bytes are exactly one such request */
  read(bytes: Buffer): HttpCall | null {
    const read = this.#heads.read(bytes);
    if (read === null || read.head.path === null) return null;
    const { head, end } = read;
    if (bytes.length !== end + head.bodyBytes) return null;
    return { path: read.head.path, body: bytes.toString('utf8', end) };
  }
}

/**
 * Follows the requests on a connection whose bytes reach the member unchanged, and finds the first
 * one that the member's runtime does not support.
 */
export class RequestFollower {
  readonly #heads = new HeadReader();
  /** The bytes of the current request's body that are still to come. */
  #bodyLeft = 0;

  /** @returns how many of the bytes, from the first on, belong to plain requests */
  plainBytes(bytes: Buffer): number {
    let at = 0;
    while (at < bytes.length) {
      if (this.#bodyLeft === 0) {
        const read = this.#heads.read(bytes, at);
        if (read === null) return at;
        at = read.end;
        this.#bodyLeft = read.head.isUpgrade ? Number.POSITIVE_INFINITY : read.head.bodyBytes;
      }
      const body = Math.min(this.#bodyLeft, bytes.length - at);
      this.#bodyLeft -= body;
      at += body;
    }
    return at;
  }
}
