import { DurableObject } from 'cloudflare:workers';
import { Etcd } from '../../src/client/index.ts';
import { type Env as ClusterEnv, createGateway } from '../../src/index.ts';

export { EtcdMember } from '../../src/index.ts';

/** The counter that an app would write by hand. */
export class OwnCounter extends DurableObject {
  increment(): number {
    const value = (this.ctx.storage.kv.get<number>('n') ?? 0) + 1;
    this.ctx.storage.kv.put('n', value);
    return value;
  }
}

interface Env extends ClusterEnv {
  readonly OWN: { getByName(name: string): OwnCounter };
}

const gateway = createGateway();
const VALUE = 'x'.repeat(256);

/** An app with a client for each request, as `edgetcd init` writes it, and the gateway itself. */
export default {
  async fetch(request: Request, env: Env, context: ExecutionContext): Promise<Response> {
    const { pathname, search } = new URL(request.url);
    if (pathname.startsWith('/v3/')) return gateway.fetch(request, env, context);
    if (pathname === '/own') return Response.json(await env.OWN.getByName('n').increment());
    const binding = gateway.binding(env, { role: 'root', request, context });
    const etcd = new Etcd({ binding, idempotency: pathname !== '/put-without-key' });
    if (pathname === '/counter') return Response.json((await etcd.increment('n')).value);
    return Response.json((await etcd.put(search, VALUE)).revision);
  },
};
