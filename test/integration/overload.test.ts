import { EventEmitter, once } from 'node:events';
import { setTimeout as sleep } from 'node:timers/promises';
import { describe, expect, it, vi } from 'vitest';
import type { Etcd } from '../../src/client/index.ts';
import { ANONYMOUS } from '../../src/shared/api/call.ts';
import { EARLY_HEAD, encodeStreamCall } from '../../src/shared/api/stream_call.ts';
import { releaseOf, Site, THIS_CHECKOUT } from '../support/testing/site.ts';
import { SlowSite } from '../support/testing/slow_site.ts';

const ROOT = { auth: { username: 'root', password: 'secret' } };
const KEYS = 2_000;
const SMALL_SLICES = { sliceRows: 256, scanPageRowsMax: 32, overlayRowsMax: 128 };

const times = <T>(length: number, work: (i: number) => T) =>
  Array.from({ length }, (_, i) => work(i));

async function open(limits = {}, variables = {}, members = 1) {
  const release = await releaseOf(THIS_CHECKOUT, undefined, limits);
  const site = new Site(release, members, { ETCD_ROOT_PASSWORD: 'secret', ...variables });
  await site.hurry(site.client(ROOT).get('a'));
  await site.clock.advance(2_000);
  return site;
}

/** The rows that the member reads until it has nothing left to do. */
async function rowsOf(site: Site, work: () => PromiseLike<unknown>): Promise<number> {
  using exec = vi.spyOn(site.object('m1').database, 'exec');
  await site.hurry(work());
  await site.clock.advance(5_000);
  return exec.mock.results.reduce((sum, { value }) => sum + value.rowsRead, 0);
}

/** A client that records the paths of its requests. */
function recording(site: Site, paths: string[]): () => Etcd {
  const fetch: Site['binding']['fetch'] = (input, init) => {
    paths.push(new URL(String(input)).pathname);
    return site.binding.fetch(input, init);
  };
  const binding = { fetch };
  return () => site.client({ ...ROOT, binding });
}

describe.each(['fetch', 'session'] as const)('long reads by %s', (transport) => {
  async function filled() {
    const site = await open(SMALL_SLICES);
    const etcd = site.client({ ...ROOT, transport });
    for (let at = 0; at < KEYS; at += 50) {
      const puts = times(50, (i) => etcd.put(`k/${((at + i) * 37) % KEYS}`).value('v'));
      await site.hurry(
        etcd
          .txn()
          .then(...puts)
          .commit(),
      );
    }
    const newest = (i: number, options = {}) =>
      etcd
        .getAll()
        .prefix('k/')
        .sort('Mod', 'Descend')
        .limit(1 + (i % 4))
        .options(options)
        .keys();
    return { site, etcd, newest, [Symbol.asyncDispose]: () => site[Symbol.asyncDispose]() };
  }

  it('cost the same together as one after another', async () => {
    await using rig = await filled();
    const alone = await rowsOf(rig.site, () => rig.newest(0));
    const all = () => Promise.all([rig.etcd.get('a'), ...times(8, rig.newest)]);
    expect(alone).toBeGreaterThan(KEYS / 2);
    expect(await rowsOf(rig.site, all)).toBeLessThan(8.4 * alone);
  });

  it('end at their deadline', async () => {
    await using rig = await filled();
    const all = () => Promise.allSettled(times(60, (i) => rig.newest(i, { timeoutMs: 20 })));
    expect(await rowsOf(rig.site, all)).toBeLessThan(4 * KEYS);
  });

  it('end when their callers leave', async () => {
    await using rig = await filled();
    const left = new AbortController();
    const read = (i: number) => rig.newest(i, { signal: left.signal }).then(() => left.abort());
    expect(await rowsOf(rig.site, () => Promise.allSettled(times(60, read)))).toBeLessThan(
      6 * KEYS,
    );
  });
});

it.each(['lock', 'election'])(
  'a contender of a %s reads no more in a longer queue',
  async (kind) => {
    await using site = await open({ overlayCommandsMax: 16 });
    const tokens: number[] = [];
    const visit = async (name: string) => {
      const etcd = site.client(ROOT);
      await using won = await (kind === 'lock'
        ? etcd.lock(name).acquire()
        : etcd.election(name).campaign(''));
      tokens.push(won.fencingToken);
    };
    const rowsEach = async (length: number) =>
      (await rowsOf(site, () => Promise.all(times(length, () => visit(`${length}`))))) / length;
    expect(await rowsEach(400)).toBeLessThan(1.5 * (await rowsEach(50)));
    expect(tokens).toEqual([...new Set(tokens)].sort((a, b) => a - b));
  },
);

/** Whether the queue of `a` tells a contender to ask again. */
async function isPutOff(site: Site, timeoutMs: number): Promise<boolean | undefined> {
  const request = { TTL: 60, contender: { name: Uint8Array.of(97), timeoutMs } };
  return (await site.hurry(site.client(ROOT).call('/v3/lease/grant', request))).mayRetry;
}

/** Three contenders wait behind a holder, and a handover takes 10 s. */
async function crowded(kind: string) {
  const site = await open({ crowdWaitersMin: 2 });
  const enter = (etcd: Etcd, timeoutMs = 0) =>
    kind === 'lock'
      ? etcd.lock('a').ttl(3_600).acquire({ timeoutMs })
      : etcd.election('a', 3_600).campaign('', { timeoutMs });
  const etcd = site.client(ROOT);
  const winners: AsyncDisposable[] = [];
  for (let i = 0; i < 7; i++)
    enter(etcd).then(
      (won) => winners.push(won),
      () => {},
    );
  for (const at of [0, 1, 2]) {
    await site.clock.advance(10_000);
    await winners[at]?.[Symbol.asyncDispose]();
  }
  await site.clock.advance(100);
  expect(winners).toHaveLength(4);
  return { site, etcd, enter, winners, [Symbol.asyncDispose]: () => site[Symbol.asyncDispose]() };
}

it.each(['lock', 'election'])('a contender that a %s has put off asks again', async (kind) => {
  await using rig = await crowded(kind);
  const { site, enter, winners } = rig;
  const paths: string[] = [];
  const fetch: Site['binding']['fetch'] = async (input, init) => {
    const response = await site.binding.fetch(input, init);
    if (paths.push(new URL(String(input)).pathname) !== 2) return response;
    for (let at = 3; at < 7; at++) {
      await vi.waitUntil(() => winners[at], { interval: 1, timeout: 10_000 });
      await winners[at]?.[Symbol.asyncDispose]();
    }
    return response;
  };
  await using _ = await enter(site.client({ ...ROOT, binding: { fetch } }), 10_000);
  expect(paths.slice(1, 3)).toEqual(['/v3/lease/grant', '/v3/lease/grant']);
});

it.each(['lock', 'election'])('an overloaded %s refuses by one call', async (kind) => {
  await using rig = await crowded(kind);
  const { site, etcd, enter } = rig;
  expect(await isPutOff(site, 10_000)).toBe(true);
  await site.clock.advance(5_000);
  const paths: string[] = [];
  await expect(enter(recording(site, paths)(), 10_000)).rejects.toMatchObject({
    message: expect.stringContaining('outlasts the timeout'),
    outcome: 'none',
  });
  expect(paths.filter((path) => !path.includes('/auth/'))).toEqual(['/v3/lease/grant']);
  expect((await etcd.call('/v3/lease/leases', {})).leases).toHaveLength(4);
});

// The lock passes twice a second. Twenty waiters would fit the timeout, and eight two fifths of it.
// A contender that was put off asks again after a pause, so the clients need virtual time too.
it('an overloaded lock keeps its queue short, and serves each contender that it admits', async () => {
  const crowdWaitersMin = 12;
  const release = await releaseOf(THIS_CHECKOUT, undefined, { crowdWaitersMin });
  const variables = { ETCD_ROOT_PASSWORD: 'secret' };
  await SlowSite.run(
    release,
    { members: 1, variables, conditions: { syncMs: 0 } },
    async (slow) => {
      slow.gatewayMs = 0;
      const paths: string[] = [];
      const client = recording(slow.site, paths);
      const etcd = slow.site.client(ROOT);
      await etcd.get('a');
      const holders: AsyncDisposable[] = [];
      const lengths: number[] = [];
      let served = 0;
      for (let tick = 0; tick < 80; tick++) {
        if (tick === 50) [paths.length, lengths.length, served] = [0, 0, 0];
        for (let i = 0; i < 3; i++) {
          const lock = client().lock('a').ttl(3_600).acquire({ timeoutMs: 10_000 });
          lock.then((won) => holders.push(won)).catch(() => {});
          await slow.sleep(166);
        }
        lengths.push(await etcd.getAll().prefix('a/').count());
        for (const holder of holders.splice(0)) {
          await holder[Symbol.asyncDispose]();
          served++;
        }
      }
      expect(served).toBe(30);
      expect(Math.max(...lengths)).toBeLessThanOrEqual(crowdWaitersMin + 1);
      expect(paths.filter((path) => path === '/v3/lock/lock').length).toBeLessThanOrEqual(
        served + 1,
      );
    },
  );
});

it('a crowd checks its queue a few at a time, and soon learns of data that blocks it', async () => {
  const variables = { ETCD_ROOT_PASSWORD: 'secret' };
  await SlowSite.run(await releaseOf(), { members: 1, variables }, async (slow) => {
    const paths: string[] = [];
    const client = recording(slow.site, paths);
    const etcd = client();
    await etcd.lock('held').acquire();
    await etcd.put('blocked/data', 'v');
    const contend = (name: string) => client().lock(name).acquire({ timeoutMs: 4_000 });
    const crowd = (name: string) => Promise.all(times(100, () => contend(name).catch(String)));
    // Until a check has found only contenders, data may block the queue, and all of them check.
    void contend('held').catch(String);
    await slow.sleep(1_100);
    paths.length = 0;
    await crowd('held');
    expect(paths.filter((path) => path === '/v3/kv/range').length).toBeLessThanOrEqual(80);
    for (const error of await crowd('blocked')) expect(error).toContain('blocked/data');
  });
});

it('a lock forgets the pace of an earlier overload, although its queue was never empty', async () => {
  await using site = await open({ crowdWaitersMin: 12 });
  site.clock.lateMsMax = 0;
  let holdMs = 1_000;
  const visit = async (timeoutMs: number) => {
    const lock = await site.client(ROOT).lock('a').ttl(3_600).acquire({ timeoutMs });
    await new Promise<void>((resolve) => site.clock.after(holdMs, resolve));
    await lock.release();
  };
  let isOver = false;
  const workers = Array.from({ length: 3 }, async () => {
    while (!isOver) await visit(0);
  });
  const crowd = Array.from({ length: 24 }, () => visit(0));
  await site.clock.advance(5_500);
  expect(await isPutOff(site, 5_000)).toBe(true);
  await site.hurry(Promise.all(crowd));
  holdMs = 20;
  await site.clock.advance(1_100);
  const burst = [];
  for (let i = 0; i < 40; i++) {
    burst.push(visit(10_000).then(() => 'served', String));
    await site.clock.advance(2);
  }
  expect(new Set(await site.hurry(Promise.all(burst)))).toEqual(new Set(['served']));
  isOver = true;
  await site.hurry(Promise.all(workers));
});

// Until then a call takes one of the six connections of its request, and may block the release.
it.each(['lock/lock', 'election/campaign'])(
  'a waiter of %s gets its head at once',
  async (path) => {
    await using site = new Site(await releaseOf());
    const etcd = site.client();
    const held = await site.hurry(etcd.lock('a').acquire());
    const call = { delivery: 'wait', path: `/v3/${path}`, context: ANONYMOUS } as const;
    const init = {
      method: 'POST',
      body: '{"name":"YQ=="}',
      headers: new Headers([[...EARLY_HEAD]]),
    };
    const head = vi.fn((response: Response) => response.json());
    const reply = site.stub('m1').fetch(encodeStreamCall(call, init)).then(head);
    await site.clock.advance(100);
    expect(head).toHaveBeenCalled();
    await held.release();
    expect(await reply).toMatchObject({ status: 200 });
  },
);

describe('updates of one key', () => {
  it('all take effect, after a few attempts each', async () => {
    await using site = await open();
    const paths: string[] = [];
    const client = recording(site, paths);
    await Promise.all(times(20, () => client().update('n', (kv) => Number(kv?.string() ?? 0) + 1)));
    expect(await client().get('n')).toBe('20');
    expect(paths.filter((path) => path === '/v3/kv/txn').length).toBeLessThan(5 * 20);
  });

  it('do not wait for one that has met a conflict', async () => {
    await using site = await open();
    const etcd = site.client(ROOT);
    const events = new EventEmitter().setMaxListeners(0);
    const nothingAfter = (name: string) => once(events, name).then(() => undefined);
    const slow = etcd.update('n', (kv) => {
      if (!kv) return etcd.put('n', 'first').then(() => 'second');
      events.emit('repeated');
      return nothingAfter('all run');
    });
    await once(events, 'repeated');
    let running = 0;
    const meet = () => (++running < 20 ? nothingAfter('all run') : void events.emit('all run'));
    await Promise.all(times(20, () => etcd.update('n', meet, { timeoutMs: 10_000 })));
    expect((await slow)?.string()).toBe('first');
  });
});

describe('a crowd of logins', () => {
  const FEW_TOKENS = { authTokensPerUserMax: 8, authTokensCrowd: 4 };
  const post = (site: Site, path: string, body: object, token = '') => {
    const init = {
      method: 'POST',
      body: JSON.stringify(body),
      headers: token ? { authorization: token } : {},
    };
    return site.hurry(site.binding.fetch(`http://etcd/v3/${path}`, init));
  };
  const logIn = async (site: Site, password = 'secret') => {
    const response = await post(site, 'auth/authenticate', { name: 'root', password });
    return ((await response.json()) as { token?: string }).token;
  };
  const isValid = async (site: Site, token = '') =>
    (await post(site, 'kv/range', { key: 'YQ==' }, token)).ok;

  async function crowded() {
    const site = await open(FEW_TOKENS);
    const tokens: (string | undefined)[] = [];
    for (let i = 0; i < 12; i++) tokens.push(await logIn(site));
    return { site, tokens, [Symbol.asyncDispose]: () => site[Symbol.asyncDispose]() };
  }

  it('replaces no token that is in use', async () => {
    await using rig = await crowded();
    for (const token of rig.tokens) expect(await isValid(rig.site, token)).toBe(true);
    // The client that has founded the cluster holds a token too.
    expect(new Set(rig.tokens).size).toBe(FEW_TOKENS.authTokensCrowd - 1);
  });

  it('shares a token only while that is young', async () => {
    await using rig = await crowded();
    await rig.site.clock.advance(30_000);
    expect(rig.tokens).not.toContain(await logIn(rig.site));
  });

  it('needs the current password', async () => {
    await using rig = await crowded();
    const { site, tokens } = rig;
    expect(await logIn(site, 'wrong')).toBeUndefined();
    await post(site, 'auth/user/changepw', { name: 'root', password: 'new' }, tokens[0]);
    expect(await logIn(site)).toBeUndefined();
    expect(await isValid(site, await logIn(site, 'new'))).toBe(true);
    expect(await isValid(site, tokens.at(-1))).toBe(false);
  });
});

it('watchers return one after another after a deploy', async () => {
  await using site = await open({ promptSessionsMax: 2, sessionReturnMs: 60_000 });
  const paths: string[] = [];
  const client = recording(site, paths);
  const events: Promise<unknown>[] = [];
  for (let i = 0; i < 5; i++) {
    events.push((await client().watch().key('a').create())[Symbol.asyncIterator]().next());
  }
  paths.length = 0;
  site.object('m1').end();
  await site.client(ROOT).put('a', '1');
  await events[0];
  for (let returned = 2; returned <= 5; returned++) {
    await events[returned - 1];
    expect(paths.filter((path) => path.endsWith('/session'))).toHaveLength(returned);
    await site.clock.advance(60_000);
  }
});

it('a returning watcher waits for its slow connection, and opens no other', async () => {
  await using site = await open({ promptSessionsMax: 0 });
  let sessions = 0;
  const fetch: Site['binding']['fetch'] = async (input, init) => {
    // Longer than the usual timeouts of a connection and of a watch.
    if (String(input).includes('/session') && ++sessions > 1) await sleep(11_000);
    return site.binding.fetch(input, init);
  };
  const etcd = site.client({ ...ROOT, binding: { fetch } });
  const event = (await etcd.watch().key('a').create())[Symbol.asyncIterator]().next();
  site.object('m1').end();
  await site.client(ROOT).put('a', '1');
  await event;
  expect(sessions).toBe(2);
}, 30_000);

describe('a keepalive and a release pass', () => {
  it.each([
    ['a full queue of writes', { pendingProposalsMax: 8 }, {}],
    ['the limit on requests', {}, { requestsPerSecond: 8 }],
  ])('%s', async (_, own, limits) => {
    await using site = new Site(await releaseOf(THIS_CHECKOUT, undefined, own));
    await site.hurry(site.client().clusters.create('a', { limits, members: 3 }));
    const post = async (path: string, body: object) => {
      const init = {
        method: 'POST',
        body: JSON.stringify(body),
        headers: { 'x-etcd-endpoint': 'm1' },
      };
      const response = await site.binding.fetch(`http://etcd/clusters/a/v3/${path}`, init);
      await response.text();
      return response.status;
    };
    for (const ID of [1, 2]) await site.hurry(post('lease/grant', { ID, TTL: 60 }));
    const writes = times(40, () => post('lease/grant', { TTL: 60 }));
    const urgent = [
      post('lease/keepalive', { ID: 1 }),
      post('lease/revoke', { ID: 2 }),
      post('lock/unlock', { key: 'YQ==' }),
      post('election/resign', { leader: { key: 'YQ==', rev: 1 } }),
    ];
    expect(await site.hurry(Promise.all(urgent))).toEqual([200, 200, 200, 200]);
    expect(await site.hurry(Promise.all(writes))).toContain(429);
  });

  it('the limit on streams', async () => {
    await using site = await open({}, { ETCD_MAX_CONCURRENT_STREAMS: '1' });
    const etcd = site.client({ ...ROOT, transport: 'fetch', timeoutMs: 5_000 });
    await using _ = await etcd.watch().key('a').create();
    expect(await etcd.lease(60).keepaliveOnce()).toBe(60);
  });
});
