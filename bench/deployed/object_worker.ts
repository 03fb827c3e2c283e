import { DurableObject } from 'cloudflare:workers';

interface Body {
  readonly key: string;
  readonly value: string;
  readonly success?: readonly { readonly request_put: Body }[];
}

/** The store that an app would write by hand: no revisions, no history and no permissions. */
export class Store extends DurableObject {
  /** The load repeats its values, and SQLite neither writes nor syncs a row that stays the same. */
  #writes = 0;

  get(key: string): string | undefined {
    return this.ctx.storage.kv.get<[string, number]>(key)?.[0];
  }

  put(key: string, value: string): void {
    this.ctx.storage.kv.put(key, [value, ++this.#writes]);
  }
}

/** Takes the benchmark's requests, so that one load generator serves both sides. */
export default {
  async fetch(request: Request, env: { STORE: DurableObjectNamespace<Store> }): Promise<Response> {
    const { key, value, success } = await request.json<Body>();
    const store = env.STORE.getByName('store');
    if (request.url.endsWith('/range')) return Response.json({ key, value: await store.get(key) });
    if (success === undefined) await store.put(key, value);
    else await Promise.all(success.map(({ request_put: put }) => store.put(put.key, put.value)));
    return Response.json({});
  },
};
