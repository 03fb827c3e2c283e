import { DurableObject } from 'cloudflare:workers';
import { limits } from '../../src/shared/config.ts';
import { LOADS, type Step, type Visit } from './loads.ts';
import { withSkippedTime } from './skipped_time.ts';

/** Without the index on the time, each sweep would read all keys. */
const SCHEMA = `
  CREATE TABLE store (key TEXT PRIMARY KEY, value, ends INTEGER) WITHOUT ROWID;
  CREATE INDEX by_end ON store (ends) WHERE ends IS NOT NULL;
  CREATE TABLE orders (id TEXT PRIMARY KEY, customer TEXT, total INTEGER) WITHOUT ROWID;
  CREATE INDEX by_customer ON orders (customer);
  CREATE INDEX by_total ON orders (total)`;

/** The app's store, written by hand. It keeps no history, and sweeps as often as a member. */
class Store extends DurableObject {
  readonly #sql = this.ctx.storage.sql;

  async call(step: Step): Promise<unknown> {
    // `IF NOT EXISTS` would count as a write at each start.
    if (!this.#row("SELECT 1 FROM sqlite_master WHERE name = 'store'")) this.#sql.exec(SCHEMA);
    const [, key] = step;
    switch (step[0]) {
      case 'get':
        return this.#get(key);
      case 'put':
        return this.#put(key, step[2], step[3] ? Date.now() + 1_000 * step[3] : null);
      case 'increment': {
        const [count = 0, endsMs = Date.now() + 1_000 * step[2]] = this.#get(key) ?? [];
        return this.#put(key, Number(count) + 1, Number(endsMs));
      }
      case 'createOrder':
        return this.#row('INSERT INTO orders VALUES (?, ?, ?)', key, key, key.length);
      case 'deleteOrder':
        return this.#row('DELETE FROM orders WHERE id = ?', key);
    }
  }

  override async alarm(): Promise<void> {
    this.#row('DELETE FROM store WHERE ends <= ?', Date.now());
    const [endsMs] = this.#row('SELECT min(ends) FROM store WHERE ends IS NOT NULL') ?? [];
    if (endsMs) await this.#sweepAfter(Number(endsMs));
  }

  #get(key: string) {
    const query = 'SELECT value, ends FROM store WHERE key = ? AND (ends IS NULL OR ends > ?)';
    return this.#row(query, key, Date.now());
  }

  async #put(key: string, value: string | number, endsMs: number | null): Promise<void> {
    this.#row('INSERT OR REPLACE INTO store VALUES (?, ?, ?)', key, value, endsMs);
    if (endsMs !== null) await this.#sweepAfter(endsMs);
  }

  async #sweepAfter(endsMs: number): Promise<void> {
    const atMs = Math.ceil(endsMs / limits.sweepMs) * limits.sweepMs;
    const { storage } = this.ctx;
    if (atMs < ((await storage.getAlarm()) ?? Infinity)) await storage.setAlarm(atMs);
  }

  #row(query: string, ...values: SqlStorageValue[]): SqlStorageValue[] | undefined {
    return [...this.#sql.exec(query, ...values).raw()][0];
  }
}

async function fetch(request: Request, env: { MEMBER: { getByName(name: string): Store } }) {
  const { load, i } = await request.json<Visit>();
  if (load !== undefined) await env.MEMBER.getByName('object').call(LOADS[load].object(i));
  return new Response();
}

const { default: worker, EtcdMember } = withSkippedTime({
  default: { fetch },
  EtcdMember: Store,
} as unknown as Parameters<typeof withSkippedTime>[0]);

export { EtcdMember, worker as default };
