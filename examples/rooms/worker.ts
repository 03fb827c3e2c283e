import { createGateway, type Env } from 'edgetcd';
import { Etcd } from 'edgetcd/client';
import { Hono } from 'hono';
import { jwt, sign } from 'hono/jwt';

export { EtcdMember } from 'edgetcd';

const LIKES_PER_MINUTE = 5;

const gateway = createGateway();
const app = new Hono<{
  Bindings: Env & { EDGETCD_CLUSTER_KEY: string; TOKEN_SECONDS: string; TRUST_NAMES?: string };
  Variables: { jwtPayload: { cluster: string; sub: string } };
}>();

/** Believes every name, but only under `npm run dev`. Your app takes `sub` from its own login. */
app.post('/token/:cluster/:sub{\\w{1,20}}', async (c) => {
  if (c.env.TRUST_NAMES !== 'yes') return c.text('Add your login to /token first.', 403);
  const iat = Math.floor(Date.now() / 1000);
  const claims = { ...c.req.param(), role: 'guest', iat, exp: iat + Number(c.env.TOKEN_SECONDS) };
  return c.text(await sign(claims, c.env.EDGETCD_CLUSTER_KEY));
});

/** Guests cannot write the counter, so they cannot get around the limit. */
app.use('/like', (c, next) => jwt({ secret: c.env.EDGETCD_CLUSTER_KEY, alg: 'HS256' })(c, next));
app.post('/like', async (c) => {
  const { cluster, sub } = c.get('jwtPayload');
  const binding = gateway.binding(c.env, { cluster, sub, role: 'root', request: c.req.raw });
  const room = new Etcd({ binding });
  const { value } = await room.increment(`rate/${sub}`, 1, { ttl: 60, ensureTtl: true });
  if (value > LIKES_PER_MINUTE) return c.text(`Only ${LIKES_PER_MINUTE} likes a minute.`, 429);
  await room.increment('room/likes');
  return c.body(null, 204);
});

/** Pages talk to their room directly. The gateway checks their tokens. */
app.all('/clusters/*', (c) => gateway.fetch(c.req.raw, c.env));

export default app;
