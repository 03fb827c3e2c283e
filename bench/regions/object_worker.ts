import { DurableObject } from 'cloudflare:workers';
import { withConditions } from '../../src/cli/conditions/with_conditions.ts';

interface Step {
  readonly key: string;
  /** A put has one, and a get has none. */
  readonly value?: string;
}

/**
 * The simplest alternative to a cluster: one Durable Object that keeps its keys in SQLite. It takes
 * the bodies of etcd's requests, so that the load is the same, or a list of them for one call.
 */
class SingleObject extends DurableObject {
  readonly #sql = this.ctx.storage.sql;

  constructor(ctx: DurableObjectState, env: Cloudflare.Env) {
    super(ctx, env);
    // `IF NOT EXISTS` would count as a write at each start.
    const tables = this.#sql.exec("SELECT name FROM sqlite_master WHERE name = 'store'").toArray();
    if (tables.length === 0)
      this.#sql.exec('CREATE TABLE store (key TEXT PRIMARY KEY, value TEXT) WITHOUT ROWID');
  }

  async call(body: string): Promise<string> {
    const results = [JSON.parse(body) as Step | Step[]]
      .flat()
      .map(({ key, value }) =>
        value === undefined
          ? this.#sql.exec('SELECT * FROM store WHERE key = ?', key).toArray()
          : this.#sql.exec('INSERT OR REPLACE INTO store VALUES (?, ?)', key, value).toArray(),
      );
    return JSON.stringify(results);
  }
}

interface Env {
  readonly MEMBER: { getByName(name: string): SingleObject };
}

const gateway = {
  async fetch(request: Request, env: Env): Promise<Response> {
    const body = await request.text();
    const startMs = Date.now();
    const response = await env.MEMBER.getByName('object').call(body);
    return new Response(response, { headers: { 'x-call-ms': `${Date.now() - startMs}` } });
  },
};

type Wrapped = Parameters<typeof withConditions>[0];
const wrapped = withConditions({
  default: gateway,
  EtcdMember: SingleObject,
} as unknown as Wrapped);
const { default: worker, EtcdMember } = wrapped;

export { EtcdMember, worker as default };
