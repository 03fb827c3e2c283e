import { responseError } from '../../node/common/response_error.ts';
import { messageOf } from '../../node/common/start_error.ts';
import { type Move, textOfMove } from '../../shared/api/workers_kv/moves.ts';
import { KV_PATH, type KvSteps } from '../../shared/api/workers_kv/route.ts';
import { kvMoveLimits } from '../../shared/config/workers_kv.ts';
import { Failure } from '../failure.ts';
import type { Fetch } from '../http_fetch.ts';

/** How the command reaches the route of a deployment. */
export interface Route {
  readonly url: string;
  readonly token: string;
  readonly fetch: Fetch;
  pause(ms: number): Promise<void>;
}

/** The expiration of each key, in seconds since 1970. Only a list of Workers KV tells it. */
export type Listing = Map<string, number | undefined>;

/** @throws Failure */
export function movesAt(route: Route): Promise<Move[]> {
  return send(route, {}, 1);
}

/** The namespace of a move, through the route. Its methods throw a Failure. */
export class WorkersKv {
  readonly move: Move;
  readonly #route: Route;
  /** Of the last whole list. */
  #pages = 0;

  constructor(route: Route, move: Move) {
    this.#route = route;
    this.move = move;
  }

  /** Every step can be repeated. */
  step<K extends keyof KvSteps>(kind: K, request: KvSteps[K]['request']) {
    const body = JSON.stringify({ move: textOfMove(this.move), [kind]: request });
    const init = { method: 'POST', body };
    return send<KvSteps[K]['response']>(this.#route, init, kvMoveLimits.attempts);
  }

  async list(show: (count: number) => void = () => {}): Promise<Listing> {
    const listing: Listing = new Map();
    this.#pages = 0;
    for await (const keys of this.#pagesOf('')) {
      for (const { name, expiration } of keys) listing.set(name, expiration);
      this.#pages++;
      show(listing.size);
    }
    return listing;
  }

  /** Lists at least these keys again, in the way that takes fewer of the daily lists. */
  async listAgain(names: readonly string[]): Promise<Listing> {
    if (names.length >= this.#pages) return this.list();
    const listing: Listing = new Map();
    for (const name of names) {
      // A key is the first of those that begin with it. Deleted keys can leave a page empty.
      for await (const [first] of this.#pagesOf(name)) {
        if (first === undefined) continue;
        listing.set(first.name, first.expiration);
        break;
      }
    }
    return listing;
  }

  async *#pagesOf(prefix: string) {
    for (let cursor: string | null = ''; cursor !== null; ) {
      const page: KvSteps['list']['response'] = await this.step('list', { prefix, cursor });
      yield page.keys;
      cursor = page.cursor;
    }
  }
}

async function send<T>(route: Route, init: RequestInit, attempts: number): Promise<T> {
  const { url, token, fetch } = route;
  const headers = { authorization: `Bearer ${token}` };
  for (let attempt = 1; ; attempt++) {
    try {
      const signal = AbortSignal.timeout(kvMoveLimits.requestMs);
      const response = await fetch(url + KV_PATH, { ...init, headers, signal });
      if (response.ok) return JSON.parse(await response.text());
      const { message } = await responseError(url, response);
      if (response.status === 404) {
        throw new Failure(`${url} cannot copy Workers KV: deploy this release of edgetcd there`);
      }
      const mayPass = response.status >= 500 || [408, 429].includes(response.status);
      if (!mayPass || attempt === attempts) throw new Failure(message);
    } catch (error) {
      if (error instanceof Failure) throw error;
      if (attempt === attempts) throw new Failure(`${url}: ${messageOf(error)}`);
    }
    await route.pause(kvMoveLimits.retryMs);
  }
}
