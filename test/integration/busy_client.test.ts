import { describe, expect, it } from 'vitest';
import { Etcd, type KeyValue } from '../../src/client/index.ts';
import { seededPrng } from '../../src/shared/lib/prng.ts';
import { boundGateway, boundSite } from '../support/testing/busy_key.ts';
import type { SlowSite } from '../support/testing/slow_site.ts';
import { run } from '../support/testing/stalls.ts';

/** One client updates a key without a pause, and the member tells it when others wait. */

const add = (kv: KeyValue | null) => (kv?.number() ?? 0) + 1;
const all = <T>(length: number, call: () => Promise<T>) =>
  Promise.all(Array.from({ length }, call));

/** @param member serves all of its calls, as the port of a member does */
async function clientOf(slow: SlowSite, tripMs = 10, member?: string): Promise<Etcd> {
  const gateway = await boundGateway(slow, Etcd, tripMs);
  const fetch = (url: string, init?: RequestInit) => {
    const headers = new Headers(init?.headers);
    if (member) headers.set('x-etcd-endpoint', member);
    return gateway.fetch(url, { ...init, headers });
  };
  return slow.site.client({ binding: { fetch }, timeoutMs: 10_000 });
}

/** Runs four visits once four workers of the job have updated the key for a while. */
async function besideJob(slow: SlowSite, job: Etcd, visit: () => Promise<unknown>) {
  let visits = 0;
  const work = async () => {
    while (visits < 4) await job.update('totals', add);
  };
  const visiting = async () => {
    await slow.sleep(2_000);
    for (; visits < 4; visits++) await slow.sleep(300).then(visit);
  };
  await Promise.all([all(4, work), visiting()]);
}

/** Makes so many updates at random moments of 15 s. @returns their times */
function arrivals(slow: SlowSite, etcd: Etcd, count: number): Promise<number[]> {
  const prng = seededPrng(count);
  return all(count, async () => {
    await slow.sleep(Math.round(15_000 * prng.next()));
    const startMs = Date.now();
    await etcd.update('totals', add);
    return Date.now() - startMs;
  });
}

async function swap(slow: SlowSite, etcd: Etcd): Promise<void> {
  for (let attempts = 1; ; attempts++) {
    const kv = await etcd.get('totals').kv();
    const txn = etcd.if('totals', 'Mod', '==', kv?.modRevision ?? 0);
    if ((await txn.then(etcd.put('totals').value(add(kv))).commit()).succeeded) return;
    expect(attempts).toBeLessThan(25);
    await slow.sleep(Math.round(100 * Math.random()));
  }
}

describe('a busy client gives way', () => {
  it.each([
    [100, 0],
    [10, 50],
  ])('to one %i ms away that computes for %i ms', (tripMs, computeMs) =>
    run(boundSite(1), async (slow) => {
      const [job, other] = [await clientOf(slow), await clientOf(slow, tripMs)];
      const slowly = (kv: KeyValue | null) => slow.sleep(computeMs).then(() => add(kv));
      await besideJob(slow, job, () => other.update('totals', slowly));
    }),
  );

  it('to a hand-written transaction that is somewhat farther away', () =>
    run(boundSite(1), async (slow) => {
      const [job, other] = [await clientOf(slow), await clientOf(slow, 25)];
      await besideJob(slow, job, () => swap(slow, other));
    }));

  it.each([
    ['a follower', 0, 1],
    ['the leader', 1, 0],
  ])('to the client of another member, which is %s', (_, own, others) =>
    run(boundSite(3), async (slow) => {
      const members = await slow.roles(await clientOf(slow));
      const job = await clientOf(slow, 10, members[own]);
      const other = await clientOf(slow, 10, members[others]);
      await besideJob(slow, job, () => other.update('totals', add, { timeoutMs: 5_000 }));
    }),
  );
});

describe('a busy client keeps its speed', () => {
  it('once its rival has won or left', () =>
    run(boundSite(1), async (slow) => {
      const [job, other] = [await clientOf(slow), await clientOf(slow)];
      await besideJob(slow, job, () => swap(slow, other));
      for (const revision of [1, 2]) {
        await other.if('totals', 'Mod', '==', revision).then(other.put('totals')).commit();
      }
      await slow.sleep(1_500);
      const startMs = Date.now();
      await all(4, async () => {
        for (let i = 0; i < 25; i++) await job.update('totals', add);
      });
      // A write takes 40 ms, and only the first one needs a read before it.
      expect(Date.now() - startMs).toBe(100 * 40 + 10);
    }));

  it.each<[string, (etcd: Etcd) => ReturnType<Etcd['if']>]>([
    ['version', (etcd) => etcd.if('totals', 'Version', '==', 0)],
    ['revision', (etcd) => etcd.if('totals', 'Mod', '==', 1)],
    ['value', (etcd) => etcd.if('totals', 'Value', '==', 'done').and('totals', 'Version', '>', 0)],
  ])('beside a transaction that always compares the same %s', (_, condition) =>
    run(boundSite(1), async (slow) => {
      const [job, other] = [await clientOf(slow), await clientOf(slow)];
      const polls: Promise<unknown>[] = [];
      const send = () => polls.push(condition(other).then(other.put('totals')).commit());
      const poll = setInterval(send, 200);
      const callsBefore = slow.calls.length;
      await all(4, async () => {
        for (let i = 0; i < 25; i++) await job.update('totals', add);
      });
      clearInterval(poll);
      await Promise.all(polls);
      // A gap would end with a second read.
      const reads = JSON.stringify(slow.calls.slice(callsBefore)).match(/\/kv\/range/g);
      expect(reads).toHaveLength(100);
    }),
  );

  it.each(['Mod', 'Version', 'Value'] as const)('beside writes that compare an old %s', (target) =>
    run(boundSite(1), async (slow) => {
      const [job, other] = [await clientOf(slow), await clientOf(slow)];
      const writes: Promise<unknown>[] = [];
      const writeLater = async (kv: KeyValue) => {
        await slow.sleep(500);
        const old = { Mod: kv.modRevision, Version: kv.version, Value: kv.string() }[target];
        await other.if('totals', target, '==', old).then(other.put('form')).commit();
      };
      const callsBefore = slow.calls.length;
      await all(4, async () => {
        for (let i = 0; i < 25; i++) {
          const kv = await job.update('totals', add);
          if (kv) writes.push(writeLater(kv));
        }
      });
      await Promise.all(writes);
      expect(JSON.stringify(slow.calls.slice(callsBefore)).match(/\/kv\/range/g)).toHaveLength(100);
      expect(await job.get('totals').number()).toBe(100);
    }),
  );

  it('beside "create if absent" for a key that it deletes', () =>
    run(boundSite(1), async (slow) => {
      const [job, other] = [await clientOf(slow), await clientOf(slow)];
      const polls: Promise<{ succeeded: boolean }>[] = [];
      const create = () => other.if('totals', 'Version', '==', 0).then(other.put('form')).commit();
      const poll = setInterval(() => polls.push(create()), 110);
      const callsBefore = slow.calls.length;
      await all(4, async () => {
        for (let i = 0; i < 25; i++)
          await job.update('totals', (kv) => (add(kv) > 3 ? null : add(kv)));
      });
      clearInterval(poll);
      expect((await Promise.all(polls)).filter((it) => !it.succeeded).length).toBeGreaterThan(10);
      expect(JSON.stringify(slow.calls.slice(callsBefore)).match(/\/kv\/range/g)).toHaveLength(100);
    }));

  it('near the limit of its key, beside a transaction that never wins', () =>
    run(boundSite(1), async (slow) => {
      const [job, other] = [await clientOf(slow, 70), await clientOf(slow)];
      let { revision } = await job.put('totals', 0);
      await job.put('totals', 0);
      const stale = () => other.if('totals', 'Mod', '==', revision++).then(other.put('totals'));
      const loser = setInterval(() => void stale().commit(), 1_000);
      const timesMs = await arrivals(slow, job, 120);
      clearInterval(loser);
      expect(timesMs.filter((ms) => ms > 1_500).length).toBeLessThan(timesMs.length / 10);
    }));

  it('beside a second one, so both serve bursts that need nearly all of their time', () =>
    run(boundSite(1), async (slow) => {
      const clients = [await clientOf(slow), await clientOf(slow)];
      await Promise.all(clients.map((etcd) => all(110, () => etcd.update('totals', add))));
      expect(await clients[0]?.get('totals').number()).toBe(220);
    }));

  it('beside a distant client that updates now and then', () =>
    run(boundSite(1), async (slow) => {
      const [near, far] = [await clientOf(slow, 4), await clientOf(slow, 150)];
      const [own] = await Promise.all([arrivals(slow, near, 180), arrivals(slow, far, 7)]);
      expect(own.filter((ms) => ms > 1_000).length).toBeLessThan(own.length / 10);
    }));
});

it.each([
  [400, 1_000],
  [800, 2_000],
])('rivals do not delay the reply to a winner whose sync takes %i ms', (syncMs, timeoutMs) =>
  run({ ...boundSite(1), conditions: { syncMs } }, async (slow) => {
    const clients = [await clientOf(slow), await clientOf(slow), await clientOf(slow)];
    await clients[0]?.put('totals', '0');
    await slow.sleep(5_000);
    const outcomes = clients.map((etcd) =>
      etcd.update('totals', add, { timeoutMs }).then(
        () => 'done',
        (error) => error.outcome,
      ),
    );
    expect((await Promise.all(outcomes)).sort()).toEqual(['done', 'done', 'none']);
  }),
);
