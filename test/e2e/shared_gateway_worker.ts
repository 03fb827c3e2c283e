import { Etcd } from '../../src/client/index.ts';
import { createGateway, type Env } from '../../src/index.ts';

export { EtcdMember, EtcdService } from '../../src/index.ts';

const gateway = createGateway();

let firstRequest: Request | undefined;

/** An app whose requests share what the gateway keeps: open calls, batches and room for bodies. */
export default {
  async fetch(request: Request, env: Env & { ETCD: Fetcher }) {
    const [, way, work, end] = new URL(request.url).pathname.split('/');
    // The gateway then counts the calls of all requests together, as behind a shared client.
    firstRequest ??= request;
    const binding = way === 'bound' ? env.ETCD : gateway.binding(env, { request: firstRequest });
    const etcd = new Etcd({ binding, timeoutMs: 25_000 });
    const calls = Array.from({ length: work === 'large' ? 3 : 8 }, (_, i) =>
      work === 'large'
        ? etcd.put(`large/${i}`, new Uint8Array(1_400_000))
        : etcd
            .lock(crypto.randomUUID())
            .ttl(60)
            .do(() => etcd.increment('count')),
    );
    // The runtime ends what a request leaves behind, as it does when the visitor departs.
    await (end === 'departs' ? scheduler.wait(1) : Promise.all(calls));
    return new Response('done');
  },
};
