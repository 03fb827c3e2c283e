import { afterAll, describe, expect, it, onTestFinished, vi } from 'vitest';
import { Invocation } from '../../src/cli/conditions/invocation.ts';
import { EtcdKV } from '../../src/client/adapters/kv.ts';
import type { Etcd, EtcdOptions } from '../../src/client/index.ts';
import { ANONYMOUS, type BatchedCall, IF_ROOM_PREFIX } from '../../src/shared/api/call.ts';
import { boundSite } from '../support/testing/busy_key.ts';
import { releaseOf } from '../support/testing/site.ts';
import type { SlowSite } from '../support/testing/slow_site.ts';
import { founded, run, STALL_MS } from '../support/testing/stalls.ts';

const compatibilityFlags = { handle_cross_request_promise_resolution: true };
vi.stubGlobal('Cloudflare', { compatibilityFlags });
afterAll(() => void vi.unstubAllGlobals());

const variables = { EDGETCD_BINDING_ROLES: 'root' };

const all = <T>(count: number, call: (i: number) => PromiseLike<T>) =>
  Promise.all(Array.from({ length: count }, (_, i) => call(i)));

async function timed(work: () => PromiseLike<unknown>): Promise<number> {
  const startMs = Date.now();
  await work();
  return Date.now() - startMs;
}

/** As on the platform, each response through a service binding is an event of its own. */
function bound(slow: SlowSite, options: EtcdOptions = {}): Etcd {
  const gateway = slow.gateway({ bindingProps: {} });
  const fetch = (input: string, init?: RequestInit) =>
    gateway.fetch(input, init).finally(() => slow.sleep(0));
  return slow.site.client({ binding: { fetch }, ...options });
}

const embedded = (slow: SlowSite) =>
  slow.site.client({ binding: slow.site.door('fetch', { request: {} }) });

describe('parallel calls that ask for values', () => {
  it.each([
    ['one embedded member', 1, embedded],
    ['three members behind a binding', 3, bound],
  ])('serve a page of the KV adapter in a few round trips to %s', (_, members, clientOf) =>
    run({ members, variables }, async (slow) => {
      slow.gatewayMs = 150;
      const kv = new EtcdKV(clientOf(slow));
      await kv.list();
      slow.invocation = new Invocation(null, 1, 6);
      const subrequests = vi.spyOn(slow.invocation, 'call');
      for (const call of [
        (i: number) => kv.put(`${i}`, `value ${i}`),
        async (i: number) => expect(await kv.get(`${i}`)).toBe(`value ${i}`),
        (i: number) => kv.delete(`${i}`),
      ]) {
        subrequests.mockClear();
        expect(await timed(() => all(500, call))).toBeLessThan(1_000);
        expect(subrequests.mock.calls.length).toBeLessThan(20);
      }
      expect((await kv.list()).keys).toEqual([]);
    }),
  );

  it('begin only while the reply to their batch has room, and each takes effect once', () =>
    run({ members: 1 }, async (slow) => {
      const etcd = embedded(slow);
      await etcd.put('large', 'v'.repeat(800_000));
      const count = () => etcd.txn().then(etcd.increment('count'), etcd.get('large')).commit();
      await count();
      const body = slow.calls.at(-1)?.values[1] as string;
      const call: BatchedCall = [`${IF_ROOM_PREFIX}/v3/kv/txn`, body, ANONYMOUS];
      const { results = [] } = await slow.site.stub('m1').batch(Array(64).fill(call), false);
      expect(results.slice(2)).toMatchObject([{ status: 200 }, ...Array(61).fill(null)]);
      expect(await etcd.get('count').number()).toBe(4);
      slow.calls.length = 0;
      await all(14, count);
      const batches = slow.calls.filter(({ method }) => method === 'batch');
      expect(batches.map(({ values }) => (values[0] as unknown[]).length)).toEqual([9, 3, 3]);
      expect(await etcd.get('count').number()).toBe(18);
    }));

  it('serve small values at once beside large ones', () =>
    run({ members: 1 }, async (slow) => {
      const kv = new EtcdKV(embedded(slow));
      await kv.put('large', 'v'.repeat(800_000));
      await kv.put('small', 'v');
      const times = await all(24, (i) => timed(() => kv.get(i % 2 ? 'small' : 'large')));
      expect(Math.max(...times.filter((_, i) => i % 2))).toBeLessThan(1.2 * Math.min(...times));
    }));
});

it('repeats the batch that a deploy cuts in the first minutes of a cluster', () =>
  run(boundSite(1), async (slow) => {
    await bound(slow).put('first', 'write');
    await slow.sleep(1_000);
    const etcd = bound(slow);
    const counting = all(12, () => etcd.increment('count'));
    await slow.sleep(slow.gatewayMs);
    slow.deploy();
    await counting;
    expect(await etcd.get('count').number()).toBe(12);
  }));

it('delays no write at a follower that gets the root password before its leader', async () => {
  const release = await releaseOf();
  await run({ variables }, async (slow) => {
    const [, follower = ''] = (await founded(slow)).members;
    slow.site.deploy(release, { ETCD_ROOT_PASSWORD: 'secret' }, [slow.site.object(follower)]);
    const gateway = slow.gateway({ bindingProps: {} });
    const put = async (i: number) => {
      const headers = { 'x-etcd-endpoint': follower, 'idempotency-key': `put-${i}` };
      const init = { method: 'POST', body: '{"key":"YQ=="}', headers };
      expect((await gateway.fetch('http://etcd/v3/kv/put', init)).status).toBe(200);
    };
    await put(-1);
    expect(await slow.gapMs(2_000, put)).toBeLessThan(500);
    expect(await bound(slow).auth.enabled()).toBe(false);
  });
});

it('batches the calls that wait for a connection, although no request may wake another', () => {
  vi.stubGlobal('Cloudflare', { compatibilityFlags: {} });
  onTestFinished(() => void vi.stubGlobal('Cloudflare', { compatibilityFlags }));
  return run({}, async (slow) => {
    const { leader } = await founded(slow);
    slow.gatewayMs = 80;
    slow.forget();
    const etcd = embedded(slow);
    await etcd.put('key', 'warm');
    slow.invocation = new Invocation(null, 1, 6);
    const subrequests = vi.spyOn(slow.invocation, 'call');
    const update = (i: number) => slow.sleep(i).then(() => etcd.update(`count/${i}`, () => 1));
    expect(await timed(() => all(200, update))).toBeLessThan(1_000);
    expect(subrequests.mock.calls.length).toBeLessThan(50);
    expect(await etcd.getAll().prefix('count/').count()).toBe(200);
    slow.stall(leader, STALL_MS);
    expect(await timed(() => all(200, update))).toBeLessThan(8_000);
  });
});

describe('a request behind a service binding', () => {
  type Work = (etcd: Etcd, i: number) => PromiseLike<unknown>;
  const update: Work = (etcd, i) => etcd.update(`count/${i}`, (kv) => (kv?.number() ?? 0) + 1);
  const lock: Work = (etcd, i) => etcd.lock(`lock/${i}`).do(() => {});
  const largePut: Work = (etcd, i) => etcd.put(`large/${i}`, 'v'.repeat(100_000));
  const latePut: Work = (etcd, i) =>
    new Promise((resolve) => setTimeout(resolve, 3 * i)).then(() => etcd.put(`${i}`, 'v'));

  it.each<[number, string, Work, EtcdOptions?]>([
    [5, 'updates', update],
    [400, 'updates', update],
    [20, 'puts of 100 kB', largePut],
    [12, 'locks', lock],
    [8, 'puts that begin apart, if its client has the request', latePut, { request: {} }],
  ])('leaves a stalled leader with %i %s', (count, _, work, options = {}) =>
    run({ variables }, async (slow) => {
      const { leader } = await founded(slow);
      const etcd = bound(slow, options);
      await etcd.put('key', 'warm');
      slow.invocation = new Invocation(null, 1, 6);
      slow.stall(leader, STALL_MS);
      expect(await timed(() => all(count, (i) => work(etcd, i)))).toBeLessThan(8_000);
    }),
  );

  it.each([
    ['has no request', {}, 1],
    ['still has the request of its first visitor', { request: {} }, 32],
  ])('does not wait for other requests that share a client which %s', (_, options, visitors) =>
    run({ variables }, async (slow) => {
      await founded(slow);
      slow.gatewayMs = 300;
      const etcd = bound(slow, options);
      for (let i = 0; i < visitors; i++) await slow.sleep(10).then(() => etcd.put('key', 'warm'));
      const aloneMs = await timed(() => update(etcd, -1));
      const times = await all(30, (i) =>
        slow.sleep(7 * i).then(() => timed(() => update(etcd, i))),
      );
      expect(Math.max(...times)).toBeLessThan(1.2 * aloneMs);
    }),
  );
});
