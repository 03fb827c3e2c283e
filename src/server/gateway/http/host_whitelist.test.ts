import { describe, expect, it } from 'vitest';
import { rejectHost } from './host_whitelist.ts';

const answer = (list: string, url = 'http://edge.example:2379/version') =>
  rejectHost(new Request(url), list);

describe('host whitelist', () => {
  it.each(['*', 'edge.example', 'other.example,edge.example', ' Edge.Example , x', 'x,*'])(
    '%j allows the host on any port',
    (list) => {
      expect(answer(list)).toBeNull();
    },
  );

  it.each(['other.example', 'example', 'edge.example.org', 'edge.example:2379', ','])(
    '%j rejects the host',
    async (list) => {
      const refused = answer(list);
      expect(refused?.status).toBe(421);
      expect(refused?.headers.get('content-type')).toBe('text/plain; charset=utf-8');
      expect(await refused?.text()).toMatch(/^edge\.example is not .*ETCD_HOST_WHITELIST.*\n$/);
    },
  );

  it('supports addresses', () => {
    expect(answer('127.0.0.1', 'http://127.0.0.1:1/')).toBeNull();
    expect(answer('[::1]', 'http://[::1]:1/')).toBeNull();
  });
});
