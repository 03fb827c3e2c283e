import { describe, expect, it } from 'vitest';
import { codeOf } from '../manual/markdown.ts';
import { eventsOf } from '../support/testing/rooms.ts';
import type { SlowSite } from '../support/testing/slow_site.ts';
import { run } from '../support/testing/stalls.ts';

const TTL_MS = 10_000;
const program = new Function(
  'fetch, process, console',
  `return (async () => { ${codeOf('docs/guide/elections.md', '// server.mjs')} })()`,
);

/** `hangs`: the store gets the call, but its response is lost. */
type Fault = 'fails' | 'hangs' | null;

/** The page's program, on a network that the test controls. */
class Server {
  /** When it has done a step of the leader's work. */
  readonly ledMs: number[] = [];
  faultOf: (method: string) => Fault = () => null;

  constructor(slow: SlowSite, ADDRESS: string) {
    const fetch = async (url: string, { signal, ...init }: RequestInit) => {
      const fault = this.faultOf(/v3\/(.*)\?/.exec(url)?.[1] ?? '');
      if (fault === 'fails') throw new TypeError('fetch failed');
      const aborted = new Promise<never>((_, fail) =>
        signal?.addEventListener('abort', () => fail(signal.reason)),
      );
      const sent = slow.site.binding.fetch(url, init);
      const response = await Promise.race([fault ? sent.then(() => aborted) : sent, aborted]);
      const body = response.body?.pipeThrough(new TransformStream(), signal ? { signal } : {});
      return new Response(body, response);
    };
    const console = { log: () => this.ledMs.push(Date.now()), warn() {} };
    void program(fetch, { env: { ETCD_URL: 'http://etcd', ADDRESS } }, console);
  }

  get leads(): boolean {
    return Date.now() - (this.ledMs.at(-1) ?? 0) < 1_500;
  }
}

/** `a` leads, and `b` waits. */
async function started(slow: SlowSite, faultOfB?: Server['faultOf']) {
  const etcd = slow.site.client();
  await etcd.put('first', '');
  const a = new Server(slow, 'a');
  await slow.sleep(2_000);
  const b = new Server(slow, 'b');
  if (faultOfB) b.faultOf = faultOfB;
  await slow.sleep(2_000);
  const sorted = (prefix: string) => etcd.getAll().prefix(prefix).sort('Create', 'Ascend');
  const listed = async (prefix: string) => Object.values(await sorted(prefix).strings()).join('');
  return { etcd, a, b, listed };
}

describe('the server of the guide with plain fetch', () => {
  const scenario = (test: (slow: SlowSite) => Promise<void>) => run({ members: 1 }, test);

  it.each(['fails', 'hangs'] as const)('stays registered if every other call %s', (fault) =>
    scenario(async (slow) => {
      const { etcd, a, b, listed } = await started(slow);
      const events = await eventsOf(etcd, 'shop/servers/');
      for (const server of [a, b]) {
        const counts: Record<string, number> = {};
        server.faultOf = (method) => {
          counts[method] = (counts[method] ?? 0) + 1;
          return counts[method] % 2 === 1 ? fault : null;
        };
      }
      await slow.sleep(3 * TTL_MS);
      expect([events, await listed('shop/primary/'), b.ledMs]).toEqual([[], 'ab', []]);
    }),
  );

  it.each([
    ['leader', 'a', 'ba'],
    ['waiter', 'b', 'ab'],
  ])('registers and stands again after the %s has lost its lease', (_, name, order) =>
    scenario(async (slow) => {
      const { etcd, a, b, listed } = await started(slow);
      const [kv] = (await etcd.getAll().prefix(`shop/servers/${name}`).response()).kvs;
      await etcd.call('/v3/lease/revoke', { ID: kv?.lease });
      await slow.sleep(TTL_MS / 2);
      expect([await listed('shop/servers/'), await listed('shop/primary/')]).toEqual([
        order,
        order,
      ]);
      expect([a.leads, b.leads]).toEqual([order === 'ab', order === 'ba']);
    }),
  );

  it('stops leading by its own clock before the next one begins', () =>
    scenario(async (slow) => {
      const { etcd, a, b, listed } = await started(slow);
      let lastWriteMs = 0;
      a.faultOf = (method) => {
        if (method === 'kv/txn') lastWriteMs = Date.now();
        return method === 'lease/keepalive' ? 'fails' : null;
      };
      await slow.sleep(2 * TTL_MS);
      expect((b.ledMs[0] ?? 0) - lastWriteMs).toBeGreaterThan(1_000);
      a.faultOf = () => null;
      await slow.sleep(TTL_MS / 2);
      expect([await listed('shop/primary/'), await etcd.get('shop/servers/a')]).toEqual([
        'ba',
        'a',
      ]);
    }));

  it('leads although the response to its campaign is lost', () =>
    scenario(async (slow) => {
      let campaigns = 0;
      const { a, b } = await started(slow, (method) =>
        method === 'election/campaign' && campaigns++ === 0 ? 'hangs' : null,
      );
      a.faultOf = () => 'fails';
      await slow.sleep(2 * TTL_MS);
      expect([a.leads, b.leads]).toEqual([false, true]);
    }));

  it('keeps its place through a long wait, and its key through a deletion and a deploy', () =>
    scenario(async (slow) => {
      const { etcd, a, b, listed } = await started(slow);
      const events = await eventsOf(etcd, 'shop/primary/');
      await slow.sleep(3 * TTL_MS);
      expect(events).toEqual([]);
      await etcd.delete().key('shop/servers/b');
      slow.deploy();
      await slow.sleep(TTL_MS);
      expect([await listed('shop/servers/'), await listed('shop/primary/')]).toEqual(['ab', 'ab']);
      expect([a.leads, b.ledMs]).toEqual([true, []]);
    }));
});
