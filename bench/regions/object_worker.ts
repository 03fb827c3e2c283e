import { DurableObject } from 'cloudflare:workers';
import { withConditions } from '../../src/cli/conditions/with_conditions.ts';

/**
 * The simplest alternative to a cluster: one Durable Object that keeps its keys in SQLite. It takes
 * the bodies of etcd's requests, so that the load is the same.
 */
class SingleObject extends DurableObject {
  readonly #sql = this.ctx.storage.sql;

  constructor(ctx: DurableObjectState, env: Cloudflare.Env) {
    super(ctx, env);
    // `IF NOT EXISTS` would count as a write at each start.
    const tables = this.#sql.exec("SELECT name FROM sqlite_master WHERE name = 'store'").toArray();
    if (tables.length === 0)
      this.#sql.exec('CREATE TABLE store (key TEXT PRIMARY KEY, value TEXT)');
  }

  async call(path: string, body: string): Promise<string> {
    const { key, value } = JSON.parse(body) as { key: string; value?: string };
    if (path === '/v3/kv/put') {
      this.#sql.exec('INSERT OR REPLACE INTO store VALUES (?, ?)', key, value);
      return '{}';
    }
    const verb = path === '/v3/kv/deleterange' ? 'DELETE' : 'SELECT *';
    return JSON.stringify(this.#sql.exec(`${verb} FROM store WHERE key = ?`, key).toArray());
  }
}

interface Env {
  readonly MEMBER: { getByName(name: string): SingleObject };
}

const gateway = {
  async fetch(request: Request, env: Env): Promise<Response> {
    const { pathname } = new URL(request.url);
    const body = await request.text();
    const startMs = Date.now();
    const response = await env.MEMBER.getByName('object').call(pathname, body);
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
