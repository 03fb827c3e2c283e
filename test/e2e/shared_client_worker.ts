import { Etcd, type Fetcher, type Lease } from '../../src/client/index.ts';

/** An app whose requests share their clients. The query of a request names its client. */

interface App {
  readonly etcd: Etcd;
  readonly lease: Lease;
  /** Null: the first request to `hangsAt` has begun, and will never end. */
  hangsAt: string | null;
}

const apps = new Map<string, App>();

function newApp(query: URLSearchParams, store: Fetcher): App {
  const fetch = async (url: string, init?: RequestInit): Promise<Response> => {
    const hangs = app.hangsAt !== null && url.endsWith(app.hangsAt);
    if (hangs) app.hangsAt = null;
    await scheduler.wait(hangs ? 600_000 : 20);
    return store.fetch(url, init);
  };
  const token = async (): Promise<string> => {
    const init = { method: 'POST', body: '{"name":"root","password":"the password of root"}' };
    const login = await fetch('http://etcd/v3/auth/authenticate', init);
    return (await login.json<{ token: string }>()).token;
  };
  const etcd = new Etcd({
    auth: query.has('function')
      ? { token }
      : { username: 'root', password: 'the password of root' },
    timeoutMs: 30_000,
    ...(query.has('named') && { cluster: 'tenant' }),
    ...(query.has('endpoints')
      ? { endpoints: ['http://a', 'http://b'], fetch }
      : { binding: { fetch } }),
  });
  const app: App = { etcd, lease: etcd.lease(600, { keepalive: false }), hangsAt: query.get('at') };
  return app;
}

async function visit({ etcd, lease }: App): Promise<void> {
  await lease.put('seen', 'yes');
  await etcd.update('visits', (kv) => (kv?.number() ?? 0) + 1);
}

export default {
  async fetch(request: Request, env: { readonly STORE: Fetcher }): Promise<Response> {
    const { pathname, search, searchParams } = new URL(request.url);
    const app = apps.get(search) ?? newApp(searchParams, env.STORE);
    apps.set(search, app);
    const visiting = visit(app).then(() => 'served', String);
    if (pathname !== '/depart') return new Response(await visiting);
    // The platform ends all work of a request with its response, as it does when a visitor leaves.
    while (app.hangsAt !== null) await scheduler.wait(10);
    return new Response('departed');
  },
};
