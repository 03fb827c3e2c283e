import { setTimeout as sleep } from 'node:timers/promises';
import { must } from '../../src/shared/lib/assert.ts';
import { CallFailed, call, encode, get } from '../e2e/client.ts';

/** The errors of a member that restarts, or that waits for the next leader. */
const OF_A_RESTART =
  /fetch failed|member is starting|member has restarted|server stopped|no leader|leader changed|timed out/;

/** Clients that call all members while these are replaced, and check each response. */
export class Clients {
  readonly #urls: readonly string[];
  readonly #prefix: string;
  readonly #running: Promise<void>[] = [];
  #isOver = false;
  /** The number of successful calls. */
  calls = 0;
  /** Violations of a guarantee, and errors that no restart explains. */
  readonly wrong = new Set<string>();

  /** @param prefix of the keys that they write */
  constructor(urls: readonly string[], prefix: string) {
    this.#urls = urls;
    this.#prefix = prefix;
    for (const id of [0, 1, 2, 3]) this.#running.push(this.#count(`${prefix}count/${id}`, id));
    this.#running.push(this.#keepLease(), this.#failToPut());
  }

  get isOver(): boolean {
    return this.#isOver;
  }

  async stop(): Promise<void> {
    this.#isOver = true;
    await Promise.all(this.#running);
  }

  failed(error: unknown): void {
    if (!(error instanceof CallFailed)) throw error;
    if (!OF_A_RESTART.test(error.message)) this.wrong.add(error.message);
  }

  /** Calls one member after the other until one responds. */
  async #call<T>(first: number, call: (url: string) => Promise<T>): Promise<T> {
    for (let at = first; ; at++) {
      try {
        const result = await call(must(this.#urls[at % this.#urls.length], 'a member'));
        this.calls++;
        return result;
      } catch (error) {
        this.failed(error);
        await sleep(50);
      }
    }
  }

  /**
   * Counts in a key by transactions that compare its last value. After each step, a linearizable
   * read at another member must return the new value.
   */
  async #count(name: string, first: number): Promise<void> {
    const key = encode(name);
    for (let value = 1; !this.#isOver; value++) {
      const last = { key, target: 'VALUE', value: encode(String(value - 1)) };
      const none = { key, target: 'CREATE', create_revision: '0' };
      const body = {
        compare: [value === 1 ? none : last],
        success: [{ request_put: { key, value: encode(String(value)) } }],
      };
      // If the first attempt took effect unnoticed, the next one changes nothing.
      await this.#call(first + value, (url) => call(url, '/v3/kv/txn', body));
      const read = await this.#call(first + value + 1, (url) => get(url, name));
      if (read !== String(value)) this.wrong.add(`${name} was ${read} after ${value}`);
      await sleep(5);
    }
  }

  /** Keeps a lease alive, which must never end. */
  async #keepLease(): Promise<void> {
    const { ID } = await this.#call(0, (url) => call(url, '/v3/lease/grant', { TTL: '10' }));
    const name = `${this.#prefix}leased`;
    const request = { key: encode(name), lease: ID };
    await this.#call(0, (url) => call(url, '/v3/kv/put', request));
    for (let at = 0; !this.#isOver; at++) {
      const keepAlive = (url: string) => call(url, '/v3/lease/keepalive', { ID });
      const { result } = await this.#call(at, keepAlive);
      if (!(result as { TTL?: string }).TTL) this.wrong.add('the lease has ended');
      await sleep(200);
    }
    const isKept = (await this.#call(0, (url) => get(url, name))) !== null;
    if (!isKept) this.wrong.add('the key of the lease is gone');
    await this.#call(0, (url) => call(url, '/v3/kv/put', { key: encode(name) }));
  }

  /** Sends puts that fail, so that the members compare the outcomes of errors too. */
  async #failToPut(): Promise<void> {
    for (let at = 0; !this.#isOver; at++) {
      await this.#call(at, (url) => missingPut(url));
      await sleep(50);
    }
  }
}

/** Sends a put that needs an existing key and lease, and expects an error about either. */
async function missingPut(url: string): Promise<void> {
  try {
    await call(url, '/v3/kv/put', { key: encode('none'), ignore_value: true, lease: '99' });
  } catch (error) {
    if (error instanceof CallFailed && /(key|lease) not found/.test(error.message)) return;
    throw error;
  }
  throw new CallFailed('the put succeeded');
}
