import { type ClientRequest, request } from 'node:http';
import { assert } from '../../src/shared/lib/assert.ts';

/** The texts by which the client counts the frames of a watch. */
const CREATED = '"created":true';
const EVENT = '"kv":{';
/**
 * The longest part of such a text that may be at the end of a chunk: all but its last character.
 */
const CUT = CREATED.length - 1;

/** The counters that all streams of a measurement share. */
export interface WatchTally {
  created: number;
  events: number;
  /** Streams that ended. */
  ended: number;
  /** Called after every chunk. */
  received(): void;
}

/**
 * One stream of watches over HTTP. It counts frames without decoding them, to keep the client
 * cheap.
 */
export class WatchStream {
  readonly #request: ClientRequest;
  readonly #tally: WatchTally;
  #cut = '';

  /**
   * @param keys the key of each watch, in base64
   * @param more fields that each request to create a watch has as well
   */
  constructor(url: string, keys: readonly string[], tally: WatchTally, more: object = {}) {
    this.#tally = tally;
    const { hostname, port } = new URL(url);
    const path = '/v3/watch';
    this.#request = request({ agent: false, method: 'POST', hostname, port, path });
    this.#request.on('response', (response) => {
      assert(response.statusCode === 200, `a watch was answered ${response.statusCode}`);
      response.on('data', (chunk: Buffer) => this.#count(chunk.toString('latin1')));
      response.on('close', () => this.#end());
    });
    this.#request.on('error', () => this.#end());
    const requests = keys.map((key) => JSON.stringify({ create_request: { key, ...more } }));
    this.#request.end(requests.join('\n'));
  }

  close(): void {
    this.#request.removeAllListeners('error').on('error', () => undefined);
    this.#request.destroy();
  }

  #count(piece: string): void {
    const text = this.#cut + piece;
    const tally = this.#tally;
    tally.created += countOf(text, CREATED, this.#cut.length);
    tally.events += countOf(text, EVENT, this.#cut.length);
    this.#cut = text.slice(-CUT);
    tally.received();
  }

  #end(): void {
    this.#tally.ended++;
    this.#tally.received();
  }
}

/**
 * The number of occurrences in the text, without those that end within the `known` first
 * characters.
 */
export function countOf(text: string, pattern: string, known: number): number {
  let count = 0;
  for (let at = text.indexOf(pattern); at >= 0; at = text.indexOf(pattern, at + pattern.length)) {
    if (at + pattern.length > known) count++;
  }
  return count;
}
