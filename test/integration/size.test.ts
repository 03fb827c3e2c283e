import { describe, expect, it, onTestFinished } from 'vitest';
import { Etcd } from '../../src/client/index.ts';
import { readLines } from '../../src/client/transport/lines.ts';
import { INTERNAL } from '../../src/shared/api/auth/caller.ts';
import { SnapshotStream } from '../../src/shared/api/backup/snapshot_stream.ts';
import { must } from '../../src/shared/lib/assert.ts';
import { installed, range } from '../support/state/single.ts';
import { useSmallSlices } from '../support/state/work.ts';
import { useDefect } from '../support/testing/defect.ts';
import { NamedClusterSite, reliable } from '../support/testing/named_clusters.ts';

/** With small slices, these keys stand for millions. An event above its budget fails the test. */
const KEYS = 1_000;
const OPERATOR = 'the-token-of-the-operator-0123456789';
const THREE = { ETCD_INITIAL_CLUSTER: 'm1=do://m1,m2=do://m2,m3=do://m3' };
const ALL = { key_utf8: 'k/', prefix: true };

// biome-ignore lint/suspicious/noExplicitAny: the JSON of any response
type Json = any;

/** A deployment with a root password, whose members have been evicted since they took the keys. */
async function filled(variables = {}, fields = {}, slicePauseMs?: number) {
  useSmallSlices(slicePauseMs);
  const secrets = { ETCD_ROOT_PASSWORD: 'secret', EDGETCD_OPERATOR_TOKEN: OPERATOR };
  const site = new NamedClusterSite(
    { ...secrets, ETCD_AUTH_TOKEN_TTL: '86400', ...variables },
    reliable,
  );
  onTestFinished(() => site.close());
  const hurry = <T>(work: PromiseLike<T>) => site.clock.hurry(Promise.resolve(work), 120_000);
  const headers = { authorization: '' };
  const send = (path: string, sent: object | string) => {
    const body = typeof sent === 'string' ? sent : JSON.stringify(sent);
    return site.fetchAnew(`/v3/${path}`, { method: 'POST', headers, body });
  };
  const post = (path: string, body: object): Promise<Json> =>
    hurry(send(path, body).then((response) => response.json()));
  while (!headers.authorization) {
    await site.clock.advance(500);
    const { token = '' } = await post('auth/authenticate', { name: 'root', password: 'secret' });
    headers.authorization = token;
  }
  if ('lease' in fields) await post('lease/grant', { ID: fields.lease, TTL: 1_000 });
  const fill = async (keyCount = KEYS): Promise<number> => {
    let revision = 0;
    for (let at = 0; at < KEYS; at += 20) {
      const success = Array.from({ length: 20 }, (_, i) => ({
        request_put: { key_utf8: `k/${((at + i) * 37) % keyCount}`, value_utf8: 'v', ...fields },
      }));
      revision = Number((await post('kv/txn', { success })).header.revision);
    }
    return revision;
  };
  const revision = await fill();
  await site.clock.advance(2_000);
  site.deploy({});
  const count = async (more = {}) =>
    Number((await post('kv/range', { ...ALL, count_only: true, ...more })).count ?? 0);
  const asOperator = (path: string, member = 'm1') => {
    const own = { authorization: `Bearer ${OPERATOR}`, 'x-etcd-endpoint': member };
    return hurry(site.fetchAnew(path, { headers: own }));
  };
  const rescued = async (member?: string) => {
    const bytes = await hurry((await asOperator('/snapshot', member)).arrayBuffer());
    const file = new SnapshotStream();
    return installed([...file.push(new Uint8Array(bytes)), ...file.finish()]);
  };
  /** The version in the first byte of the row meta. */
  const isTorn = () =>
    site.objects.some(({ database }) => {
      // The record of the deployment is no member.
      if (!database.has('state_meta_0')) return false;
      const row = database.table('state_meta_0').get('meta') as ArrayBuffer;
      return new Uint8Array(row)[0] === 4;
    });
  const beginDeletion = async () => {
    send('kv/deleterange', ALL).catch(() => {});
    while (!isTorn()) await site.clock.advance(1);
  };
  return {
    site,
    revision,
    hurry,
    send,
    post,
    fill,
    count,
    asOperator,
    rescued,
    isTorn,
    beginDeletion,
  };
}

describe('no event exceeds its budget', () => {
  it('in a deletion of expiring keys that a client watches', async () => {
    const { site, revision, hurry, post, count } = await filled(THREE, { ttl: 600 });
    const fetch = async (input: string | URL | Request, init?: RequestInit) => {
      const { pathname, search } = new URL(String(input));
      return site.fetchAnew(pathname + search, init);
    };
    const auth = { username: 'root', password: 'secret' };
    const etcd = new Etcd({ binding: { fetch }, clock: site.clock, auth });
    onTestFinished(() => etcd.close());
    const watched = (async () => {
      const keys = new Set<string>();
      for await (const { key } of etcd
        .watch()
        .prefix('k/')
        .startRevision(revision + 1)) {
        if (keys.add(key).size === KEYS) return keys.size;
      }
    })();
    await site.clock.advance(100);
    const { header, deleted, prev_kvs } = await post('kv/deleterange', { ...ALL, prev_kv: true });
    expect([header.revision, deleted]).toEqual([`${revision + 1}`, `${KEYS}`]);
    expect(prev_kvs).toHaveLength(KEYS);
    expect(await hurry(watched)).toBe(KEYS);
    expect([await count(), await count({ revision })]).toEqual([0, KEYS]);
  });

  it('when a lease with many keys is listed, saved, and expires', async () => {
    const { site, revision, post, rescued } = await filled({}, { lease: 7 });
    expect((await post('lease/timetolive', { ID: 7, keys: true })).keys).toHaveLength(KEYS);
    expect((await rescued()).keyCount).toBe(KEYS);
    await site.clock.advance(1_200_000);
    const { header, count } = await post('kv/range', ALL);
    expect([header.revision, count]).toEqual([`${revision + 1}`, undefined]);
  });

  it('when a restricted user lists many leases', async () => {
    const { site, hurry, send, post } = await filled();
    const attach = async (ID: number) => {
      await send('lease/grant', { ID, TTL: 3_600 });
      await send('kv/put', { key_utf8: `k/${ID}`, lease: ID });
    };
    for (let ID = 100; ID < 100 + KEYS; ID += 50) {
      await hurry(Promise.all(Array.from({ length: 50 }, (_, i) => attach(ID + i))));
    }
    const user = { name: 'app', password: 'secret' };
    const perm = { key: btoa('k/'), range_end: btoa('k0') };
    await post('auth/role/add', { name: 'app' });
    await post('auth/role/grant', { name: 'app', perm });
    await post('auth/user/add', user);
    await post('auth/user/grant', { user: 'app', role: 'app' });
    const headers = { authorization: (await post('auth/authenticate', user)).token };
    site.deploy({});
    const init = { method: 'POST', headers, body: '{}' };
    const list = (): Promise<Json> =>
      hurry(site.fetchAnew('/v3/lease/leases', init).then((response) => response.json()));
    expect((await list()).leases).toHaveLength(KEYS);
    await post('kv/put', { key_utf8: 'other', lease: 99 + KEYS });
    expect((await list()).message).toContain('permission denied');
  });

  it('in reads of all keys, alone and in a transaction', async () => {
    const { revision, post, hurry, send } = await filled();
    const newest = { ...ALL, sort_target: 'MOD', sort_order: 'DESCEND', limit: 1 };
    const compare = [{ ...ALL, target: 'VERSION', result: 'EQUAL', version: 1 }];
    const reads = [newest, ALL, { ...ALL, min_mod_revision: revision }];
    const alone = await Promise.all(reads.map((read) => post('kv/range', read)));
    expect(alone.map(({ kvs }) => kvs.length)).toEqual([1, KEYS, 20]);
    const success = [
      { request_put: { key_utf8: 'a' } },
      ...reads.map((request_range) => ({ request_range })),
    ];
    const { responses } = await post('kv/txn', { compare, success });
    expect(responses.slice(1).map((op: Json) => op.response_range.kvs)).toEqual(
      alone.map(({ kvs }) => kvs),
    );
    expect(await post('maintenance/hashkv', {})).toHaveProperty('hash');
    expect(await post('election/leader', { name: btoa('k') })).toHaveProperty('kv');
    const streamed = await hurry(send('kv/rangestream', ALL).then((response) => response.text()));
    expect(streamed).toContain(`"count":"${KEYS}"`);
  });

  it('in the history of a large deletion', async () => {
    const { revision, post } = await filled();
    await post('kv/deleterange', ALL);
    const changes = async (request: object) => (await post('kv/history', request)).changes;
    expect(await changes(ALL)).toHaveLength(KEYS);
    expect(await changes({ key_utf8: 'k/999', prefix: true })).toHaveLength(2);
    await post('kv/compaction', { revision: revision + 1, physical: true });
    expect(await changes({ ...ALL, after_key: btoa('k/1') })).toHaveLength(1);
  });

  it('in a compaction of keys that are overwritten in turn', async () => {
    const { post, fill, count } = await filled();
    const revision = await fill(50);
    await fill(50);
    const size = async () => Number((await post('maintenance/status', {})).dbSize);
    const before = await size();
    await post('kv/compaction', { revision, physical: true });
    expect(await size()).toBeLessThan(before - 10 * KEYS);
    expect(await count({ revision })).toBe(KEYS);
  });
});

describe('a deletion in slices', () => {
  it('shows no part of itself, and ends after a reset without a request', async () => {
    const { site, revision, post, count, isTorn, beginDeletion } = await filled();
    await beginDeletion();
    const first = await post('kv/range', { key_utf8: 'k/0', serializable: true });
    expect([first.header.revision, first.count]).toEqual([`${revision}`, '1']);
    site.deploy({});
    expect(isTorn()).toBe(true);
    await site.clock.advance(100_000);
    expect(isTorn()).toBe(false);
    expect(await count()).toBe(0);
  });

  it('does not continue for the status of a restore', async () => {
    const { site, asOperator, beginDeletion } = await filled();
    await beginDeletion();
    site.deploy({});
    const tombstoneBytes = () => site.objects[0]?.database.table('state_dead_0').bytes;
    const before = tombstoneBytes();
    expect((await asOperator('/restore')).status).toBe(200);
    await site.clock.advance(3_000);
    expect(tombstoneBytes()).toBe(before);
  });

  it.each([{}, { EDGETCD_RESTORE: 'true' }])('is whole in a snapshot, with %o', async (mode) => {
    const { site, revision, rescued, beginDeletion } = await filled();
    await beginDeletion();
    site.deploy(mode);
    const machine = await rescued();
    expect([machine.revision, machine.keyCount]).toEqual([revision + 1, 0]);
    const before = range('k/', 'k0', { revision: BigInt(revision) });
    expect(machine.range(before, INTERNAL).kvs).toHaveLength(KEYS);
    expect(site.objects[0]?.database.tableNames().join()).not.toContain('scratch');
  });
});

describe.each([{}, THREE])('beside a deletion in slices, with %o', (members) => {
  async function deleting(forMs = 2_000) {
    const rig = await filled(members, { ttl: 3_600 }, 100);
    for (const ID of [7, 8]) await rig.post('lease/grant', { ID, TTL: 60 });
    await rig.post('kv/put', { key_utf8: 'other', lease: 7 });
    await rig.post('kv/put', { key_utf8: 'soon', ttl_ms: 500 });
    rig.site.deploy({});
    for (const ID of [7, 8]) await rig.post('lease/keepalive', { ID });
    rig.site.clock.lateMsMax = 0;
    await rig.beginDeletion();
    await rig.site.clock.advance(forMs);
    return rig;
  }

  it.each([false, true])(
    'other keys and leases are served; after a deploy: %s',
    async (deploys) => {
      const { site, revision, post, send, isTorn, count } = await deleting();
      send('kv/put', { key_utf8: 'behind' }).catch(() => {});
      if (deploys) site.deploy({});
      const other = { key_utf8: 'other', prefix: true };
      for (const path of ['kv/range', 'kv/range?max_staleness=100']) {
        expect(await post(path, other)).toMatchObject({
          header: { revision: `${revision + 2}` },
          count: '1',
        });
      }
      expect((await post('kv/txn', { success: [{ request_range: other }] })).succeeded).toBe(true);
      expect((await post('lease/keepalive', { ID: 7 })).result.TTL).toBe('60');
      expect(isTorn()).toBe(true);
      expect(await count()).toBe(0);
    },
  );

  it('so they are after a deploy at its very beginning', async () => {
    const { site, post, isTorn } = await deleting(0);
    site.deploy({});
    expect((await post('lease/keepalive', { ID: 7 })).result.TTL).toBe('60');
    expect((await post('kv/range', { key_utf8: 'other' })).count).toBe('1');
    expect(isTorn()).toBe(true);
  });

  it('a revoked lease and an overdue key wait, and hold up no other lease', async () => {
    const { site, hurry, post, send, isTorn } = await deleting();
    send('lease/revoke', { ID: 8 }).catch(() => {});
    await site.clock.advance(200);
    const waiting = [send('lease/keepalive', { ID: 8 }), send('kv/range', { key_utf8: 'soon' })];
    expect((await post('lease/keepalive', { ID: 7 })).result.TTL).toBe('60');
    expect(isTorn()).toBe(true);
    const [renewal, read]: Json = await hurry(
      Promise.all(waiting.map(async (each) => (await each).json())),
    );
    expect([renewal.result.ID, renewal.result.TTL]).toEqual(['8', undefined]);
    expect(Object.keys(read)).toEqual(['header']);
  });

  it('a keepalive that waits holds up no other of its stream', async () => {
    const { site, hurry, send, isTorn } = await deleting();
    send('lease/revoke', { ID: 8 }).catch(() => {});
    await site.clock.advance(200);
    const { body } = await hurry(send('lease/keepalive', '{"ID":8}{"ID":7}'));
    const lines = readLines(must(body, 'a stream'));
    const next = async () => JSON.parse((await hurry(lines.next())).value ?? '').result;
    expect([await next(), isTorn()]).toMatchObject([{ ID: '7', TTL: '60' }, true]);
    expect(await next()).toEqual({ header: expect.anything(), ID: '8' });
  });
});

describe('a mass expiry', () => {
  it('does not time out a read that covers it', async () => {
    const { site, post } = await filled({}, { ttl: 60 }, 500);
    await site.clock.advance(70_000);
    expect(Object.keys(await post('kv/range', ALL))).toEqual(['header']);
  });

  it.each(['kv/range', 'kv/deleterange'])('pauses between its commands for %s', async (path) => {
    const { site, post, send, hurry } = await filled({}, { ttl: 60 });
    await site.clock.advance(70_000);
    site.clock.lateMsMax = 0;
    const covering = send(path, ALL).then((response) => response.json());
    await site.clock.advance(5);
    const during = Number((await post('kv/range', { key_utf8: 'other' })).header.revision);
    const { header, ...rest }: Json = await hurry(covering);
    expect(rest).toEqual({});
    expect(header.revision - during).toBeGreaterThan(10);
  });
});

describe('a member that cannot apply an entry', () => {
  const increment = { request_increment: { key_utf8: 'counter', delta: 1 } };
  const breakIncrements = () => useDefect('mvcc/increment.ts', 'evaluateIncrement');

  it('serves its operator, and continues with another release', async () => {
    const { site, revision, post, count, asOperator, rescued } = await filled();
    const mend = await breakIncrements();
    site.deploy({});
    await post('kv/put', { key_utf8: 'k/last' });
    await post('kv/txn', { success: [increment] });
    expect((await post('kv/range', ALL)).message).toContain('cannot apply entry');
    expect((await asOperator('/restore')).status).toBe(200);
    const machine = await rescued();
    expect([machine.revision, machine.keyCount]).toEqual([revision + 1, KEYS + 1]);
    mend();
    site.deploy({});
    expect(await count()).toBe(KEYS + 1);
  });

  it('saves no snapshot with a part of it, and names the way out', async () => {
    const { site, send, isTorn, asOperator } = await filled();
    send('kv/txn', { success: [{ request_delete_range: ALL }, increment] }).catch(() => {});
    while (!isTorn()) await site.clock.advance(1);
    site.deploy({ EDGETCD_RESTORE: 'true' });
    await breakIncrements();
    site.deploy({});
    expect(await (await asOperator('/snapshot')).text()).toContain('restore a backup');
  });
});
