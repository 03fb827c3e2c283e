import { expect, it } from 'vitest';
import { Code, Etcd } from '../../src/client/index.ts';
import { boundGateway, boundSite, visitBusyKey } from '../support/testing/busy_key.ts';
import { run } from '../support/testing/stalls.ts';

it.each([1, 3])('an overloaded key goes on changing, and refuses the excess (%i)', (members) =>
  run(boundSite(members), async (slow) => {
    const load = { perSecond: 80, seconds: 3, tripsMs: [10, 60], callMs: 1, timeoutMs: 1_500 };
    const { visits, served, unknown, getMsP90, rows } = await visitBusyKey(slow, Etcd, load);
    const refused = visits.filter(({ error }) => error?.code === Code.aborted);
    expect(refused.length).toBeGreaterThan(visits.length / 5);
    expect(refused[0]?.error?.message).toContain('increment()');
    expect(served.length).toBeGreaterThan(12 * load.seconds);
    expect(unknown).toBeLessThan(visits.length / 100);
    expect(getMsP90).toBeLessThan(150);
    expect(rows / members).toBeLessThan(1.5 * served.length);
  }),
);

it('a burst at a token bucket ends soon after the bucket is empty', () =>
  run(boundSite(1), async (slow) => {
    const binding = await boundGateway(slow, Etcd);
    await new Etcd({ binding }).put('tokens', 3);
    const startMs = Date.now();
    const take = async () => {
      await slow.sleep(0);
      await new Etcd({ binding }).update('tokens', (kv) =>
        kv?.number() ? kv.number() - 1 : undefined,
      );
    };
    await Promise.all(Array.from({ length: 60 }, take));
    expect(Date.now() - startMs).toBeLessThan(400);
  }));

it('a lost transaction needs the permission for its write, and writes no row', () =>
  run(boundSite(1), async (slow) => {
    const root = slow.site.client({ binding: await boundGateway(slow, Etcd) });
    await root.auth.role('reader').create();
    await root.auth.role('reader').grant('Read', { key: 'a' });
    await root.auth.user('ann').create('her password');
    await root.auth.user('ann').addRole('reader');
    const reader = slow.site.client({ auth: { username: 'ann', password: 'her password' } });
    const { revision } = await root.put('a', '1');
    await root.put('a', '2');
    const lose = (etcd: Etcd) =>
      etcd.if('a', 'Mod', '==', revision).then(etcd.put('a').value('3')).commit();
    expect(await reader.get('a').string()).toBe('2');
    await expect(lose(reader)).rejects.toMatchObject({ code: Code.permissionDenied });
    await slow.sleep(60_000);
    const before = slow.rowsWritten;
    expect(await lose(root)).toMatchObject({ succeeded: false });
    expect(slow.rowsWritten).toBe(before);
  }));

it('a transaction loses to a deadline, and its reply has the revision of the deletion', () =>
  run(boundSite(3), async (slow) => {
    const etcd = slow.site.client({ binding: await boundGateway(slow, Etcd) });
    const { revision } = await etcd.put('a', '1', { ttl: 20 });
    await slow.sleep(20_001);
    const txn = etcd.if('a', 'Mod', '==', revision).then(etcd.put('a').value('2'));
    expect(await txn.commit()).toMatchObject({ succeeded: false, revision: revision + 1 });
    expect(await etcd.get('a').string()).toBeNull();
  }));

it('each visitor of a burst gets a seat, or learns that none is left', () =>
  run(boundSite(1), async (slow) => {
    const binding = await boundGateway(slow, Etcd, 80);
    const visit = async (_: unknown, i: number) => {
      await slow.sleep(2 * i);
      const take = (sold = 0) => (sold < 30 ? sold + 1 : undefined);
      return (await new Etcd({ binding }).update('sold', (kv) => take(kv?.number())))?.number();
    };
    const seats = await Promise.all(Array.from({ length: 300 }, visit));
    expect(new Set(seats).size).toBe(30);
  }));

it('a loser has its reply with the winner, and so an equal chance in the next race', () =>
  run({ ...boundSite(3), peerMs: 80 }, async (slow) => {
    const etcd = slow.site.client({ binding: await boundGateway(slow, Etcd) });
    const { revision } = await etcd.put('a', '1');
    const swap = async (afterMs: number) => {
      await slow.sleep(afterMs);
      const txn = etcd.if('a', 'Mod', '==', revision).then(etcd.put('a').value('2'));
      return { succeeded: (await txn.commit()).succeeded, atMs: Date.now() };
    };
    const [winner, loser] = await Promise.all([swap(0), swap(5)]);
    expect([winner.succeeded, loser.succeeded]).toEqual([true, false]);
    expect(loser.atMs - winner.atMs).toBeLessThan(20);
  }));

it.each([4, 20])('three loops share a key, with members %i ms apart', (peerMs) =>
  run({ ...boundSite(3), peerMs }, async (slow) => {
    const binding = await boundGateway(slow, Etcd, 6);
    const loop = async () => {
      const etcd = new Etcd({ binding });
      let wins = 0;
      for (let i = 0; i < 20; i++) {
        const revision = (await etcd.get('other').kv())?.modRevision ?? 0;
        const swap = etcd.if('other', 'Mod', '==', revision).then(etcd.put('other'));
        if ((await swap.commit()).succeeded) wins++;
      }
      return wins;
    };
    const lastIndex = async () =>
      (await new Etcd({ binding }).call('/v3/maintenance/status', {})).raftIndex;
    const before = await lastIndex();
    const wins = await Promise.all([loop(), loop(), loop()]);
    expect(Math.min(...wins)).toBeGreaterThan(1);
    // A read answers each loser, so only the wins take the log.
    expect((await lastIndex()) - before).toBe(wins.reduce((a, b) => a + b));
  }),
);

it('a key that becomes overdue while a loser waits lets no second swap win', () =>
  run(boundSite(1), async (slow) => {
    const etcd = slow.site.client({ binding: await boundGateway(slow, Etcd) });
    const { revision } = await etcd.put('a', '1', { expiresAt: Date.now() + 3_000 });
    const swap = () =>
      etcd.if('a', 'Mod', '==', revision).then(etcd.put('a').value('2').ignoreLease()).commit();
    await slow.sleep(2_500);
    slow.stall('m1', 1_000);
    const replies = await Promise.all([swap(), slow.sleep(20).then(swap)]);
    expect(replies).toMatchObject([{ succeeded: true }, { succeeded: false }]);
    expect(await etcd.get('a').string()).toBeNull();
  }));
