import { describe, expect, it, vi } from 'vitest';
import type { Etcd } from '../../src/client/index.ts';
import { must } from '../../src/shared/lib/assert.ts';
import { nightlyIf } from '../support/cases.ts';
import { OPERATOR_TOKEN } from '../support/testing/site.ts';
import type { SlowSite } from '../support/testing/slow_site.ts';
import { founded, putsAndGets, run, STALL_MS } from '../support/testing/stalls.ts';

/** The longest time without a reply, as Guarantees states it. */
const GAP_MS_MAX = 3_000;
const SESSION_GAP_MS_MAX = 5_000;
const PASSWORD = 'the-password-of-root';
const CLOSED = {
  ETCD_ROOT_PASSWORD: PASSWORD,
  ALLOW_NONE_AUTHENTICATION: '',
  EDGETCD_CLUSTERS: 'on',
};
const ROOT = { auth: { username: 'root', password: PASSWORD } };

function post({ site }: SlowSite, path: string, body: object, headers = {}): Promise<Response> {
  const init = { method: 'POST', body: JSON.stringify(body), headers };
  return site.binding.fetch(`http://etcd${path}`, init);
}

describe.each(['fetch', 'session'] as const)('by %s', (transport) => {
  const gapMsMax = transport === 'fetch' ? GAP_MS_MAX : SESSION_GAP_MS_MAX;

  for (const place of [0, 1, 2]) {
    const when = nightlyIf(transport === 'fetch' && place > 0);
    it(`a lock and its app outlast a stall of member ${place}`, when, () =>
      run({ variables: CLOSED }, async (slow) => {
        const { etcd, members } = await founded(slow, { ...ROOT, transport });
        const lock = await slow.site
          .client({ ...ROOT, transport })
          .lock('lock')
          .ttl(10)
          .acquire();
        slow.stall(members[place] ?? '', STALL_MS);
        expect(await slow.gapMs(STALL_MS + 12_000, putsAndGets(etcd))).toBeLessThan(gapMsMax);
        expect(lock.signal.aborted).toBe(false);
        expect(await etcd.getAll().prefix('lock').count()).toBe(1);
      }),
    );
  }

  for (const place of [0, 2]) {
    const when = nightlyIf(place > 0);
    it(`so they do in a named cluster, at member ${place}`, when, () =>
      run({ variables: CLOSED }, async (slow) => {
        const headers = { authorization: `Bearer ${OPERATOR_TOKEN}` };
        const init = { method: 'PUT', body: '{"members":3}', headers };
        expect((await slow.site.binding.fetch('http://etcd/clusters/a', init)).ok).toBe(true);
        const options = { ...ROOT, transport, cluster: 'a' };
        const { etcd, members } = await founded(slow, options);
        const lock = await slow.site.client(options).lock('lock').ttl(10).acquire();
        slow.stall(members[place] ?? '', STALL_MS);
        expect(await slow.gapMs(STALL_MS + 12_000, putsAndGets(etcd))).toBeLessThan(gapMsMax);
        expect(lock.signal.aborted).toBe(false);
      }),
    );
  }

  for (const place of [0, 2]) {
    const when = nightlyIf(transport === 'fetch' && place > 0);
    it(`a lock without other calls outlasts a stall of member ${place}`, when, () =>
      run({}, async (slow) => {
        const { etcd, members } = await founded(slow, { transport });
        const lock = await etcd.lock('lock').ttl(10).acquire();
        await slow.sleep(15_000);
        slow.stall(members[place] ?? '', STALL_MS);
        await slow.site.client().put('key', 'the write that stalls');
        await slow.sleep(STALL_MS + 12_000);
        expect(lock.signal.aborted).toBe(false);
        expect(await etcd.getAll().prefix('lock').count()).toBe(1);
      }),
    );
  }

  it.each([0, 1])('a waiter gets the lock while member %i stalls, and leaves no key', (place) =>
    run({}, async (slow) => {
      const { etcd, members } = await founded(slow, { transport });
      const held = await etcd.lock('lock').ttl(10).acquire();
      const waiter = slow.site.client({ transport }).lock('lock').ttl(10).acquire();
      await slow.sleep(90_000);
      const startMs = Date.now();
      slow.stall(members[place] ?? '', STALL_MS);
      await held.release();
      const next = await waiter;
      expect(Date.now() - startMs).toBeLessThan(8_000);
      await slow.sleep(STALL_MS + 5_000);
      expect([next.signal.aborted, await etcd.getAll().prefix('lock').count()]).toEqual([false, 1]);
      await next.release();
      await slow.sleep(3_000);
      expect(await etcd.getAll().prefix('lock').count()).toBe(0);
    }),
  );
});

it.each([0, 1, 2])('new isolates are served while member %i stalls', (place) =>
  run({ variables: CLOSED }, async (slow) => {
    const { etcd, members } = await founded(slow, ROOT);
    slow.stall(members[place] ?? '', STALL_MS);
    await etcd.put('key', 'the write that stalls');
    const call = (i: number) => {
      slow.forget();
      return putsAndGets(etcd)(i);
    };
    expect(await slow.gapMs(STALL_MS, call)).toBeLessThan(GAP_MS_MAX);
  }),
);

/** Stalls m1 as a follower. A new isolate asks it first. */
async function stallFirstMember(slow: SlowSite, etcd: Etcd): Promise<void> {
  const { members } = await etcd.call('/v3/cluster/member/list', {});
  const targetID = `${members.find(({ name }) => name === 'm2')?.ID}`;
  const [leader] = await slow.roles(etcd);
  await post(
    slow,
    '/v3/maintenance/transfer-leadership',
    { targetID },
    { 'x-etcd-endpoint': leader },
  );
  await slow.sleep(1_000);
  slow.stall('m1', STALL_MS);
  await post(slow, '/v3/kv/put', { key: 'YQ==' }, { 'x-etcd-endpoint': 'm2' });
  slow.forget();
}

it('a lock that was released does not come back when the stall ends', () =>
  run({}, async (slow) => {
    const { etcd } = await founded(slow);
    const { ID } = (await (await post(slow, '/v3/lease/grant', { TTL: 600 })).json()) as never;
    await stallFirstMember(slow, etcd);
    const locked = await post(slow, '/v3/lock/lock', { name: btoa('lock'), lease: ID });
    const { key } = (await locked.json()) as never;
    expect((await post(slow, '/v3/lock/unlock', { key })).status).toBe(200);
    await slow.sleep(2 * STALL_MS);
    expect(await etcd.getAll().prefix('lock').count()).toBe(0);
  }));

describe('a waiter at a lock', () => {
  it('that has given up causes no probes', () =>
    run({}, async (slow) => {
      const { etcd } = await founded(slow, { transport: 'fetch' });
      await using _ = await etcd.lock('job').ttl(3_600).acquire();
      await expect(etcd.lock('job').acquire({ timeoutMs: 3_000 })).rejects.toThrow('deadline');
      slow.calls.length = 0;
      await slow.sleep(30_000);
      expect(slow.calls.filter(({ method }) => method === 'late')).toEqual([]);
    }));

  const name = btoa('lock');
  async function lock(slow: SlowSite, headers = {}) {
    const { ID } = (await (await post(slow, '/v3/lease/grant', { TTL: 600 })).json()) as never;
    return () =>
      post(slow, '/v3/lock/lock', { name, lease: ID }, headers).then(async ({ body }) => {
        const chunks: Uint8Array[] = [];
        const read = new WritableStream({ write: (chunk) => void chunks.push(chunk) });
        // The body of a late error breaks off.
        await body?.pipeTo(read).catch(() => {});
        return JSON.parse(`${Buffer.concat(chunks)}`) as { key?: string; message?: string };
      });
  }

  it.each([6_000, STALL_MS])('ends at its deadline, with a stall of %i ms before it', (stallMs) =>
    run({}, async (slow) => {
      const { etcd, leader } = await founded(slow);
      await etcd.lock('lock').acquire();
      const startMs = Date.now();
      const waiting = (await lock(slow, { 'grpc-timeout': '30S' }))();
      await slow.sleep(20_000);
      slow.stall(leader, stallMs);
      await etcd.put('key', 'the write that stalls');
      expect((await waiting).message).toBe('context deadline exceeded');
      expect(Date.now() - startMs).toBeLessThan(31_500);
      await slow.sleep(STALL_MS);
      expect(await etcd.getAll().prefix('lock').count()).toBe(1);
    }),
  );

  it('leaves no key at its deadline, although the member of its second attempt was reset', () =>
    run({}, async (slow) => {
      const { etcd, leader } = await founded(slow);
      await etcd.lock('lock').ttl(600).acquire();
      const waiting = (await lock(slow, { 'grpc-timeout': '40S' }))();
      await slow.sleep(2_000);
      slow.calls.length = 0;
      slow.stall(leader, 6_000);
      await etcd.put('key', 'the write that stalls');
      await slow.sleep(12_000);
      const isWaiter = (value: unknown) => (value as Request).url?.includes('/wait/');
      const second = slow.calls.find(({ values }) => isWaiter(values[0] ?? {}));
      slow.site.object(must(second, 'a second attempt').object.replace('edgetcd/', '')).end();
      expect((await waiting).message).toBe('context deadline exceeded');
      await slow.sleep(2_000);
      expect(await etcd.getAll().prefix('lock').count()).toBe(1);
    }));

  it.each(['leader', 'follower'])('keeps its place if its first attempt fails at a %s', (role) =>
    run({}, async (slow) => {
      const { etcd, leader } = await founded(slow);
      const held = await etcd.lock('lock').acquire();
      const [second, third] = [await lock(slow), await lock(slow)];
      if (role === 'leader') slow.stall(leader, 12_000);
      else await stallFirstMember(slow, etcd);
      const waiting = second();
      await slow.sleep(STALL_MS + 5_000);
      const last = third();
      await slow.sleep(1_000);
      await held.release();
      const { key } = await waiting;
      expect(await etcd.getAll().prefix('lock').count()).toBe(2);
      await post(slow, '/v3/lock/unlock', { key });
      expect(await last).toHaveProperty('key');
    }),
  );

  it.each(['fetch', 'session'] as const)('joins again when its key is gone: %s', (transport) =>
    run({}, async (slow) => {
      const { etcd } = await founded(slow, { transport });
      const held = await etcd.lock('lock').acquire();
      const waiting = etcd.lock('lock').acquire();
      await slow.sleep(5_000);
      const keys = () => etcd.getAll().prefix('lock').sort('Create', 'Ascend').keys();
      const [, lost = ''] = await keys();
      await etcd.delete().key(lost);
      await slow.sleep(1_000);
      expect(await keys()).toEqual([expect.any(String), expect.not.stringMatching(lost)]);
      await held.release();
      await waiting;
    }),
  );
});

it.each(['fetch', 'session'] as const)(
  'a read that fails does not wait for a stall: %s',
  (transport) =>
    run({ variables: CLOSED }, async (slow) => {
      const { etcd, leader } = await founded(slow, { ...ROOT, transport });
      await etcd.call('/v3/auth/user/add', { name: 'ann', password: PASSWORD });
      const ann = slow.site.client({ auth: { username: 'ann', password: PASSWORD }, transport });
      const reads = [
        [() => etcd.election('vacant').leader(), 'election: no leader'],
        [() => ann.election('vacant').leader(), 'permission denied'],
        [() => ann.get('key').string(), 'permission denied'],
        [() => ann.if('key', 'Version', '>', 0).then(ann.get('key')).commit(), 'permission denied'],
      ] as const;
      const round = () =>
        Promise.all(reads.map(([read, text]) => expect(read()).rejects.toThrow(text)));
      for (let i = 0; i < 10; i++) await round();
      const startMs = Date.now();
      slow.stall(leader, STALL_MS);
      const write = etcd.put('key', 'the write that stalls').then(() => {});
      await slow.sleep(40);
      await round();
      expect(Date.now() - startMs).toBeLessThan(SESSION_GAP_MS_MAX);
      await write;
    }),
);

it.each([100, 266, 300])('a new gateway that is %i ms away sends a put once', (gatewayMs) =>
  run({ peerMs: 85 }, async (slow) => {
    await founded(slow);
    slow.gatewayMs = gatewayMs;
    const etcd = slow.site.client({ binding: slow.gateway() });
    slow.calls.length = 0;
    await etcd.get('key').string();
    await etcd.put('key', 'last');
    await slow.sleep(2_000);
    const sent = slow.calls.filter(({ values }) => `${values[0]}`.endsWith('/v3/kv/put'));
    expect(sent).toHaveLength(1);
  }),
);

it('a new isolate grants a lease once while the first member stalls', () =>
  run({}, async (slow) => {
    const { etcd } = await founded(slow);
    await stallFirstMember(slow, etcd);
    const startMs = Date.now();
    const lock = await etcd.lock('lock').ttl(600).acquire();
    expect(Date.now() - startMs).toBeLessThan(GAP_MS_MAX);
    await lock.release();
    await slow.sleep(2 * STALL_MS);
    expect((await etcd.call('/v3/lease/leases', {})).leases).toEqual([]);
  }));

it.each(['fetch', 'session'] as const)(
  'a tenant outlasts a stall of the default cluster: %s',
  (transport) =>
    run({ variables: CLOSED }, async (slow) => {
      const { leader } = await founded(slow, ROOT);
      const tenant = slow.site.client({ ...ROOT, transport, cluster: 'a' });
      const lock = await tenant.lock('lock').ttl(10).acquire();
      // The stall covers the moment at which the permission must be checked again.
      await slow.gapMs(20_000, putsAndGets(tenant));
      slow.stall(leader, STALL_MS);
      await slow.site.client(ROOT).put('key', 'the write that stalls');
      slow.forget();
      expect(await slow.gapMs(STALL_MS, putsAndGets(tenant))).toBeLessThan(SESSION_GAP_MS_MAX);
      expect(lock.signal.aborted).toBe(false);
    }),
);

it('five members serve while two stall', () =>
  run({ members: 5 }, async (slow) => {
    const { etcd, members } = await founded(slow);
    for (const member of members.slice(0, 2)) slow.stall(member, STALL_MS);
    expect(await slow.gapMs(STALL_MS, putsAndGets(etcd))).toBeLessThan(5_000);
  }));

it('the cluster serves before and after the platform resets the stalled leader', () =>
  run({}, async (slow) => {
    vi.spyOn(console, 'warn').mockImplementation(() => {});
    const { etcd, leader } = await founded(slow);
    slow.stall(leader, 70_000);
    expect(await slow.gapMs(80_000, putsAndGets(etcd))).toBeLessThan(GAP_MS_MAX);
  }));

it('neither a read nor a write that the leader has sent waits for a short stall', () =>
  run({}, async (slow) => {
    const { etcd, leader } = await founded(slow);
    const startMs = Date.now();
    slow.stall(leader, 900);
    const { revision } = await etcd.put('key', 'sent');
    expect(await etcd.get('key').string()).toBe('sent');
    expect(Date.now() - startMs).toBeLessThan(600);
    await slow.sleep(2_000);
    expect((await etcd.put('key', 'next')).revision).toBe(revision + 1);
  }));

it('a write without a key is sent once, and the next one avoids the silent member', () =>
  run({}, async (slow) => {
    const { etcd, leader } = await founded(slow);
    const put = (key: string) => post(slow, '/v3/kv/put', { key: btoa(key) });
    slow.calls.length = 0;
    slow.stall(leader, STALL_MS);
    const first = put('stalled');
    await slow.sleep(GAP_MS_MAX);
    const startMs = Date.now();
    expect((await put('later')).status).toBe(200);
    expect(Date.now() - startMs).toBeLessThan(500);
    await first;
    const sent = slow.calls.filter(({ values }) =>
      JSON.stringify(values).includes(btoa('stalled')),
    );
    expect(sent).toHaveLength(1);
    expect((await etcd.get('stalled').kv())?.version).toBe(1);
  }));

it('a key URL serves a write with an idempotency key once, and its reads', () =>
  run({}, async (slow) => {
    const { etcd, leader } = await founded(slow);
    const url = 'http://etcd/v3/keys/url';
    const call = async (i: number) => {
      const put = { method: 'PUT', body: `${i}`, headers: { 'idempotency-key': `key ${i}` } };
      expect((await slow.site.binding.fetch(url, put)).ok).toBe(true);
      expect(await (await slow.site.binding.fetch(url)).text()).toBe(`${i}`);
      last = i;
    };
    let last = 0;
    slow.stall(leader, STALL_MS);
    expect(await slow.gapMs(STALL_MS + 5_000, call)).toBeLessThan(2 * GAP_MS_MAX);
    expect((await etcd.get('url').kv())?.version).toBe(last + 1);
  }));

it('few calls are sent twice when all members are slow', () =>
  run({}, async (slow) => {
    const { etcd, members } = await founded(slow);
    const reads: PromiseLike<unknown>[] = [];
    slow.calls.length = 0;
    for (const member of members) slow.stall(member, 4_000);
    const put = etcd.put('key', 'the write that stalls').then(() => {});
    for (let i = 0; i < 200; i++) {
      reads.push(post(slow, '/v3/kv/range', { key: btoa(`read ${i}`) }));
      await slow.sleep(15);
    }
    await Promise.all([put, ...reads]);
    const sent = JSON.stringify(slow.calls.map(({ values }) => values)).match(/\/v3\/kv\/range/g);
    expect(sent?.length).toBeLessThan(200 * 1.2);
  }));

it('a slow first call of a sleeping cluster goes to one member', () =>
  run({}, async (slow) => {
    const { etcd, leader } = await founded(slow);
    await slow.sleep(120_000);
    slow.calls.length = 0;
    slow.stall(leader, 1_200);
    await etcd.put('key', 'cold');
    const calls = slow.calls.filter(({ method }) => ['call', 'batch', 'late'].includes(method));
    expect(calls.map(({ method }) => method)).toEqual(['call']);
  }));

it('a read lease ends on time at a member whose Date.now() falls 3 s behind', () =>
  run({}, async (slow) => {
    const { members } = await founded(slow);
    const member = must(members[2], 'a follower');
    const headers = { 'x-etcd-endpoint': member, 'x-edgetcd-read': 'leased' };
    const isFromLease = async (): Promise<boolean> => {
      const startMs = Date.now();
      // Another limit keeps the read from the gateway's cache.
      const reply = await post(slow, '/v3/kv/range', { key: 'YQ==', limit: startMs }, headers);
      expect(reply.status).toBe(200);
      return Date.now() - startMs <= 10;
    };
    await post(slow, '/v3/readleases', { declare: ['YQ=='], duration_ms: 2_000 });
    await isFromLease();
    await slow.sleep(60_000);
    expect([await isFromLease(), await isFromLease()]).toEqual([false, true]);
    await slow.sleep(1_500);
    const sinceMs = Date.now();
    slow.clockLagMs = (object) =>
      object.endsWith(member) ? Math.min(Date.now() - sinceMs, 3_000) : 0;
    await slow.sleep(3_000);
    expect(await isFromLease()).toBe(false);
  }));

describe.each([1, 3])('with %i members', (members) => {
  it.each([15_000, 300_000])('a dead lease ends with alarms %i ms late', (lateMs) =>
    run({ members, conditions: { alarmDelayMsMin: lateMs } }, async (slow) => {
      await founded(slow);
      const { ID } = (await (await post(slow, '/v3/lease/grant', { TTL: 30 })).json()) as never;
      await post(slow, '/v3/kv/put', { key: btoa('dead'), lease: ID });
      await slow.sleep(3 * (30_000 + lateMs) + 30_000);
      slow.calls.length = 0;
      await slow.sleep(2 * (30_000 + lateMs));
      expect(slow.calls).toEqual([]);
      expect(await slow.site.client().get('dead').string()).toBeNull();
    }),
  );

  it("the platform's own error reaches the log and /health", () =>
    run({ members, variables: { ETCD_LOG_LEVEL: 'warn' } }, async (slow) => {
      const warn = vi.spyOn(console, 'warn').mockImplementation(() => {});
      const cause = 'Exceeded allowed volume of requests in Durable Objects free tier.';
      slow.refuse = () => new Error(cause);
      for (let i = 0; i < 20; i++) {
        expect(await (await post(slow, '/v3/kv/put', { key: 'YQ==' })).text()).not.toContain(cause);
      }
      expect(await (await slow.site.binding.fetch('http://etcd/health')).text()).toContain(cause);
      const lines = warn.mock.calls.filter(([line]) => `${line}`.includes(cause));
      expect(lines.length).toBeGreaterThan(0);
      expect(lines.length).toBeLessThanOrEqual(members);
    }));

  it("the log and /health name the remedy when the Free plan's rows of a day are used up", () =>
    run({ members, variables: { ETCD_LOG_LEVEL: 'warn' } }, async (slow) => {
      const warn = vi.spyOn(console, 'warn').mockImplementation(() => {});
      slow.refuse = () => new Error('Exceeded allowed rows written in Durable Objects free tier.');
      const remedy = /rows written.*midnight UTC.*longer TTL.*EDGETCD_QUIESCE_AFTER=0/;
      expect(await (await slow.site.binding.fetch('http://etcd/health')).text()).toMatch(remedy);
      expect(warn).toHaveBeenCalledWith(expect.stringMatching(remedy));
    }));
});
