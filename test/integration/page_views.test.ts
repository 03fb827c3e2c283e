import { afterEach, describe, expect, it, vi } from 'vitest';
import { VIEWS } from '../../bench/cold/view_list.ts';
import type { Etcd } from '../../src/client/index.ts';
import { ANONYMOUS } from '../../src/shared/api/call.ts';
import { FEATURE_LEVEL } from '../../src/shared/config/features.ts';
import { limits } from '../../src/shared/config.ts';
import { Isolate } from '../../src/testing/platform/isolate.ts';
import { Store } from '../support/testing/pending_work.ts';
import { eventsOf, WAIT } from '../support/testing/rooms.ts';
import { releaseOf, Site } from '../support/testing/site.ts';

const release = await releaseOf();
const EVICTED_MS = 30_000;
const ROOT = { ...ANONYMOUS, admission: { role: 'root', issuedMs: null, expiresMs: null } };
const [RANGE, READ] = ['/v3/kv/range', '{"key":"YQ==","serializable":true}'];

afterEach(() => void vi.restoreAllMocks());

/** An evicted deployment with a root password, whose clients have a role. */
async function evicted(members: number, variables = {}) {
  const holds = vi.spyOn(Isolate.prototype, 'hold');
  const secured = { ALLOW_NONE_AUTHENTICATION: 'no', ETCD_ROOT_PASSWORD: 'secret' };
  const site = new Site(release, members, { ...secured, EDGETCD_CLUSTERS: 'off', ...variables });
  const etcd = site.client({ binding: site.roleBinding('root') });
  await site.hurry(etcd.put('a', 'first'));
  await site.clock.advance(EVICTED_MS);
  // A compaction flushes.
  await site.hurry(etcd.call('/v3/kv/compaction', { revision: 2 }));
  await site.clock.advance(EVICTED_MS);
  const spies = Array.from({ length: members }, (_, i) =>
    vi.spyOn(site.object(`m${i + 1}`).database, 'exec'),
  );
  /** @returns the rows that each member that has started writes, without the meter's samples */
  async function view(work: (etcd: Etcd) => PromiseLike<unknown>, tailMs = 300): Promise<string[]> {
    for (const spy of spies) spy.mockClear();
    await site.hurry(work(etcd));
    // Within one move of the clock, timers may be late.
    for (let ms = 0; ms < tailMs; ms += 10) await site.clock.advance(10);
    const isolates = [...new Set(holds.mock.contexts as Isolate[])];
    const billed = isolates.slice(1).filter(({ idleMs, isOver }) => idleMs === 0 && !isOver);
    expect(billed.length, `members that are billed ${tailMs} ms after the view`).toBe(0);
    await site.clock.advance(EVICTED_MS);
    return spies.flatMap(({ mock: { calls } }) => (calls.length > 0 ? [written(calls)] : []));
  }
  return Object.assign(site, { etcd, view });
}

function written(statements: readonly (readonly [string, ...unknown[]])[]): string {
  const names = statements.flatMap(([query, name]) => {
    const table = /(?:INTO|DELETE FROM) ([a-z]+)/.exec(query)?.[1];
    return table === undefined || name === 'usage' ? [] : [table === 'meta' ? name : table];
  });
  return names.join(' ');
}

/** The rows of one wake with so many batches. */
function wake(members: number, batches: number): string {
  const logs = Array(batches).fill('log').join(' ');
  return members === 1 ? logs : `hardState ${logs} leader`;
}

describe.each([1, 3])('a cold view of %i members', (members) => {
  it.each([
    ['put, get', 1],
    ['three puts', 3],
    ['put of the KV adapter', 1],
    ['put under a lock', 4],
  ] as const)('with %s has one short wake and no flush', async (name, batches) => {
    await using site = await evicted(members);
    expect(await site.view(VIEWS[name])).toEqual(Array(members).fill(wake(members, batches)));
    const reads = await site.view(async (etcd) => {
      expect(await etcd.get('a')).not.toBe('first');
      expect(await etcd.getAll().prefix('job/').count()).toBe(0);
    }, 30);
    expect(reads.join('')).toBe('');
  });

  it('with a get starts a bare majority, which writes and logs nothing', async () => {
    const log = vi.spyOn(console, 'info').mockReturnValue();
    await using site = await evicted(members, { ETCD_LOG_LEVEL: 'info' });
    expect(log).toHaveBeenCalled();
    log.mockClear();
    expect(await site.view(VIEWS.get)).toEqual(Array((members + 1) / 2).fill(''));
    expect(log).not.toHaveBeenCalled();
  });

  it('with a get writes nothing during the delay of features, and does not prolong it', async () => {
    await using site = await evicted(members, { EDGETCD_FEATURE_DELAY: '72h' });
    const level = async () => (await site.stub('m1').call(RANGE, READ, ROOT)).featureLevel;
    for (let day = 0; day < 3; day++) {
      expect((await site.view(VIEWS.get)).join('')).toBe('');
      await site.view(VIEWS.put, 6_000);
      expect(await site.hurry(level())).toBeLessThan(FEATURE_LEVEL);
      await site.clock.advance(24.2 * 3_600_000);
    }
    expect(await site.hurry(level())).toBe(FEATURE_LEVEL);
  });

  it('with puts at the pace of typing soon stays awake between them', async () => {
    // During the delay of features, a single member records each sleep too.
    await using site = await evicted(members, { EDGETCD_FEATURE_DELAY: '72h' });
    const typing = async (etcd: Etcd) => {
      for (let i = 0; i < 10; i++) {
        await etcd.put('a', 'x');
        await new Promise<void>((resolve) => site.clock.after(300, resolve));
      }
    };
    site.clock.lateMsMax = 0;
    const [rows = ''] = await site.view(typing, 1_500);
    expect(rows.match(/leader/g)?.length).toBeLessThanOrEqual(4);
  });

  it.each(['get', 'put'] as const)('with 30 times a %s leaves no socket open', async (name) => {
    await using site = await evicted(members);
    await site.view(async (etcd) => {
      for (let i = 0; i < 30; i++) await VIEWS[name](etcd);
    });
  });

  it('leaves no timer after a watched put, a large value or a login', async () => {
    await using site = await evicted(members);
    await using _watcher = await site.hurry(site.etcd.watch().key('a').create());
    await site.clock.advance(EVICTED_MS);
    await site.view(VIEWS.put);
    await site.view((etcd) => etcd.put('b', 'x'.repeat(1_000_000)).then(() => etcd.get('b')));
    await site.view(() => site.client({ auth: { username: 'root', password: 'secret' } }).get('a'));
  });

  it('flushes a lease that outlives it, and a transaction that reads much', async () => {
    await using site = await evicted(members);
    const grant = (etcd: Etcd) => etcd.lease(3_600, { keepalive: false }).grant();
    const fill = (etcd: Etcd) =>
      Promise.all(Array.from({ length: 200 }, (_, i) => etcd.put(`many/${i}`, 'v')));
    const scan = (etcd: Etcd) =>
      etcd.txn().then(etcd.getAll().prefix('many/'), etcd.put('a').value('b')).commit();
    for (const work of [grant, fill, scan]) expect((await site.view(work))[0]).toContain('state');
  });
});

it.each([
  ['beside a key that expires', 1, {}, {}],
  ['of a key that is overdue each time', 1, {}, { ttl_ms: 1_000 }],
  ['with backups', 1, { EDGETCD_BACKUP_INTERVAL: '24h' }, {}],
  ['with a retention', 2, { ETCD_AUTO_COMPACTION_RETENTION: '24h' }, {}],
])(
  'a cold put %s writes %i rows at a single member, and a get none',
  (_, rows, variables, fields) =>
    Store.run(release, { members: 1, variables }, async (store) => {
      const { slow } = store;
      const statements = vi.spyOn(slow.site.object('m1').database, 'exec');
      // Unlike the statements, this count has the alarms.
      const rowsOf = async (call: () => Promise<unknown>) => {
        const before = slow.rowsWritten;
        statements.mockClear();
        await call().then(() => slow.sleep(EVICTED_MS));
        const samples = statements.mock.calls.filter(
          ([query, name]) => query.includes('INTO') && name === 'usage',
        );
        return slow.rowsWritten - before - samples.length;
      };
      const [put, get] = [
        () => rowsOf(() => store.put(fields)),
        () => rowsOf(() => store.get({ key: btoa('far') })),
      ];
      // These give the task its time.
      for (const _ of [1, 2, 3]) await put();
      expect([await put(), await get(), await put(), await get()]).toEqual([rows, 0, rows, 0]);
    }),
);

it.each(['m1', 'm2', 'm3'])(
  'a cold put at %s is in the batch that opens the term',
  async (name) => {
    await using site = await evicted(3);
    const init = { method: 'POST', headers: { 'x-etcd-endpoint': name }, body: '{"key":"YQ=="}' };
    const rows = await site.view(() =>
      site.roleBinding('root').fetch('http://etcd/v3/kv/put', init),
    );
    // A follower writes its epoch before it forwards the put, and so before its vote.
    const forwards = (i: number) => i > 0 && name === `m${i + 1}`;
    expect(rows).toEqual([0, 1, 2].map((i) => (forwards(i) ? 'epoch ' : '') + wake(3, 1)));
  },
);

it('a watch that resumes after the end of a wake hears of a deadline in time', async () => {
  await using site = await evicted(1);
  // No sweep may delete the key instead.
  await site.clock.advance(limits.sweepMs - (site.clock.nowMs() % limits.sweepMs));
  const user = site.client({ auth: { username: 'root', password: 'secret' } });
  await site.hurry(user.put('watched', '', { ttl: 120 }));
  const events = await eventsOf(user, 'watched');
  await site.clock.advance(EVICTED_MS);
  const statements = vi.spyOn(site.object('m1').database, 'exec').mockClear();
  const asleep = () =>
    vi.waitFor(() => expect(written(statements.mock.calls)).toContain('leader'), WAIT);
  // The next instance checks the token of the watch only after it has recorded its sleep.
  const digest = crypto.subtle.digest.bind(crypto.subtle);
  vi.spyOn(crypto.subtle, 'digest').mockImplementation((...input) =>
    asleep().then(() => digest(...input)),
  );
  await site.etcd.put('a', 'second');
  await asleep();
  await site.clock.advance(122_000 - EVICTED_MS);
  await vi.waitFor(() => expect(events).toEqual(['delete watched']), WAIT);
});
