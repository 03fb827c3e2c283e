import { transformSync } from 'esbuild';
import { describe, expect, it } from 'vitest';
import { Invocation } from '../../src/cli/conditions/invocation.ts';
import type { Etcd } from '../../src/client/index.ts';
import { codeOf } from '../manual/markdown.ts';
import { founded, putsAndGets, run, STALL_MS } from '../support/testing/stalls.ts';

describe('a request with six connections', () => {
  const LARGE = 'v'.repeat(8_000);
  const WORK: Record<string, (etcd: Etcd, i: number) => PromiseLike<unknown>> = {
    updates: (etcd, i) => etcd.update(`count/${i}`, (kv) => (kv?.number() ?? 0) + 1),
    'large puts': (etcd, i) => etcd.put(`large/${i}`, LARGE),
    locks: (etcd, i) => etcd.lock(`lock/${i}`).do(() => {}),
    'puts of 100 kB': (etcd, i) => etcd.put(`large/${i}`, 'v'.repeat(100_000)),
    'transactions with reads': (etcd, i) =>
      etcd
        .txn()
        .then(etcd.put(`key/${i}`).value('v'), etcd.get('key'))
        .commit(),
    'loops of puts': async (etcd, i) => {
      for (let round = 0; round < 5; round++) {
        await new Promise((resolve) => setTimeout(resolve, 1 + ((7 * i + 13 * round) % 23)));
        await etcd.put(`key/${i}`, 'v');
      }
    },
  };
  /** Three rounds in virtual time, by the number of parallel calls. */
  const RECORDED_MS: Record<string, Record<number, number>> = {
    updates: { 5: 270, 6: 270, 20: 270 },
    'large puts': { 5: 210, 6: 210, 20: 210 },
    locks: { 5: 705, 6: 840, 20: 2_010 },
    'puts of 100 kB': { 5: 235, 6: 235, 20: 570 },
    'transactions with reads': { 5: 210, 6: 210, 20: 570 },
    'loops of puts': { 5: 1_062, 6: 1_083, 20: 1_518 },
  };
  const all = (etcd: Etcd, name: string, count: number) =>
    Promise.all(Array.from({ length: count }, (_, i) => WORK[name]?.(etcd, i)));

  it.each(Object.keys(WORK).flatMap((name) => [[name, 6] as const, [name, 20] as const]))(
    'leaves a stalled leader with its %s (%i)',
    (name, count) =>
      run({}, async (slow) => {
        const { leader } = await founded(slow);
        const binding = slow.site.door('fetch', { waitUntil: () => {} });
        const etcd = slow.site.client({ binding });
        slow.invocation = new Invocation(null, 1, 6);
        await all(etcd, name, count);
        const startMs = Date.now();
        slow.stall(leader, STALL_MS);
        await all(etcd, name, count);
        expect(Date.now() - startMs).toBeLessThan(8_000);
      }),
  );

  it.each(Object.keys(WORK).flatMap((name) => [5, 6, 20].map((count) => [name, count] as const)))(
    'pays little for that with its %s (%i)',
    (name, count) =>
      run({}, async (slow) => {
        const { etcd: uncounted } = await founded(slow);
        const counted = slow.site.client({ binding: slow.site.door('fetch', { waitUntil() {} }) });
        slow.invocation = new Invocation(null, 1, 6);
        const timed = async (etcd: Etcd) => {
          await all(etcd, name, count);
          const startMs = Date.now();
          // Every third round of large values waits for a flush.
          for (let round = 0; round < 3; round++) await all(etcd, name, count);
          return Date.now() - startMs;
        };
        // A second round of calls would double the time.
        const ms = await timed(counted);
        expect(ms).toBeLessThanOrEqual(1.1 * (RECORDED_MS[name]?.[count] ?? 0));
        // These are eleven calls, for which five connections need three rounds and six need two.
        const factor = name === 'puts of 100 kB' && count === 20 ? 1.35 : 1.2;
        expect(ms).toBeLessThanOrEqual(factor * (await timed(uncounted)));
      }),
  );

  it('gets more values from its transactions than one reply can carry', () =>
    run({}, async (slow) => {
      await founded(slow);
      const etcd = slow.site.client({ binding: slow.site.door('fetch', { waitUntil() {} }) });
      const value = 'v'.repeat(400_000);
      await etcd.put('key', value);
      const commit = (_: unknown, i: number) =>
        etcd
          .txn()
          .then(etcd.put(`key/${i}`).value('v'), etcd.get('key'))
          .commit();
      for (const { results } of await Promise.all(Array.from({ length: 20 }, commit))) {
        const [, read] = results;
        expect(read?.type === 'range' && read.kvs[0]?.string().length).toBe(value.length);
      }
      expect(slow.calls.some(({ method }) => method === 'batch')).toBe(true);
    }));

  it('does not overflow the queue of writes with its batches', () =>
    run({}, async (slow) => {
      await founded(slow);
      const binding = slow.site.door('fetch', { waitUntil() {} });
      slow.invocation = new Invocation(null, 1, 6);
      const body = JSON.stringify({ key: 'YQ==', value: btoa('v'.repeat(40_000)) });
      const put = () => binding.fetch('http://etcd/v3/kv/put', { method: 'POST', body });
      const responses = await Promise.all(Array.from({ length: 200 }, put));
      expect(responses.filter(({ ok }) => !ok)).toEqual([]);
    }));

  it('reads at another member while five of its writes are slow', () =>
    run({}, async (slow) => {
      const { leader } = await founded(slow);
      const etcd = slow.site.client({ binding: slow.site.door('fetch', { waitUntil() {} }) });
      await slow.gapMs(1_000, putsAndGets(etcd));
      slow.invocation = new Invocation(null, 1, 6);
      slow.stall(leader, STALL_MS);
      const puts = [1, 2, 3, 4, 5].map((i) => slow.sleep(3 * i).then(() => etcd.put(`${i}`, 'v')));
      await slow.sleep(100);
      const startMs = Date.now();
      await etcd.get('key').string();
      expect(Date.now() - startMs).toBeLessThan(500);
      await Promise.all(puts);
      expect(Date.now() - startMs).toBeLessThan(8_000);
    }));

  it('makes its calls at once beside observers of vacant elections', () =>
    run({}, async (slow) => {
      await founded(slow);
      const etcd = slow.site.client({ binding: slow.site.door('fetch', { waitUntil: () => {} }) });
      slow.invocation = new Invocation(null, 1, 6);
      for (const name of 'abcde') void etcd.election(name).observe().next().catch(String);
      await slow.sleep(50);
      const startMs = Date.now();
      await etcd.put('key', 'last');
      expect(Date.now() - startMs).toBeLessThan(500);
    }));

  it.each([
    [10, 'asks'],
    [0, 'does not ask'],
  ])(
    'does %i of ten jobs under the lock of Call it over HTTP if it %s for heartbeats',
    (done, how) =>
      // As on Cloudflare, a waiter that does not ask gets nothing until its result.
      run({ variables: { EDGETCD_STREAM_PROBES: 'false' } }, async (slow) => {
        await founded(slow);
        const page = 'docs/guide/http.md';
        const store = codeOf(page, '// store.ts').replace(/^export /gm, '');
        const source = `async (fetch, console) => {
        ${how === 'asks' ? store : store.replace('; heartbeats=true', '')}
        const { call } = connect({ ETCD_URL: 'http://etcd', ETCD_PASSWORD: '' });
        ${codeOf(page, "'lock/lock'")}
      }`;
        const job = new Function(`return ${transformSync(source, { loader: 'ts' }).code}`)();
        const worker = new Invocation(null, 1, 6);
        const fetch = (url: string, init: RequestInit) =>
          worker.open(() => slow.site.binding.fetch(url, init));
        const results: unknown[] = [];
        const console = { log: (succeeded: unknown) => results.push(succeeded), warn() {} };
        const jobs = Promise.allSettled(Array.from({ length: 10 }, () => job(fetch, console)));
        await slow.sleep(15_000);
        expect(results).toEqual(Array(done).fill(true));
        await jobs;
      }),
  );

  it('does not limit the load of requests that share its client', () =>
    run({}, async (slow) => {
      await founded(slow);
      const etcd = slow.site.client({ binding: slow.site.door('fetch', { waitUntil: () => {} }) });
      const startMs = Date.now();
      await all(etcd, 'large puts', 150);
      expect(Date.now() - startMs).toBeLessThan(1_000);
    }));

  it('fails no other request, even if the gateway cannot tell which calls are its own', () =>
    run({}, async (slow) => {
      const { etcd, leader } = await founded(slow);
      slow.invocation = new Invocation(null, 1, 6);
      await all(etcd, 'large puts', 6);
      slow.stall(leader, STALL_MS);
      const blocked = all(etcd, 'large puts', 6);
      await slow.sleep(6_000);
      slow.invocation = null;
      expect(await slow.gapMs(3_000, putsAndGets(etcd))).toBeLessThan(1_000);
      await blocked;
    }));
});
