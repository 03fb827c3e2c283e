import { must } from '../src/shared/lib/assert.ts';
import type { Latencies } from './latencies.ts';

/** The counters that the connections of a run share. */
export interface Tally {
  requests: number;
  errors: number;
  readonly latencies: Latencies;
}

/** The requests of a connection, one after another. The loop also receives their outcomes. */
export interface Loop<Request> {
  /** The next request; null ends the connection. */
  next(): Request | null;
  /** @param response a whole HTTP response, or the data of a gRPC response */
  answered(us: number, isOk: boolean, response: Buffer): void;
  /** The connection was lost, with its request. The next one uses a new connection. */
  lost(): void;
}

/** Repeats prepared requests without end. */
export class PreparedLoop<Request> implements Loop<Request> {
  readonly #requests: readonly Request[];
  readonly #tally: Tally;
  #next: number;

  constructor(requests: readonly Request[], first: number, tally: Tally) {
    this.#requests = requests;
    this.#next = first % requests.length;
    this.#tally = tally;
  }

  next(): Request {
    const request = must(this.#requests[this.#next], 'a prepared request');
    this.#next = (this.#next + 1) % this.#requests.length;
    return request;
  }

  answered(us: number, isOk: boolean): void {
    this.#tally.latencies.record(us);
    if (isOk) this.#tally.requests++;
    else this.#tally.errors++;
  }

  lost(): void {
    this.#tally.errors++;
  }
}
