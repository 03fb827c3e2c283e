import { Etcd } from '../../../src/client/index.ts';

/** Fake servers for tests of the client, without a network. */

/** Returns the Response of an endpoint, or its JSON body. */
export type Serve = (path: string, body: Record<string, never>, init: RequestInit) => unknown;

/** Never responds, like a suspended process. */
export const hang = (init: RequestInit): Promise<never> =>
  new Promise((_, reject) => {
    const { signal } = init;
    if (signal?.aborted) reject(signal.reason);
    signal?.addEventListener('abort', () => reject(signal.reason));
  });

/** Fails as Node's fetch does when no server listens. */
export const refused = (): never => {
  throw Object.assign(new TypeError('fetch failed'), { cause: { code: 'ECONNREFUSED' } });
};

/** Named endpoints that respond as the test defines. */
export class Servers {
  readonly asked: string[] = [];
  readonly #serve: Record<string, Serve>;

  constructor(serve: Record<string, Serve>) {
    this.#serve = serve;
  }

  open(options: object = {}): Etcd {
    const endpoints = Object.keys(this.#serve).map((name) => `http://${name}.test`);
    return new Etcd({ endpoints, fetch: (url, init) => this.#fetch(url, init ?? {}), ...options });
  }

  become(name: string, serve: Serve): void {
    this.#serve[name] = serve;
  }

  async #fetch(input: string, init: RequestInit): Promise<Response> {
    const url = new URL(input);
    const name = url.hostname.replace('.test', '');
    this.asked.push(`${name} ${url.pathname}`);
    const answer = await this.#serve[name]?.(url.pathname, JSON.parse(String(init.body)), init);
    return answer instanceof Response ? answer : Response.json(answer);
  }
}

/** The header of every response. */
export const header = { cluster_id: '1', revision: '5' };

/** A healthy member. */
export const well: Serve = (path, { ID, TTL }) => {
  if (path === '/v3/lease/grant') return { header, ID, TTL };
  if (path === '/v3/lease/keepalive') return { result: { header, ID, TTL: '9' } };
  return { header };
};

/** A member whose process is suspended. */
export const stopped: Serve = (_path, _body, init) => hang(init);

/** The error with which a call fails. */
export const failure = (work: PromiseLike<unknown>): Promise<unknown> =>
  Promise.resolve(work).then(
    () => 'no error',
    (error: unknown) => error,
  );
