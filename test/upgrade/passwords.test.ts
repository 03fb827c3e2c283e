import { expect, it } from 'vitest';
import { loadRelease } from '../compare/release.ts';
import {
  ANN,
  addAnn,
  KEY,
  post,
  ROOT_PASSWORD,
  SECURED,
  statusOf,
} from '../support/testing/passwords.ts';
import { releaseOf } from '../support/testing/site.ts';
import { SlowSite } from '../support/testing/slow_site.ts';

/** 0.9.0 takes no password in `Authorization`. */
const { worker: earlier } = await loadRelease('7df9c5f');
const current = await releaseOf();

it('in a gradual deploy, each new member takes a password, and an old one refuses it', () =>
  SlowSite.run(earlier, { variables: SECURED }, async (slow) => {
    const { site } = slow;
    const root = site.client({ auth: { username: 'root', password: ROOT_PASSWORD } });
    const login = await post(site, '/v3/auth/authenticate', '', {
      name: 'root',
      password: ROOT_PASSWORD,
    });
    await addAnn(site, ((await login.json()) as { token: string }).token);
    const leaderLast = (await slow.roles(root)).reverse();
    let puts = 0;
    for (const [step, name] of leaderLast.entries()) {
      site.deploy(current, {}, [site.object(name)]);
      await site.stub(name).inspect('/health', '');
      await slow.sleep(5_000);
      for (const [at, endpoint] of leaderLast.entries()) {
        for (const path of ['/v3/kv/put', '/v3/kv/range']) {
          const status = await statusOf(site, path, ANN, KEY, { 'x-etcd-endpoint': endpoint });
          expect(status, `${path} at ${at} after step ${step}`).toBe(at <= step ? 200 : 401);
        }
      }
      puts += step + 1;
      const { kvs } = await root.call('/v3/kv/range', { key: new TextEncoder().encode('app/a') });
      expect(kvs[0]?.version).toBe(puts);
    }
  }));
