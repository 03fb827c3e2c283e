import type { IncomingMessage, ServerResponse } from 'node:http';
import { finished } from 'node:stream';
import { setTimeout as sleep } from 'node:timers/promises';
import { httpLimits } from '../../shared/config/http.ts';
import type { Outcome } from './http_attempt.ts';
import { endToEndHeaders } from './http_headers.ts';

/**
 * The response for a waiter at a lock, which may wait at two members. If the waiter gets
 * heartbeats, a member sends the head of a success and then blanks, until it has the result
 * (gateway/streams/long_call.ts). The client gets the first such head, and the result of either
 * member.
 */
export class WaitRelay {
  readonly #response: ServerResponse;
  /** The rest of the length that the head has declared. */
  #leftBytes = 0;

  constructor(response: ServerResponse) {
    this.#response = response;
  }

  /** Relays the blanks of an attempt. @returns when its result begins */
  async resultOf(outcome: Outcome, heard: () => void): Promise<Outcome> {
    if (!('answer' in outcome) || outcome.answer.statusCode !== 200) return outcome;
    const { answer } = outcome;
    for (;;) {
      const bytes = await peek(answer);
      if (bytes === null) return { isSent: true, reason: 'the response has broken off' };
      if (`${bytes}`.trim() !== '') return outcome;
      heard();
      if (!this.#response.headersSent) {
        this.#leftBytes = Number(answer.headers['content-length'] ?? 0);
        this.#response.writeHead(200, endToEndHeaders(answer.rawHeaders));
      }
      this.#write(answer.read(bytes.length));
    }
  }

  /** Ends a response whose head is sent. After an error it breaks off, as the member's does. */
  async finish(outcome: Outcome): Promise<void> {
    if (!('answer' in outcome)) return void this.#response.destroy();
    const { answer } = outcome;
    const isPlain = (answer.headers['content-encoding'] ?? 'identity') === 'identity';
    let text = '';
    try {
      for await (const chunk of answer.setEncoding('utf8')) text += chunk;
    } catch {
      // The text is that of an error.
    }
    if (isPlain) this.#write(Buffer.from(`${text.trim()}\n`));
    if (isPlain && answer.statusCode === 200 && answer.complete) {
      return void this.#response.end('\n'.repeat(Math.max(0, this.#leftBytes)));
    }
    await sleep(httpLimits.goodbyeMs);
    this.#response.destroy();
  }

  #write(bytes: Buffer): void {
    this.#leftBytes -= bytes.length;
    this.#response.write(bytes);
  }
}

/** The next bytes of a body, which stay in it. Null at its end, and if it breaks off. */
export function peek(answer: IncomingMessage): Promise<Buffer | null> {
  return new Promise((resolve) => {
    const end = (bytes: Buffer | null): void => {
      stopWaiting();
      answer.off('readable', read);
      if (bytes !== null) answer.unshift(bytes);
      resolve(bytes);
    };
    const read = (): void => {
      const bytes: Buffer | null = answer.read();
      if (bytes !== null) end(bytes);
    };
    const stopWaiting = finished(answer, () => end(null));
    answer.on('readable', read);
  });
}
