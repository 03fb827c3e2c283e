/** A store for Keyv 5: `import { KeyvEdgetcd } from 'edgetcd/keyv'`. See docs/guide/adapters.md. */

import { Code } from '../../shared/api/errors/client_errors.ts';
import { kvLimits } from '../../shared/config/workers_kv.ts';
import type { EtcdError, Namespace } from '../index.ts';
import { Entries, type Entry } from './entries.ts';

/** `new Keyv({ store: new KeyvEdgetcd(etcd.namespace('cache/')) })` */
export class KeyvEdgetcd {
  /** Keyv offers `iterator()` only for the dialects that it knows. */
  readonly opts = { dialect: 'etcd', url: '' };
  /** Keyv sets it, and begins each key with it. */
  namespace?: string | undefined;
  readonly #entries: Entries;

  /** @param etcd a client, or a namespace of one. The store does not close it */
  constructor(etcd: Namespace) {
    this.#entries = new Entries(etcd);
  }

  /** The text that Keyv has made of the value. */
  async get<Value>(key: string): Promise<Value | undefined> {
    return (await this.getMany<Value>([key]))[0];
  }

  async getMany<Value>(keys: readonly string[]): Promise<(Value | undefined)[]> {
    const values: (Value | undefined)[] = [];
    for (let at = 0; at < keys.length; at += kvLimits.bulkKeysMax) {
      const entries = await this.#read(keys.slice(at, at + kvLimits.bulkKeysMax));
      values.push(...entries.map((entry) => entry?.kv.string() as Value | undefined));
    }
    return values;
  }

  async set(key: string, value: string, ttlMs?: number): Promise<void> {
    if (!ttlMs || ttlMs === Infinity) return void (await this.#entries.write(key, value, {}));
    // Keyv passes a negative time on, for a value that has expired already.
    await this.#entries.write(
      key,
      value,
      ttlMs > 0 ? { ttlMs } : { expiresMs: Date.now() + ttlMs },
    );
  }

  delete(key: string): Promise<boolean> {
    return this.#entries.delete(key);
  }

  /** Deletes the keys of Keyv's namespace; without one, all keys that the client has. */
  clear(): Promise<void> {
    return this.#entries.clear(prefixOf(this.namespace));
  }

  async *iterator<Value>(namespace?: string): AsyncGenerator<[string, Awaited<Value>], void> {
    let after: Uint8Array | null = null;
    do {
      const page = await this.#entries.list(prefixOf(namespace), after, kvLimits.bulkKeysMax);
      const keys = page.entries.map(({ kv }) => kv.key);
      const values = await this.getMany<Awaited<Value>>(keys);
      for (const [i, key] of keys.entries()) {
        const value = values[i];
        if (value !== undefined) yield [key, value];
      }
      after = page.last;
    } while (after !== null);
  }

  /** Keyv listens for errors, but each error of this store is that of a call. */
  on(_event: string, _listener: (...args: never[]) => void): this {
    return this;
  }

  /** Large values may not fit into one response, and a user of Keyv cannot set a limit. */
  async #read(keys: readonly string[]): Promise<(Entry | null)[]> {
    try {
      return await this.#entries.read(keys);
    } catch (error) {
      if ((error as EtcdError).code !== Code.resourceExhausted || keys.length === 1) throw error;
      const half = Math.ceil(keys.length / 2);
      return [...(await this.#read(keys.slice(0, half))), ...(await this.#read(keys.slice(half)))];
    }
  }
}

export default KeyvEdgetcd;

function prefixOf(namespace: string | undefined): string {
  return namespace ? `${namespace}:` : '';
}
