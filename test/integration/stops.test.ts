import { expect, it, onTestFinished } from 'vitest';
import { releaseOf, Site } from '../support/testing/site.ts';

it.each([
  [1, 'fetch'],
  [3, 'fetch'],
  [3, 'session'],
] as const)(
  '%i members that stop amid calls by %s leave no unhandled error',
  async (members, transport) => {
    const unhandled: unknown[] = [];
    const note = (error: unknown) => unhandled.push(error);
    process.on('unhandledRejection', note);
    onTestFinished(() => void process.off('unhandledRejection', note));
    await using site = new Site(await releaseOf(), members, { ETCD_ROOT_PASSWORD: 'secret' });
    const client = () => site.client({ auth: { username: 'root', password: 'secret' }, transport });
    const holder = client();
    await site.hurry(holder.lock('job').ttl(3_600).acquire());
    for (const ms of [0, 1, 4, 20, 8_000]) {
      const { revision } = await site.hurry(holder.put('a', '1'));
      const etcd = client();
      const calls = Promise.allSettled([
        etcd.lock('job').acquire(),
        etcd.election('job').campaign(''),
        etcd.election('other').observe().next(),
        etcd.watch().prefix('none/').json().next(),
        etcd.lease(2).put('b', '1'),
        etcd.put('c', '1', { ttl: 1 }),
        etcd.maintenance.compact(revision, { physical: true }),
        etcd.call('/v3/auth/authenticate', { name: 'root', password: 'secret' }),
      ]);
      await site.clock.advance(ms);
      for (let i = 1; i <= members; i++) site.object(`m${i}`).end();
      etcd.close();
      await calls;
    }
    expect(await site.hurry(holder.get('a'))).toBe('1');
    expect(unhandled).toEqual([]);
  },
);
