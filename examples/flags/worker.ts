import { Etcd, type Fetcher } from 'edgetcd/client';
import { type Context, Hono } from 'hono';
import { bearerAuth } from 'hono/bearer-auth';
import { getCookie, setCookie } from 'hono/cookie';
import { streamSSE } from 'hono/streaming';
import { page } from './page.ts';

interface Env {
  /** The deployment of edgetcd, as a service binding. */
  readonly ETCD: Fetcher;
  /** The secret of those who may change flags. Without it, nobody may. */
  readonly FLAGS_TOKEN?: string;
}

interface App {
  readonly Bindings: Env;
  readonly Variables: { etcd: Etcd };
}

const PREFIX = 'flags/';
const COOKIE = 'revision';

const app = new Hono<App>();

/** The binding has the role root, so this Worker decides who may write. */
app.on(['PUT', 'DELETE'], '/flags/*', async (c, next) => {
  const token = c.env.FLAGS_TOKEN;
  if (!token) return c.text('Set the secret FLAGS_TOKEN to change flags.', 403);
  return bearerAuth<App>({ token })(c, next);
});

/**
 * A connection belongs to the request that opened it, so each request creates a client. The cookie
 * carries what a visitor has written or seen to the next one.
 */
app.use('/flags/*', async (c, next) => {
  const etcd = clientOf(c);
  c.set('etcd', etcd);
  await next();
  if (etcd.minRevision) setCookie(c, COOKIE, etcd.minRevision, { httpOnly: true });
});

const clientOf = (c: Context<App>) =>
  new Etcd({ binding: c.env.ETCD, request: c.req.raw, minRevision: getCookie(c, COOKIE) });

/** The isolate answers most of these reads. Other visitors see a change within ten seconds. */
const viewOf = (c: Context<App>) => c.var.etcd.view(PREFIX, { maxStalenessMs: 10_000 });

app.get('/', (c) => c.html(page));

app.get('/flags', async (c) => c.json((await viewOf(c)).json()));

app.get('/flags/:name', async (c) => {
  const flag = (await viewOf(c)).get(c.req.param('name'));
  return flag ? c.json(flag.json()) : c.notFound();
});

app.put('/flags/:name', async (c) => {
  const value: unknown = await c.req.json();
  const { revision } = await c.var.etcd.put(PREFIX + c.req.param('name')).json(value);
  return c.json({ revision });
});

app.delete('/flags/:name', async (c) => {
  const { deleted, revision } = await c.var.etcd.delete().key(PREFIX + c.req.param('name'));
  return deleted === 0 ? c.notFound() : c.json({ revision });
});

/** Sends all flags, and again after every change, also across a compaction or a restore. */
app.get('/live', (c) =>
  streamSSE(c, async (stream) => {
    const left = new Promise<void>((resolve) => stream.onAbort(resolve));
    const onError = (error: unknown) => {
      console.error(error);
      stream.abort();
    };
    // A page that reconnects must not go back to older flags.
    const flags = await clientOf(c).view(PREFIX, { maxStalenessMs: 0, onError });
    const send = () => {
      void stream.writeSSE({ data: JSON.stringify(flags.getSnapshot().json()) });
    };
    send();
    const unsubscribe = flags.subscribe(send);
    await left;
    unsubscribe();
  }),
);

export default app;
