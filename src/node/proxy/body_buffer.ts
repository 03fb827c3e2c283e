import type { IncomingMessage } from 'node:http';
import { proxyLimits } from '../../shared/config/node/proxy.ts';
import { limits } from '../../shared/config.ts';
import { hasBody } from '../front/http_attempt.ts';

/** Why a body was rejected. */
export type BodyFailure = 'too large' | 'too many' | 'gone';

/**
 * Reads complete bodies, because a request may have to be sent again, and bounds their total size.
 */
export class BodyBuffer {
  #heldBytes = 0;
  readonly #bytesMax: number;

  constructor(bytesMax: number = proxyLimits.bodiesBytesMax) {
    this.#bytesMax = bytesMax;
  }

  /** Returns null without a body. The bytes count towards the limit until their release. */
  async read(request: IncomingMessage): Promise<Buffer | BodyFailure | null> {
    if (!hasBody(request)) return null;
    if (Number(request.headers['content-length'] ?? 0) > limits.bodyBytesMax) return 'too large';
    const chunks: Buffer[] = [];
    let bytes = 0;
    let failure: BodyFailure | null = null;
    try {
      // A rejected request still gets a response, so leaving the loop must not close its
      // connection.
      for await (const chunk of request.iterator({ destroyOnReturn: false })) {
        bytes += chunk.length;
        this.#heldBytes += chunk.length;
        if (bytes > limits.bodyBytesMax) failure = 'too large';
        else if (this.#heldBytes > this.#bytesMax) failure = 'too many';
        if (failure !== null) break;
        chunks.push(chunk);
      }
    } catch {
      failure = 'gone';
    }
    if (failure === null) return Buffer.concat(chunks, bytes);
    this.#heldBytes -= bytes;
    return failure;
  }

  release(body: Buffer | null): void {
    this.#heldBytes -= body?.length ?? 0;
  }
}
