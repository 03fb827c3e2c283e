import type { Clock } from '../../../src/client/index.ts';
import type { Prng } from '../../../src/shared/lib/prng.ts';

interface Item {
  readonly value: Buffer;
  readonly metadata?: unknown;
  readonly expiration?: number | undefined;
}

type Options = Omit<Item, 'value'> & { readonly expirationTtl?: number | undefined };

/** Makes a cursor opaque, but leaves it valid base64. */
const CURSOR_LEAD = 'AAAA//79';

/** A model of Workers KV, as its manual describes it. It begins without delays and faults. */
export class StaleKV {
  /** Each read and list shows the state of some moment within this time. */
  staleMs = 0;
  /** The share of writes that fail: refused, lost, or done without a response. */
  failures = 0;
  /** A further share of writes that are refused, and so have no effect. */
  refusals = 0;
  /** Deleted keys take room in a page too. */
  pageKeys = 1_000;
  /** The way to the store, and again the way back. */
  travel = async (): Promise<void> => {};
  readonly calls = { list: 0, read: 0, write: 0 };
  readonly #versions = new Map<string, { atMs: number; item: Item | null }[]>();
  readonly #clock: Clock;
  readonly #prng: Prng;

  constructor(clock: Clock, prng: Prng) {
    this.#clock = clock;
    this.#prng = prng;
  }

  /** The item that the store had so long ago, unless it has expired. */
  item(name: string, ageMs = 0): Item | null {
    const nowMs = this.#clock.nowMs();
    const item = this.#versions.get(name)?.findLast(({ atMs }) => atMs <= nowMs - ageMs)?.item;
    return item && (item.expiration ?? Infinity) * 1000 > nowMs ? item : null;
  }

  list({ prefix, cursor, limit = this.pageKeys }: KVNamespaceListOptions = {}) {
    return this.#call('list', () => {
      if (cursor && !cursor.startsWith(CURSOR_LEAD)) throw new Error('KV GET failed: 400');
      const after = Buffer.from(cursor?.slice(CURSOR_LEAD.length) ?? '', 'base64').toString();
      const names = [...this.#versions.keys()].sort();
      const rest = names.filter((name) => name.startsWith(prefix ?? '') && name > after);
      const page = rest.slice(0, limit);
      const keys = page.flatMap((name) => {
        const item = this.#stale(name);
        return item ? [{ name, expiration: item.expiration }] : [];
      });
      const next = CURSOR_LEAD + Buffer.from(page.at(-1) ?? '').toString('base64');
      return { keys, list_complete: page.length === rest.length, cursor: next };
    });
  }

  get(name: string) {
    return this.#call('read', () => this.#stale(name)?.value.toString() ?? null);
  }

  getWithMetadata(name: string) {
    return this.#call('read', () => {
      const item = this.#stale(name);
      return { value: item && new Response(item.value).body, metadata: item?.metadata ?? null };
    });
  }

  put(name: string, value: string | Uint8Array, { expirationTtl, ...rest }: Options = {}) {
    const now = Math.floor(this.#clock.nowMs() / 1000);
    const expiration = expirationTtl ? now + expirationTtl : rest.expiration;
    return this.#write(name, { ...rest, value: Buffer.from(value), expiration });
  }

  delete(name: string) {
    return this.#write(name, null);
  }

  #stale(name: string): Item | null {
    return this.item(name, this.staleMs * Math.min(1, 2 * this.#prng.next()));
  }

  #write(name: string, item: Item | null): Promise<void> {
    return this.#call('write', () => {
      const drawn = this.#prng.next();
      const fault = drawn < this.refusals ? 0 : (3 * (drawn - this.refusals)) / this.failures;
      if (fault < 1) throw new Error('KV PUT failed: 429 Too Many Requests');
      if (fault < 2) throw new Error('KV PUT failed: 500 Internal Server Error');
      const version = { atMs: this.#clock.nowMs(), item };
      this.#versions.set(name, [...(this.#versions.get(name) ?? []), version]);
      if (fault < 3) throw new Error('Network connection lost.');
    });
  }

  async #call<T>(kind: keyof StaleKV['calls'], serve: () => T): Promise<T> {
    this.calls[kind]++;
    await this.travel();
    const result = serve();
    await this.travel();
    return result;
  }
}
