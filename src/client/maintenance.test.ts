import { expect, it } from 'vitest';
import { Servers } from '../../test/support/client/fake_servers.ts';

it.each(['fetch', 'session'])('metrics are text, read with a login, by %s', async (transport) => {
  const tokens: unknown[] = [];
  const servers = new Servers({
    a: (path, _body, { headers }) => {
      if (path === '/v3/auth/authenticate') return { token: 'secret' };
      tokens.push(new Headers(headers).get('authorization'));
      return new Response('edgetcd_leases 2\n');
    },
  });
  const auth = transport === 'fetch' ? { username: 'root', password: 'x' } : { token: 'secret' };
  const etcd = servers.open({ auth, transport });
  expect(await etcd.maintenance.metrics()).toBe('edgetcd_leases 2\n');
  expect(tokens).toEqual(['secret']);
  etcd.close();
});
