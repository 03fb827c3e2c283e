import { describe, expect, it } from 'vitest';
import { Etcd, type EtcdOptions } from '../../src/client/index.ts';
import { collection, records } from '../../src/client/records/index.ts';
import { Code } from '../../src/shared/api/errors/error.ts';
import { IDEMPOTENCY_KEY, IDEMPOTENCY_SINCE } from '../../src/shared/api/idempotency.ts';
import { readLeaseLimits } from '../../src/shared/config/reads/read_lease.ts';
import { BUMP_REVISION } from '../../src/shared/config/restore.ts';
import { restore, save } from '../support/testing/backups.ts';
import { boundGateway, boundSite } from '../support/testing/busy_key.ts';
import { releaseOf, Site } from '../support/testing/site.ts';
import type { SlowSite } from '../support/testing/slow_site.ts';
import { run } from '../support/testing/stalls.ts';

/** Lost races and records meet a restore, read replicas and read leases. */

const users = collection<{ email: string; visits: number }>('users').unique(
  'email',
  (user) => user.email,
);

/** Adds the entries that the work has put into the log. A loss that a read answers has none. */
async function withEntries<T>(etcd: Etcd, work: () => Promise<T>) {
  const index = async () => Number((await etcd.maintenance.status()).raftIndex);
  const before = await index();
  return { ...(await work()), entries: (await index()) - before };
}

/** A backup and a restore take real time. This runs the steps after them in virtual time. */
async function afterRest(site: Site, steps: () => Promise<void>): Promise<void> {
  site.clock.lateMsMax = 0;
  // The cluster announces its features once it runs.
  await site.clock.advance(2_000);
  await site.hurry(steps());
}

describe.each([0, BUMP_REVISION])('after a restore that raises the revision by %i', (bump) => {
  it('only the restored keys and idempotency record decide a race', async () => {
    await using site = new Site(await releaseOf(), 1, { EDGETCD_FEATURE_DELAY: '0' });
    const etcd = site.client();
    const race = (revision: number, key: string, since?: number, attempt?: object) =>
      withEntries(etcd, async () => {
        const compare = [{ key: btoa('a'), target: 'MOD', mod_revision: revision }];
        const success = [{ request_put: { key: btoa('a'), value: btoa(key) } }];
        const reply = await site.binding.fetch('http://etcd/v3/kv/txn', {
          method: 'POST',
          headers: { [IDEMPOTENCY_KEY]: key, ...(since && { [IDEMPOTENCY_SINCE]: `${since}` }) },
          body: JSON.stringify({ compare, success, attempt }),
        });
        return { status: reply.status, succeeded: false, ...((await reply.json()) as object) };
      });
    const lost = (entries: number) => ({ status: 200, succeeded: false, entries });
    const wonAt = (revision: number) => ({ succeeded: true, header: { revision: `${revision}` } });
    const waiter = { paused_ms: 1_000, timeout_ms: 2_000 };

    await etcd.put('a', 'first');
    expect(await race(2, 'saved')).toMatchObject(wonAt(3));
    const backup = await save(site);
    await afterRest(site, async () => {
      expect(await race(3, 'undone')).toMatchObject(wonAt(4));
      for (let i = 0; i < 20; i++) await race(3, `crowd ${i}`, 0, { ...waiter, timeout_ms: 0 });
      const refused = { ...lost(0), backoff: { is_overloaded: true } };
      expect(await race(3, 'loser', 0, { ...waiter, paused_ms: 0 })).toMatchObject(refused);
    });

    await restore(site, backup, undefined, bump);
    await afterRest(site, async () => {
      // The member knows nothing of the crowd.
      const late = await race(2, 'late', 0, { timeout_ms: 1 });
      expect(late).toMatchObject(lost(0));
      expect(late).toHaveProperty('backoff', {});
      // Without a bump, the store has yet to reach revision 4.
      expect(await race(4, 'ahead')).toMatchObject(lost(bump ? 0 : 1));
      for (const since of [0, 2]) expect(await race(2, 'saved', since)).toMatchObject(wonAt(3));
      // The key has revision 3 again, so the winner and the loser can change places.
      const { revision } = await etcd.put('other', '');
      expect(await race(3, 'loser')).toMatchObject(wonAt(revision + 1));
      expect(await race(3, 'undone')).toMatchObject(lost(0));
      // The record cannot tell what came at the revision of the backup.
      expect(await race(3, 'undone', 3)).toMatchObject({ status: 500, code: Code.unknown });
      expect(await race(3, 'undone again', revision + 1)).toMatchObject(lost(1));
      expect(await etcd.get('a').string()).toBe('loser');
    });
  });

  it('an update and a transaction of records that have read before it begin again', async () => {
    await using site = new Site(await releaseOf(), 1, { EDGETCD_FEATURE_DELAY: '0' });
    const etcd = site.client();
    const db = records(etcd);
    await etcd.put('a', 'saved');
    await db.put(users, 'ann', { email: 'saved', visits: 0 });
    const backup = await save(site);
    await etcd.put('a', 'undone');
    await db.put(users, 'ann', { email: 'undone', visits: 0 });
    let follow = (_: Promise<void>) => {};
    const restored = new Promise<void>((resolve) => {
      follow = resolve;
    });
    const seen: string[] = [];
    const change = async (text = '') => {
      if (seen.push(text) === 2) follow(restore(site, backup, undefined, bump));
      await restored;
      return `${text}!`;
    };
    await Promise.all([
      etcd.update('a', (kv) => change(kv?.string())),
      db.transact(async (tx) => {
        const email = await change((await tx.get(users, 'ann'))?.email);
        await tx.put(users, 'ann', { email, visits: 1 });
      }),
    ]);
    expect(seen).toEqual(['undone', 'undone', 'saved', 'saved']);
    expect(await etcd.get('a').string()).toBe('saved!');
    expect(await db.find(users, 'email', 'saved!')).toMatchObject({ id: 'ann' });
  });
});

describe('with a read replica', () => {
  const bound = boundSite(3);
  const options = { ...bound, variables: { ...bound.variables, EDGETCD_REPLICAS: 'oc' } };
  const BOUNDED = { maxStalenessMs: 60_000 };
  const connect = async (slow: SlowSite, defaults: EtcdOptions = {}) =>
    slow.site.client({ ...defaults, binding: await boundGateway(slow, Etcd) });
  const race = (etcd: Etcd, revision: number, value: string) =>
    etcd.if('a', 'Mod', '==', revision).then(etcd.put('a').value(value)).commit();

  /** Reads until the replica answers. With a new limit, the isolate's cache cannot. */
  async function reachReplica(slow: SlowSite, etcd: Etcd): Promise<void> {
    for (
      let limit = 1;
      (await etcd.getAll().limit(limit).response()).source !== 'replica';
      limit++
    ) {
      expect(limit).toBeLessThan(60);
      await slow.sleep(500);
    }
  }

  /** Puts all keys under the longest read leases. @returns a check that copies still get them */
  async function seal(slow: SlowSite, etcd: Etcd) {
    await etcd.maintenance.readLeases({ declare: [''], durationMs: readLeaseLimits.msMax });
    const isSealed = async () => (await etcd.maintenance.readLeases()).phase === 'SEALED';
    for (let i = 0; !(await isSealed()); i++) {
      expect(i).toBeLessThan(60);
      await reachReplica(slow, etcd);
      await slow.sleep(500);
    }
    return isSealed;
  }

  it('a loser that has read an old copy then reads the value of the winner', () =>
    run(options, async (slow) => {
      const [winner, loser] = [await connect(slow), await connect(slow, BOUNDED)];
      const { revision } = await winner.put('a', 'old');
      await reachReplica(slow, loser);
      await race(winner, revision, 'won');
      const old = { source: 'replica', kvs: [{ modRevision: revision }] };
      expect(await loser.get('a').response()).toMatchObject(old);
      const loss = await withEntries(winner, () => race(loser, revision, 'lost'));
      expect(loss).toMatchObject({ succeeded: false, revision: revision + 1, entries: 0 });
      expect(await loser.get('a').string()).toBe('won');
    }));

  it('a loss ends no read lease, and rivals that wait for its end have one winner', () =>
    run(options, async (slow) => {
      const [etcd, reader] = [await connect(slow), await connect(slow, { leased: true })];
      await etcd.put('a', 'older');
      const { revision } = await etcd.put('a', 'old');
      const isSealed = await seal(slow, reader);
      const loss = await withEntries(etcd, () => race(etcd, revision - 1, 'lost'));
      expect(loss).toMatchObject({ succeeded: false, entries: 0 });
      expect(await isSealed()).toBe(true);
      expect(await reader.get('a').string()).toBe('old');
      const startMs = Date.now();
      const rivals = ['x', 'y', 'z'].map(async (value) => {
        const { succeeded } = await race(etcd, revision, value);
        expect(Date.now() - startMs).toBeGreaterThan(readLeaseLimits.msMax);
        return { succeeded, value, seen: await reader.get('a').string() };
      });
      const all = await Promise.all(rivals);
      const won = all.filter(({ succeeded }) => succeeded).map(({ value }) => value);
      for (const { seen } of all) expect([seen]).toEqual(won);
    }));

  it('records come from no old copy, although the client allows one', () =>
    run(options, async (slow) => {
      const [writer, etcd] = [records(await connect(slow)), await connect(slow, BOUNDED)];
      const db = records(etcd);
      const reads = [
        () => db.get(users, 'ann'),
        async (email: string) => (await db.find(users, 'email', email))?.value,
        async () => (await db.list(users)).records[0]?.value,
        async () => (await db.list(users, { index: 'email' })).records[0]?.value,
      ];
      await reachReplica(slow, etcd);
      for (const [visits, read] of reads.entries()) {
        const user = { email: `ann ${visits}`, visits };
        const { revision } = await etcd.getAll().response();
        await writer.put(users, 'ann', user);
        const copy = await etcd.get(`unread ${visits}`).response();
        expect(copy).toMatchObject({ source: 'replica', revision });
        expect(await read(user.email)).toEqual(user);
      }
    }));

  it('a wait for read leases does not look like an overloaded record', () =>
    run(options, async (slow) => {
      const binding = await boundGateway(slow, Etcd);
      const visitor = () => slow.site.client({ binding, leased: true, timeoutMs: 10_000 });
      const db = records(visitor());
      await db.put(users, 'ann', { email: 'ann 0', visits: 0 });
      await seal(slow, visitor());
      const startMs = Date.now();
      const visit = () =>
        records(visitor()).update(users, 'ann', (old) => {
          const visits = (old?.visits ?? 0) + 1;
          return { email: `ann ${visits}`, visits };
        });
      await Promise.all(Array.from({ length: 15 }, visit));
      expect(Date.now() - startMs).toBeGreaterThan(readLeaseLimits.msMax);
      const { records: all } = await db.list(users, { index: 'email' });
      expect(all).toEqual([{ id: 'ann', value: { email: 'ann 15', visits: 15 } }]);
    }));
});
