import { describe, expect, it } from 'vitest';
import { Etcd, type EtcdOptions } from '../../src/client/index.ts';
import { socketOpenerOf } from '../../src/client/transport/socket.ts';
import { must } from '../../src/shared/lib/assert.ts';
import { OPERATOR_TOKEN, releaseOf } from '../support/testing/site.ts';
import { SlowSite } from '../support/testing/slow_site.ts';

const release = await releaseOf();
const IDLE_MS = 120_000;
const ROOT = { username: 'root', password: 'the-password-of-root' };
const CLOSED = {
  ETCD_ROOT_PASSWORD: ROOT.password,
  ALLOW_NONE_AUTHENTICATION: '',
  EDGETCD_CLUSTERS: 'on',
};
const NEVER_ASLEEP = { EDGETCD_QUIESCE_AFTER: '0' };

const run = (variables: Record<string, string>, program: (slow: SlowSite) => Promise<void>) =>
  SlowSite.run(release, { variables }, program);

/** A client with an endpoint for each of these members. */
function clientOf({ site }: SlowSite, members: readonly string[], options: EtcdOptions): Etcd {
  const fetch: typeof site.binding.fetch = (url, init) => {
    const headers = new Headers(init?.headers as HeadersInit);
    const { hostname, pathname, search } = new URL(`${url}`);
    headers.set('x-etcd-endpoint', hostname);
    return site.binding.fetch(`http://etcd${pathname}${search}`, { ...init, headers });
  };
  const endpoints = members.map((member) => `http://${member}`);
  const webSocket = socketOpenerOf({ fetch });
  return new Etcd({ endpoints, fetch, webSocket, clock: site.clock, ...options });
}

async function founded(slow: SlowSite, options: EtcdOptions = {}): Promise<string[]> {
  const etcd = slow.site.client(options);
  await etcd.put('key', 'first');
  await slow.sleep(2_000);
  return slow.roles(etcd);
}

/** What the iterable has yielded so far. It ends with its client. */
function collect<T>(source: AsyncIterable<T>, text: (each: T) => string): string[] {
  const seen: string[] = [];
  const read = async () => {
    for await (const each of source) seen.push(text(each));
  };
  read().catch((error) => seen.push(`${error}`));
  return seen;
}

const valuesOf = async (etcd: Etcd, from = 0) =>
  collect(await etcd.watch().key('key').startRevision(from).create(), ({ kv }) => kv.string());

describe.each<EtcdOptions>([{}, { transport: 'fetch' }, { transport: 'session' }])(
  '%j',
  (options) => {
    it.each([
      ['leader', 0, NEVER_ASLEEP, 6_000],
      ['follower', 1, NEVER_ASLEEP, 6_000],
      ['sleeping leader', 0, {}, 26_000],
      ['sleeping follower', 1, {}, 26_000],
    ])('watches, views and observers leave a %s without peers', (_, place, variables, withinMs) =>
      run(variables, async (slow) => {
        const others = await founded(slow);
        const cut = must(others.splice(place, 1)[0], 'a member');
        using etcd = clientOf(slow, [cut, ...others], options);
        using writer = clientOf(slow, others, {});
        const campaign = await writer.election('job', 600).campaign('old');
        const values = await valuesOf(etcd);
        const leaders = collect(etcd.election('job').observe(), (kv) => kv.string());
        const view = await etcd.view('');
        const unsubscribe = view.subscribe(() => {});
        await slow.sleep(15_000);
        slow.cutOff(cut);
        const over = slow.sleep(withinMs);
        for (const value of ['a', 'b']) await writer.put('key', value);
        await campaign.proclaim('new');
        await over;
        expect([values, leaders]).toEqual([
          ['a', 'b'],
          ['old', 'new'],
        ]);
        expect(view.getSnapshot().get('key')?.string()).toBe('b');
        unsubscribe();
      }),
    );

    it('a watch stays at the only endpoint, and costs an idle cluster nothing', () =>
      run({}, async (slow) => {
        const [, follower = ''] = await founded(slow);
        using etcd = clientOf(slow, [follower], options);
        const values = await valuesOf(etcd);
        await slow.sleep(30_000);
        slow.calls.length = 0;
        await slow.sleep(120_000);
        expect([values, slow.calls]).toEqual([[], []]);
      }));

    it('a watch begins while no endpoint has a leader, and goes on where one appears', () =>
      run(NEVER_ASLEEP, async (slow) => {
        const [leader = '', follower = '', last = ''] = await founded(slow);
        slow.cutOff(follower);
        for (const member of [leader, last]) slow.site.object(member).stop();
        await slow.sleep(5_000);
        using etcd = clientOf(slow, [follower, leader, last], options);
        const values = await valuesOf(etcd, 1);
        await slow.sleep(25_000);
        expect(values).toEqual(['first']);
        expect(await etcd.get('key').serializable().string()).toBe('first');
        for (const member of [leader, last]) slow.site.object(member).start();
        using writer = clientOf(slow, [leader, last], {});
        await writer.put('key', 'next');
        await slow.sleep(12_000);
        expect(values).toEqual(['first', 'next']);
      }));

    it('a watch that begins at a member without peers leaves it', () =>
      run({}, async (slow) => {
        const [leader = '', follower = '', last = ''] = await founded(slow);
        slow.cutOff(follower);
        using writer = clientOf(slow, [leader, last], {});
        await writer.put('key', 'second');
        using etcd = clientOf(slow, [follower, leader, last], options);
        const values = await valuesOf(etcd, 1);
        await slow.sleep(17_000);
        expect(values).toEqual(['first', 'second']);
      }));

    it.each([
      ['a cluster with a password', CLOSED, { auth: ROOT }],
      ['a named cluster', {}, { cluster: 'room' }],
    ])('%s stays asleep under a watch, which still moves', (_, variables, own) =>
      run(variables, async (slow) => {
        const headers = { authorization: `Bearer ${OPERATOR_TOKEN}` };
        const init = { method: 'PUT', body: '{"members":3}', headers };
        if ('cluster' in own) await slow.site.binding.fetch('http://etcd/clusters/room', init);
        const [leader = '', follower = '', last = ''] = await founded(slow, own);
        const members = [follower, leader, last];
        using etcd = clientOf(slow, members, { ...options, ...own, prefer: 'reads' });
        await etcd.get('key');
        await slow.sleep(30_000);
        const rowsWritten = slow.rowsWritten;
        const values = await valuesOf(etcd);
        const { awakeMs } = slow;
        await slow.sleep(IDLE_MS);
        // A stream over HTTP keeps its member in memory, which writes a row for each
        // minute. Otherwise only the meter saves a sample now and then. A wake writes 15 rows.
        const inMemoryMs = options.transport === 'fetch' ? IDLE_MS : 0;
        expect(slow.rowsWritten - rowsWritten).toBeLessThan(inMemoryMs ? 8 : 5);
        expect(slow.awakeMs - awakeMs).toBeLessThan(inMemoryMs + IDLE_MS / 100);
        slow.cutOff(('cluster' in own ? 'clusters/room/' : '') + follower);
        using writer = clientOf(slow, [leader, last], own);
        await writer.put('key', 'next');
        await slow.sleep(IDLE_MS / 2 + 17_000);
        expect(values).toEqual(['next']);
      }),
    );
  },
);

it('the checks of a named cluster leave the default one asleep, and skip no permission', () =>
  run(CLOSED, async (slow) => {
    const headers = { authorization: `Bearer ${OPERATOR_TOKEN}` };
    const init = { method: 'PUT', body: '{"members":3}', headers };
    await slow.site.binding.fetch('http://etcd/clusters/room', init);
    const [root, room] = [slow.site.client({ auth: ROOT }), { auth: ROOT, cluster: 'room' }];
    await root.call('/v3/auth/user/add', { name: 'app', password: ROOT.password });
    await root.call('/v3/auth/user/grant', { user: 'app', role: 'root' });
    const members = await founded(slow, room);
    using etcd = clientOf(slow, members, { ...room, auth: { ...ROOT, username: 'app' } });
    const values = await valuesOf(etcd);
    await slow.sleep(5_000);
    slow.calls.length = 0;
    await slow.sleep(IDLE_MS);
    expect(slow.calls).not.toEqual([]);
    expect(slow.calls.filter(({ object }) => !object.includes('/room/'))).toEqual([]);
    await slow.site.client(room).put('key', 'allowed');
    await slow.sleep(1_000);
    await root.call('/v3/auth/user/revoke', { name: 'app', role: 'root' });
    await slow.sleep(IDLE_MS);
    await slow.site.client(room).put('key', 'forbidden');
    await slow.sleep(1_000);
    expect(values).toEqual(['allowed', expect.stringContaining('needs a credential')]);
  }));
