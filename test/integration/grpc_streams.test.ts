import { describe, expect, it } from 'vitest';
import { Election } from '../../src/shared/api/gen/election_pb.ts';
import { Auth, KV, Lease, Watch, type WatchResponse } from '../../src/shared/api/gen/rpc_pb.ts';
import { grpcWebLimits } from '../../src/shared/config/grpc_web.ts';
import { limits } from '../../src/shared/config.ts';
import { textOf, utf8 } from '../../src/shared/lib/bytes.ts';
import { framed, grpcWebClient } from '../support/gateway/grpc_web.ts';
import { restore, save } from '../support/testing/backups.ts';
import { ANN, addAnn, ROOT, SECURED, statusOf } from '../support/testing/passwords.ts';
import { releaseOf, Site } from '../support/testing/site.ts';
import { SlowSite } from '../support/testing/slow_site.ts';
import { founded, run, STALL_MS } from '../support/testing/stalls.ts';

/** The streams of gRPC-Web, between a client that sends while it reads and real members. */

const { watch } = Watch.method;
const { leaseKeepAlive } = Lease.method;
/** Longer than the platform keeps an idle object in memory. */
const HIBERNATION_MS = 60_000;
const UNAVAILABLE = /^14 /;

const watchOf = (key: string, more = {}) =>
  ({ requestUnion: { case: 'createRequest', value: { key: utf8(key), ...more } } }) as const;
const PROGRESS = { requestUnion: { case: 'progressRequest', value: {} } } as const;
const valuesOf = ({ events }: WatchResponse) => events.map(({ kv }) => kv && textOf(kv.value));

type Open = ReturnType<typeof grpcWebClient>;

async function watching(open: Open, key: string, more = {}) {
  const call = open(watch).write(watchOf(key, more));
  expect(await call.next()).toMatchObject({ created: true, canceled: false });
  return call;
}

async function grant(open: Open, TTL: bigint): Promise<bigint> {
  return (await open(Lease.method.leaseGrant).write({ TTL }).end().next()).ID;
}

const put = (open: Open, key: string, value: string) =>
  open(KV.method.put)
    .write({ key: utf8(key), value: utf8(value) })
    .end()
    .next();

/** A program with a client, in a cluster that has had its first write. */
const withClient =
  (members: number, program: (open: Open, slow: SlowSite) => Promise<void>) => () =>
    run({ members }, async (slow) => {
      const open = grpcWebClient(slow.site.binding);
      await put(open, 'first', '');
      await program(open, slow);
    });

/** The streams that the only member has. */
async function streamCount({ site }: SlowSite): Promise<number> {
  const metrics = await site.client().maintenance.metrics();
  return Number(/^etcd_debugging_mvcc_watch_stream_total\S* (\S+)/m.exec(metrics)?.[1]);
}

describe('a watch', () => {
  it(
    'takes requests while it responds, and goes on after the last one',
    withClient(1, async (open) => {
      const call = await watching(open, 'a');
      expect(await call.write(watchOf('b')).next()).toMatchObject({ created: true, watchId: 1n });
      expect(await call.write(PROGRESS).next()).toMatchObject({ watchId: -1n });
      call.write({ requestUnion: { case: 'cancelRequest', value: { watchId: 0n } } }).end();
      expect(await call.next()).toMatchObject({ canceled: true, watchId: 0n });
      await put(open, 'a', 'unwatched');
      await put(open, 'b', 'x'.repeat(1_400_000));
      expect(valuesOf(await call.next())).toEqual(['x'.repeat(1_400_000)]);
    }),
  );

  it(
    'lets three members sleep, and gets the next event',
    withClient(3, async (open, slow) => {
      const call = await watching(open, 'a');
      await slow.sleep(15_000);
      const [beforeMs, requests, idleMs] = [slow.awakeMs, slow.requests, 600_000];
      await slow.sleep(idleMs);
      expect(slow.awakeMs - beforeMs).toBeLessThan(0.01 * idleMs);
      expect(slow.requests - requests).toBeLessThan(10);
      await put(open, 'a', '1');
      expect(valuesOf(await call.next())).toEqual(['1']);
    }),
  );

  it(
    'ends with Unavailable at a deploy, and can be resumed',
    withClient(3, async (open, slow) => {
      const call = await watching(open, 'a');
      const { header } = await put(open, 'a', '1');
      expect(valuesOf(await call.next())).toEqual(['1']);
      slow.deploy();
      expect(await call.status()).toMatch(UNAVAILABLE);
      await put(open, 'a', '2');
      const again = await watching(open, 'a', { startRevision: (header?.revision ?? 0n) + 1n });
      expect(valuesOf(await again.next())).toEqual(['2']);
    }),
  );

  it(
    'leaves its member when the client cancels, or drops the response',
    withClient(1, async (open, slow) => {
      const [cancelled, dropped] = [await watching(open, 'a'), open(watch).write(watchOf('a'))];
      await slow.sleep(100);
      expect(await streamCount(slow)).toBe(2);
      cancelled.cancel();
      await (await dropped.response).body?.cancel();
      await slow.sleep(100);
      expect(await streamCount(slow)).toBe(0);
    }),
  );

  it(
    'with hasleader ends when its member has lost the leader',
    withClient(3, async (open, slow) => {
      const call = open(watch, { hasleader: 'true', 'x-etcd-endpoint': 'm2' }).write(watchOf('a'));
      await call.next();
      slow.cutOff('m2');
      expect(await call.status()).toBe('14 etcdserver: no leader');
    }),
  );

  it(
    'ends at its deadline',
    withClient(1, async (open) => {
      const call = open(watch, { 'grpc-timeout': '5S' }).write(watchOf('a'));
      expect(await call.status()).toMatch(/^4 /);
    }),
  );

  it('ends with Unavailable before the platform would cut it', async () => {
    const release = await releaseOf(undefined, undefined, { relayedMessagesMax: 10 });
    await SlowSite.run(release, { members: 1 }, async ({ site }) => {
      const open = grpcWebClient(site.binding);
      const call = await watching(open, 'a');
      for (let i = 0; i < 10; i++) await put(open, 'a', `${i}`);
      expect(await call.status()).toMatch(/^14 .*CPU time.*open it again$/);
    });
  });

  it('ends with Unavailable at a restore, and then sees the restored cluster', async () => {
    await using site = new Site(await releaseOf(), 3);
    const open = grpcWebClient(site.binding);
    await site.hurry(put(open, 'a', 'saved'));
    const backup = await save(site);
    const call = await site.hurry(watching(open, 'a'));
    await restore(site, backup);
    expect(await site.hurry(call.status())).toMatch(UNAVAILABLE);
    const again = await site.hurry(watching(open, 'a', { prevKv: true }));
    await site.hurry(put(open, 'a', 'later'));
    const { events } = await site.hurry(again.next());
    expect(events).toMatchObject([{ kv: { value: utf8('later') }, prevKv: { version: 1n } }]);
  });

  it('goes to a replica, unless it requires a leader', () =>
    run({ members: 1, variables: { EDGETCD_REPLICAS: 'oc' } }, async (slow) => {
      const open = grpcWebClient(slow.site.binding);
      const sockets = () =>
        slow.calls.filter(({ method }) => method === 'fetch').map(({ object }) => object);
      await put(open, 'a', '0');
      await slow.sleep(2_000);
      (await watching(open, 'a')).cancel();
      await slow.sleep(20_000);
      const call = await watching(open, 'a');
      expect(sockets().at(-1)).toBe('edgetcd/replicas/oc/0');
      await slow.sleep(HIBERNATION_MS);
      await put(open, 'a', '1');
      expect(valuesOf(await call.next())).toEqual(['1']);
      slow.site.object('replicas/oc/0').end();
      expect(await call.status()).toMatch(UNAVAILABLE);
      await open(watch, { hasleader: 'true' }).write(watchOf('a')).next();
      expect(sockets().at(-1)).toBe('edgetcd/m1');
    }));
});

describe('a stream outlasts a hibernation', () => {
  it(
    'of keepalives, which ends after its last response',
    withClient(3, async (open, slow) => {
      const ID = await grant(open, 300n);
      const call = open(leaseKeepAlive);
      for (let i = 0; i < 3; i++) {
        expect(await call.write({ ID }).next()).toMatchObject({ ID, TTL: 300n });
        await slow.sleep(HIBERNATION_MS);
      }
      expect(await call.write({ ID }).end().next()).toMatchObject({ ID });
      expect(await call.status()).toBe('0');
    }),
  );

  it('of keepalives for many leases, whose password the member must check first', () =>
    run({ members: 1, variables: SECURED }, async (slow) => {
      const open = grpcWebClient(slow.site.binding, { token: ROOT });
      const ID = await grant(open, 300n);
      await slow.sleep(HIBERNATION_MS);
      const call = open(leaseKeepAlive);
      for (let round = 0; round < 2; round++) {
        for (let i = 0; i < 500; i++) call.write({ ID });
        for (let i = 0; i < 500; i++) expect(await call.next()).toMatchObject({ TTL: 300n });
        await slow.sleep(HIBERNATION_MS);
      }
    }));

  it(
    'of an observer, which gets each leader once and wakes no other member',
    withClient(3, async (open, slow) => {
      const name = utf8('boss');
      const call = open(Election.method.observe, { 'x-etcd-endpoint': 'm2' }).write({ name }).end();
      await slow.sleep(HIBERNATION_MS);
      const campaign = { name, lease: await grant(open, 3_000n), value: utf8('one') };
      const { leader } = await open(Election.method.campaign).write(campaign).end().next();
      expect(await call.next()).toMatchObject({ kv: { value: utf8('one') } });
      await slow.sleep(HIBERNATION_MS);
      const othersMs = () => slow.awakeMsOf('m1') + slow.awakeMsOf('m3');
      const beforeMs = othersMs();
      await slow.site.stub('m2').inspect('/version', '', undefined);
      await slow.sleep(HIBERNATION_MS);
      expect(othersMs()).toBe(beforeMs);
      const proclaim = open(Election.method.proclaim);
      await proclaim
        .write({ leader, value: utf8('two') })
        .end()
        .next();
      expect(await call.next()).toMatchObject({ kv: { value: utf8('two') } });
    }),
  );

  it(
    'of a range whose client pauses, at the revision of its start',
    withClient(1, async (open, slow) => {
      for (let i = 10; i < 40; i++) await put(open, `k${i}`, 'x'.repeat(200_000));
      const call = open(KV.method.rangeStream).write({ key: utf8('k'), rangeEnd: utf8('l') });
      call.end();
      await slow.sleep(HIBERNATION_MS);
      await put(open, 'k99', 'later');
      await slow.sleep(HIBERNATION_MS);
      const chunks = [];
      for (let next = await call.read(); next; next = await call.read()) chunks.push(next);
      const keys = chunks.flatMap((chunk) => chunk.rangeResponse?.kvs ?? []);
      expect(await call.status()).toBe('0');
      expect(keys.map(({ key }) => textOf(key))).toEqual(keys.map((_, i) => `k${10 + i}`));
      expect(chunks.at(-1)?.rangeResponse).toMatchObject({ count: 30n, header: { revision: 32n } });
    }),
  );
});

describe('keepalives at a stalled member', () => {
  it('leave the leader in time for a lease of 10 s', () =>
    run({}, async (slow) => {
      const { etcd, leader } = await founded(slow);
      const open = grpcWebClient(slow.site.binding);
      const ID = await grant(open, 10n);
      let call = open(leaseKeepAlive);
      await call.write({ ID }).next();
      slow.stall(leader, STALL_MS);
      const written = Promise.resolve(etcd.put('key', 'the write that stalls'));
      let [renewedMs, longestMs, ends] = [Date.now(), 0, 0];
      // The loop of etcd's Go client.
      for (const endMs = Date.now() + STALL_MS + 12_000; Date.now() < endMs; ) {
        await slow.sleep(3_300);
        while ((await call.write({ ID }).read()) === null) {
          expect(await call.status()).toMatch(UNAVAILABLE);
          ends++;
          await slow.sleep(500);
          call = open(leaseKeepAlive);
        }
        [renewedMs, longestMs] = [Date.now(), Math.max(longestMs, Date.now() - renewedMs)];
      }
      await written;
      expect([ends > 0, longestMs < 10_000]).toEqual([true, true]);
      expect(await call.write({ ID }).next()).toMatchObject({ TTL: 10n });
    }));

  it(
    'wait for the only member',
    withClient(1, async (open, slow) => {
      const ID = await grant(open, 60n);
      const call = open(leaseKeepAlive);
      await call.write({ ID }).next();
      slow.stall('m1', 5_000);
      const written = put(open, 'key', 'the write that stalls');
      await slow.sleep(100);
      expect(await call.write({ ID }).next()).toMatchObject({ TTL: 60n });
      await written;
    }),
  );
});

describe('the gateway holds little', () => {
  const BYTES_MAX = 3 * grpcWebLimits.requestWindowBytes;
  const CHUNKS = 40;
  const many = <T>(request: T) => Array.from({ length: 200 }, () => request);

  it(
    'of a client that sends without reading, and loses none of its requests',
    withClient(1, async (open, slow) => {
      const ID = await grant(open, 600n);
      const call = open(leaseKeepAlive);
      for (let i = 0; i < CHUNKS; i++) call.write(...many({ ID }));
      await slow.sleep(HIBERNATION_MS);
      expect(call.takenBytes).toBeLessThan(BYTES_MAX);
      let count = 0;
      for (call.end(); (await call.read()) !== null; ) count++;
      expect([count, await call.status()]).toEqual([CHUNKS * 200, '0']);
    }),
  );

  it(
    'of requests that get no response, while the member stalls',
    withClient(1, async (open, slow) => {
      const call = await watching(open, 'a');
      slow.stall('m1', 5_000);
      const written = put(open, 'key', 'the write that stalls');
      await slow.sleep(100);
      // An unknown field of 20,000 bytes, which a member ignores as etcd does.
      const ignored = framed(Uint8Array.of(122, 0xa0, 0x9c, 1, ...new Uint8Array(20_000)));
      for (let i = 0; i < CHUNKS; i++) call.writeBytes(ignored);
      await slow.sleep(4_000);
      expect(call.takenBytes).toBeLessThan(BYTES_MAX);
      await written;
      expect(await call.write(PROGRESS).next()).toMatchObject({ watchId: -1n });
    }),
  );

  it(
    'of the events of a watcher that does not read, which gets them all later',
    withClient(1, async (open, slow) => {
      const call = await watching(open, 'a');
      for (let i = 0; i < 30; i++) await put(open, 'a', `${i}`.padEnd(200_000));
      const metrics = await slow.site.client().maintenance.metrics();
      expect(metrics).toMatch(/^etcd_debugging_mvcc_slow_watcher_total\S* 1$/m);
      const values: number[] = [];
      while (values.length < 30) values.push(...valuesOf(await call.next()).map(Number));
      expect(values).toEqual([...values.keys()]);
    }),
  );
});

it(
  'a malformed or oversized frame ends its stream with a status',
  withClient(1, async (open, slow) => {
    const oversized = framed(new Uint8Array(limits.messageBytesMax + 1));
    for (const [bytes, status] of [
      [framed(Uint8Array.of(1), 1), /^12 .*compression/],
      [framed(Uint8Array.of(1), 7), /^13 .*payload format 7$/],
      [framed(Uint8Array.of(255)), /unmarshalling/],
      [oversized.subarray(0, 5), /^8 .*larger than max \(2097153 vs. 2097152\)$/],
      [oversized, /^8 .*larger than max/],
      [Uint8Array.of(0, 0, 0, 0, 9, 1), /^1 request body did not arrive/],
    ] as const) {
      expect(await (await watching(open, 'a')).writeBytes(bytes).status()).toMatch(status);
      expect(await open(watch).writeBytes(bytes).status()).toMatch(status);
    }
    const cut = (await watching(open, 'a')).writeBytes(Uint8Array.of(0, 0)).end();
    expect(await cut.status()).toMatch(/^13 .*unexpected EOF$/);
    const { observe } = Election.method;
    expect(await open(observe).end().status()).toBe('13 grpc: there is no request');
    expect(await open(observe).write({}, {}).end().status()).toBe('13 grpc: a second request');
    expect(await open(leaseKeepAlive).end().status()).toBe('0');
    await slow.sleep(100);
    expect(await streamCount(slow)).toBe(0);
  }),
);

describe('with a root password', () => {
  const secured = (program: (slow: SlowSite) => Promise<void>) => () =>
    run({ members: 1, variables: SECURED }, async (slow) => {
      await addAnn(slow.site);
      await program(slow);
    });
  const revoke = (site: Site, key_utf8: string) =>
    statusOf(site, '/v3/auth/role/revoke', ROOT, {
      role: 'app',
      key_utf8,
      range_end_utf8: `${key_utf8}~`,
    });

  it(
    'a watch needs a permission, also after a hibernation',
    secured(async (slow) => {
      const { site } = slow;
      const open = grpcWebClient(site.binding);
      const stranger = await open(watch).write(watchOf('app/a')).next();
      expect(stranger.cancelReason).toContain('user name is empty');
      expect(await open(leaseKeepAlive).write({ ID: 1n }).status()).toMatch(/user name is empty/);
      const call = await watching(grpcWebClient(site.binding, { token: ANN }), 'app/a');
      await slow.sleep(HIBERNATION_MS);
      expect(await revoke(site, 'app/')).toBe(200);
      await put(grpcWebClient(site.binding, { token: ROOT }), 'app/a', 'secret');
      const last = await call.next();
      expect(last).toMatchObject({ canceled: true, events: [] });
      expect(last.cancelReason).toContain('permission denied');
    }),
  );

  it(
    "a user of the deployment logs in to watch a named cluster, as long as it has that cluster's key",
    secured(async (slow) => {
      const { site } = slow;
      const room = { 'edgetcd-cluster': 'room' };
      const anonymous = grpcWebClient(site.binding, room);
      expect(await anonymous(watch).write(watchOf('a')).status()).toMatch(/^16 /);
      const login = (password: string) =>
        anonymous(Auth.method.authenticate).write({ name: 'ann', password }).end();
      expect(await login('wrong').status()).toMatch(/^3 etcdserver: authentication failed/);
      const { token } = await login('the-password-of-ann').next();
      const open = grpcWebClient(site.binding, { ...room, token });
      const call = await watching(open, 'a');
      await put(grpcWebClient(site.binding, { token: ROOT }), 'a', 'of the default cluster');
      await put(open, 'a', 'of the room');
      expect(valuesOf(await call.next())).toEqual(['of the room']);
      const other = open(watch, { 'edgetcd-cluster': 'other' }).write(watchOf('a'));
      expect(await other.status()).toMatch(/^16 etcdserver: permission denied/);
      expect(await revoke(site, 'clusters/room')).toBe(200);
      await slow.sleep(HIBERNATION_MS);
      await put(grpcWebClient(site.binding, { ...room, token: ROOT }), 'a', 'secret');
      expect(await call.read()).toBeNull();
      expect(await call.status()).toBe('16 etcdserver: invalid auth token');
    }),
  );

  it(
    'a stream at a mount has the role of the mount',
    secured(async ({ site }) => {
      const open = grpcWebClient(site.door('fetch', { role: 'ann' }));
      await watching(open, 'app/a');
      const refused = await open(watch).write(watchOf('other')).next();
      expect(refused.cancelReason).toContain('permission denied');
      const named = open(watch, { 'edgetcd-cluster': 'room' }).write(watchOf('a'));
      expect(await named.status()).toMatch(/^3 .*single cluster/);
    }),
  );
});
