import { expect, it } from 'vitest';
import { Etcd } from '../../src/client/index.ts';
import { boundSite } from '../support/testing/busy_key.ts';
import { run } from '../support/testing/stalls.ts';

const auth = { username: 'root', password: 'the password of root' };
const CACHED = { maxStalenessMs: 60_000 };

it.each<[string, (env: object) => object]>([
  ['proxy', (env) => new Proxy(env, {})],
  ['copy', (env) => ({ ...env, KV: {}, REQUEST_ID: `${Math.random()}` })],
])('requests with a new %s of env share their login and their cache', (_, wrapEnv) =>
  run(boundSite(1), async (slow) => {
    slow.wrapEnv = wrapEnv;
    const visit = () => new Etcd({ binding: slow.embedded({ request: {} }), auth });
    const read = () =>
      Promise.all([visit(), visit().cluster('tenant')].map((it) => it.get('a').options(CACHED)));
    await visit().put('a', 'own');
    await visit().cluster('tenant').put('a', 'named');
    await read();
    const before = slow.calls.length;
    expect(await read()).toEqual(['own', 'named']);
    expect(slow.calls.slice(before)).toEqual([]);
  }),
);

it('two deployments behind one gateway share no verdict on a token', () =>
  run(boundSite(1), async (slow) => {
    const first = slow.gateway();
    const second = slow.gateway();
    const tenant = (binding: typeof first, token: string) =>
      binding.fetch('http://etcd/clusters/tenant/v3/keys/a', {
        method: 'PUT',
        body: '1',
        headers: { authorization: token },
      });
    const user = { name: auth.username, password: auth.password };
    const { token } = await new Etcd({ binding: first }).call('/v3/auth/authenticate', user);
    expect((await tenant(first, token)).ok).toBe(true);
    // The second deployment has a namespace of its own, whose members must judge the token.
    slow.refuse = (object) =>
      object === 'edgetcd/m1' ? new Error('Network connection lost.') : null;
    expect((await tenant(first, token)).ok).toBe(true);
    expect((await tenant(second, token)).ok).toBe(false);
  }));
