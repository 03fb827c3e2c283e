import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import {
  Code,
  type Etcd,
  EtcdLeaseInvalidError,
  EtcdLockFailedError,
  EtcdLockHeldError,
  EtcdNoLeaderError,
} from '../../../src/client/index.ts';
import { codeOf, take, watches } from './watch_suite.ts';

/** Opens a client of a running cluster. Each runtime has its own way. */
export type OpenClient = () => Etcd | Promise<Etcd>;

/** The number of concurrent calls. */
const CROWD = 300;

const pause = (ms: number): Promise<void> => new Promise((resolve) => setTimeout(resolve, ms));

/**
 * The behaviour of the client, independent of its transport. Every transport passes all tests.
 * @param pass lets the time of the cluster and its clients pass
 * @param served the version of etcd that the members report
 */
export function clientSuite(name: string, open: OpenClient, pass = pause, served = '3.7.1'): void {
  describe(`the client over ${name}`, () => {
    let whole: Etcd;
    let etcd: Keys;

    beforeAll(async () => {
      whole = await open();
      etcd = whole.namespace(`${name}/`);
    });
    afterAll(() => whole.close());

    keysAndValues(() => etcd);
    putsAtOnce(() => etcd, pass);
    crowds(() => etcd);
    transactions(() => etcd);
    watches(() => ({ etcd, whole }));
    leases(() => ({ etcd, whole }), pass);
    locks(() => etcd);
    attemptsToLock(() => etcd);
    elections(() => etcd);
    limits(() => ({ etcd, whole }));
    operators(() => whole, served);
    closing(open);
  });
}

function closing(open: OpenClient): void {
  it('ends everything when it is closed, without warnings about many signals', async () => {
    const etcd = await open();
    const { signal } = new AbortController();
    const lock = await etcd.lock('closing').ttl(5).acquire();
    const waiting = codeOf(etcd.lock('closing').ttl(5).acquire({ signal }));
    const watchers = await Promise.all(
      Array.from({ length: 12 }, () => etcd.watch().key('closing').signal(signal).create()),
    );
    const watching = watchers.map((watcher) => codeOf(take(watcher, 1)));
    etcd.close();
    const ended = await Promise.all([waiting, ...watching]);
    expect(new Set(ended)).toEqual(new Set([Code.canceled]));
    expect(lock.signal.aborted).toBe(true);
    expect(await codeOf(etcd.get('a'))).toBe(Code.canceled);
  });
}

type Keys = ReturnType<Etcd['namespace']>;

function keysAndValues(of: () => Keys): void {
  it('puts and gets text, bytes, numbers and JSON', async () => {
    const etcd = of();
    await etcd.put('text').value('grüezi');
    await etcd.put('bytes').value(Uint8Array.of(0, 255));
    await etcd.put('number').value(12.5);
    await etcd.put('json').json({ a: [1, null] });
    expect(await etcd.get('text')).toBe('grüezi');
    expect(await etcd.get('bytes').buffer()).toEqual(Uint8Array.of(0, 255));
    expect(await etcd.get('number').number()).toBe(12.5);
    expect(await etcd.get('json').json()).toEqual({ a: [1, null] });
    expect(await etcd.get('none')).toBe(null);
    expect([await etcd.get('text').exists(), await etcd.get('none').exists()]).toEqual([
      true,
      false,
    ]);
  });

  it('returns versions and revisions, and reads old revisions', async () => {
    const etcd = of();
    const first = await etcd.put('versions').value('1');
    expect(first.previous).toBe(null);
    const second = await etcd.put('versions').value('2').getPrevious();
    expect(second.revision).toBeGreaterThan(first.revision);
    expect(second.previous?.string()).toBe('1');
    const kv = await etcd.get('versions').kv();
    expect(kv).toMatchObject({
      key: 'versions',
      version: 2,
      createRevision: first.revision,
      modRevision: second.revision,
      lease: 0n,
    });
    expect(await etcd.get('versions').revision(first.revision)).toBe('1');
    expect(await etcd.get('versions').serializable().options({ timeoutMs: 5_000 })).not.toBe('3');
  });

  it('reads, counts, sorts and deletes ranges', async () => {
    const keys = of().namespace('ranges/');
    for (const [key, value] of Object.entries({ a: 3, b: 1, c: 2 })) {
      await keys.put(key).value(value);
    }
    expect(await keys.getAll()).toEqual({ a: '3', b: '1', c: '2' });
    expect(await keys.getAll().prefix('b').numbers()).toEqual({ b: 1 });
    expect(await keys.getAll().inRange({ start: 'b', end: 'c' }).keys()).toEqual(['b']);
    expect(await keys.getAll().sort('Value', 'Ascend').keys()).toEqual(['b', 'c', 'a']);
    expect(await keys.getAll().count()).toBe(3);
    const limited = await keys.getAll().limit(2).response();
    expect([limited.kvs.length, limited.more, limited.count]).toEqual([2, true, 3]);
    const { deleted, previous } = await keys.delete().prefix('a').getPrevious();
    expect([deleted, previous.map((kv) => kv.number())]).toEqual([1, [3]]);
    expect((await keys.delete().all()).deleted).toBe(2);
    expect(await keys.getAll().strings()).toEqual({});
  });

  it('keeps the value or the lease on request', async () => {
    const etcd = of();
    await etcd.put('kept').value('v');
    await etcd.put('kept').touch();
    expect(await etcd.get('kept').kv()).toMatchObject({ version: 2 });
    expect(await etcd.get('kept')).toBe('v');
    expect(await codeOf(etcd.put('not there').touch())).toBe(Code.invalidArgument);
  });

  it('supports values of a megabyte', async () => {
    const etcd = of();
    const value = new Uint8Array(1_000_000).map((_, i) => i * 31);
    await etcd.put('large').value(value);
    const found = await etcd.get('large').buffer();
    expect(found?.length).toBe(value.length);
    expect(found?.every((byte, i) => byte === value[i])).toBe(true);
    await etcd.delete().key('large');
  });
}

function putsAtOnce(of: () => Keys, pass: typeof pause): void {
  it('puts a value at once, without an await, and with a time to live', async () => {
    const etcd = of();
    const sent = etcd.put('at once', 'v');
    const { revision } = await sent;
    expect(await etcd.get('at once').kv()).toMatchObject({ modRevision: revision, lease: 0n });
    await etcd.put('short', 'v', { ttl: 1 });
    const { lease = 0n } = (await etcd.get('short').kv()) ?? {};
    expect(await etcd.leaseById(lease).timeToLive()).toBeLessThan(10);
    for (let i = 0; i < 200 && (await etcd.get('short').exists()); i++) await pass(100);
    expect(await etcd.get('short')).toBe(null);
  });
}

function crowds(of: () => Keys): void {
  it('supports many concurrent calls', async () => {
    const keys = of().namespace('many/');
    const names = Array.from({ length: CROWD }, (_, i) => `k${String(i).padStart(3, '0')}`);
    // With fetch each call opens a connection, which can outlast the default on a busy machine.
    const patient = { timeoutMs: 50_000 };
    const puts = await Promise.all(
      names.map((name) => keys.put(name).value(name).options(patient).exec()),
    );
    expect(new Set(puts.map(({ revision }) => revision)).size).toBe(CROWD);
    expect(await keys.getAll().keys()).toEqual(names);
    const gets = await Promise.all(names.map((name) => keys.get(name).options(patient).string()));
    expect(gets).toEqual(names);
  });
}

function transactions(of: () => Keys): void {
  it('runs a transaction and reports which branch was taken', async () => {
    const etcd = of();
    await etcd.delete().key('txn');
    const create = () =>
      etcd
        .txn()
        .if('txn', 'Create', '==', 0)
        .and('txn', 'Version', '<', 1)
        .then(etcd.put('txn').value('new'), etcd.get('txn'))
        .else(etcd.get('txn'))
        .commit();
    const first = await create();
    expect(first.succeeded).toBe(true);
    expect(first.results.map(({ type }) => type)).toEqual(['put', 'range']);
    const second = await create();
    expect(second.succeeded).toBe(false);
    const [range] = second.results;
    expect(range?.type === 'range' && range.kvs.map((kv) => [kv.key, kv.string()])).toEqual([
      ['txn', 'new'],
    ]);
  });

  it('supports nested transactions', async () => {
    const etcd = of();
    const inner = etcd.if('txn', 'Value', '!=', 'x').then(etcd.delete().key('none'));
    const outer = await etcd.txn().then(etcd.put('txn').value('y'), inner).commit();
    expect(outer.succeeded).toBe(true);
    const [, nested] = outer.results;
    expect(nested).toMatchObject({ type: 'txn', succeeded: true, results: [{ deleted: 0 }] });
    expect(await etcd.get('txn')).toBe('y');
  });
}

function leases(of: () => { etcd: Keys; whole: Etcd }, pass: typeof pause): void {
  it('grants a lease on first use, renews it, and revokes it with its keys', async () => {
    const { etcd, whole } = of();
    const lease = etcd.lease(4);
    await lease.put('leased').value('v');
    const id = await lease.grant();
    expect(await etcd.get('leased').kv()).toMatchObject({ lease: id });
    await pass(6_000);
    expect(await etcd.get('leased')).toBe('v');
    expect(await lease.keepaliveOnce()).toBe(lease.ttlSeconds);
    const { grantedTTL } = await whole.call('/v3/lease/timetolive', { ID: id });
    expect(grantedTTL).toBe(lease.ttlSeconds);
    await lease.revoke();
    await lease.revoke();
    expect(await etcd.get('leased')).toBe(null);
    expect(lease.signal.reason).toBeInstanceOf(EtcdLeaseInvalidError);
  });

  it('continues a lease by its id, as a later request does', async () => {
    const { etcd } = of();
    const first = etcd.lease(60, { keepalive: false });
    await first.put('continued', 'v');
    const { id } = JSON.parse(JSON.stringify({ id: String(first.id) })) as { id: string };
    const second = etcd.leaseById(id);
    await second.put('continued too', 'v');
    expect(await second.keepaliveOnce()).toBe(60);
    expect(await second.timeToLive()).toBeGreaterThan(50);
    await etcd.put('continued as well', 'v', { lease: id });
    await second.revoke();
    expect(await etcd.getAll().prefix('continued').keys()).toEqual([]);
    await expect(first.timeToLive()).rejects.toThrow(EtcdLeaseInvalidError);
    expect(first.signal.aborted).toBe(true);
    await expect(etcd.leaseById(id).keepaliveOnce()).rejects.toThrow(EtcdLeaseInvalidError);
  });

  it('detects that another client revoked its lease', async () => {
    const { etcd, whole } = of();
    const lease = etcd.lease(2);
    const ID = await lease.grant();
    await whole.call('/v3/lease/revoke', { ID });
    await new Promise<void>((resolve) => lease.signal.addEventListener('abort', () => resolve()));
    expect(lease.signal.reason).toBeInstanceOf(EtcdLeaseInvalidError);
    expect(await codeOf(lease.put('leased').value('v'))).toBe(Code.notFound);
  });
}

function locks(of: () => Keys): void {
  it('passes a lock from one client to the next, with increasing fencing tokens', async () => {
    const etcd = of();
    const order: number[] = [];
    let holders = 0;
    const hold = (): Promise<void> =>
      etcd.lock('mutex').do(async ({ fencingToken, held, signal }) => {
        expect(++holders).toBe(1);
        const { succeeded } = await etcd
          .txn()
          .and(held)
          .then(etcd.put('guarded').value('x'))
          .commit();
        expect([succeeded, signal.aborted]).toEqual([true, false]);
        order.push(fencingToken);
        holders--;
      });
    await Promise.all([hold(), hold(), hold()]);
    expect(order).toEqual([...order].sort((a, b) => a - b));
    expect(new Set(order).size).toBe(3);
  });

  it('stops waiting for a lock without leaving keys', async () => {
    const etcd = of();
    const lock = await etcd.lock('busy').ttl(60).acquire();
    const waiting = etcd.lock('busy').acquire({ signal: AbortSignal.timeout(300) });
    await expect(waiting).rejects.toThrow(/timeout|aborted/i);
    expect(await codeOf(etcd.lock('busy').acquire({ timeoutMs: 300 }))).toBe(Code.deadlineExceeded);
    await lock[Symbol.asyncDispose]();
    expect(lock.signal.aborted).toBe(true);
    const { succeeded } = await etcd.txn().and(lock.held).commit();
    expect(succeeded).toBe(false);
    await (await etcd.lock('busy').acquire({ timeoutMs: 10_000 })).release();
    expect(await etcd.getAll().prefix('busy/').keys()).toEqual([]);
  });
}

function attemptsToLock(of: () => Keys): void {
  it('acquires a lock only if it is free: one of many wins, the others leave no key', async () => {
    const etcd = of();
    const attempts = await Promise.allSettled(
      Array.from({ length: 8 }, () => etcd.lock('tried').tryAcquire()),
    );
    const locks = attempts.flatMap((each) => (each.status === 'fulfilled' ? [each.value] : []));
    const errors = attempts.flatMap((each) => (each.status === 'rejected' ? [each.reason] : []));
    expect([locks.length, errors.length]).toEqual([1, 7]);
    for (const error of errors) {
      expect(error).toBeInstanceOf(EtcdLockHeldError);
      expect(error).toMatchObject({ lock: 'tried', outcome: 'none' });
    }
    expect(await etcd.getAll().prefix('tried/').count()).toBe(1);
    // The lock is the same as that of the server: a client that waits gets it next.
    const next = etcd.lock('tried').acquire();
    while ((await etcd.getAll().prefix('tried/').count()) < 2) await pause(20);
    await locks[0]?.release();
    const last = await next;
    expect(last.fencingToken).toBeGreaterThan(locks[0]?.fencingToken ?? Infinity);
    await expect(etcd.lock('tried').tryAcquire()).rejects.toThrow(EtcdLockHeldError);
    await last.release();
    await (await etcd.lock('tried').tryAcquire()).release();
  });

  it('continues to hold a lock by the id of its lease', async () => {
    const etcd = of();
    const first = await etcd.lock('kept').ttl(60).tryAcquire();
    first.lease.release();
    const second = await etcd.lock('kept').resume(String(first.lease.id));
    expect([second.fencingToken, second.lease.ttlSeconds]).toEqual([first.fencingToken, 60]);
    expect((await etcd.txn().and(second.held).commit()).succeeded).toBe(true);
    await second.release();
    await expect(etcd.lock('kept').resume(first.lease.id)).rejects.toThrow(EtcdLockFailedError);
  });
}

function elections(of: () => Keys): void {
  it('campaigns, proclaims, observes and resigns', async () => {
    const election = of().election('president', 10);
    await expect(election.leader()).rejects.toThrow(EtcdNoLeaderError);
    const seen: string[] = [];
    const abort = new AbortController();
    const observing = (async () => {
      for await (const kv of election.observe({ signal: abort.signal })) seen.push(kv.string());
    })().catch(() => {});
    const first = await election.campaign('ada');
    expect((await election.leader()).string()).toBe('ada');
    const second = election.campaign('grace');
    // She joined the queue before the last proclamation, so her key has a lower revision.
    while ((await of().getAll().prefix('president/').count()) < 2) await pause(20);
    await first.proclaim('ada again');
    await pause(300);
    await first.resign();
    const elected = await second;
    expect(elected.fencingToken).toBeGreaterThan(first.fencingToken);
    expect((await election.leader()).string()).toBe('grace');
    for (let i = 0; i < 100 && !seen.includes('grace'); i++) await pause(50);
    abort.abort();
    await observing;
    expect(seen.at(-1)).toBe('grace');
    expect(new Set(seen).size).toBe(seen.length);
    await elected.resign();
  });
}

function limits(of: () => { etcd: Keys; whole: Etcd }): void {
  it('throws errors with the codes and messages of etcd, and whether a write may have succeeded', async () => {
    const { etcd, whole } = of();
    const error = await whole.call('/v3/lease/revoke', { ID: 404n }).catch((e: unknown) => e);
    expect(error).toBeInstanceOf(EtcdLeaseInvalidError);
    expect(error).toMatchObject({ code: Code.notFound, outcome: 'none' });
    expect((error as Error).message).toBe('etcdserver: requested lease not found');
    expect(await codeOf(etcd.delete())).toBe(Code.invalidArgument);
    expect(await codeOf(whole.call('/v3/kv/put', {}))).toBe(Code.invalidArgument);
    const future = etcd.get('a').revision(1_000_000_000);
    expect(await codeOf(future)).toBe(Code.outOfRange);
    const large = etcd.put('too large').value(new Uint8Array(1_600_000));
    expect(await codeOf(large)).toBe(Code.invalidArgument);
  });

  it('cancels a call on request', async () => {
    const { etcd } = of();
    const abort = new AbortController();
    const aborted = etcd.get('a').options({ signal: abort.signal }).string();
    abort.abort(new Error('not any more'));
    await expect(aborted).rejects.toThrow('not any more');
    const before = etcd.get('a').options({ signal: AbortSignal.abort(new Error('never')) });
    await expect(before.string()).rejects.toThrow('never');
    const signal = AbortSignal.abort(new Error('never'));
    await expect(etcd.put('never', 'v', { signal })).rejects.toThrow('never');
    expect(await etcd.get('never')).toBe(null);
  });
}

function operators(of: () => Etcd, served: string): void {
  it('returns members, status, alarms and hashes', async () => {
    const etcd = of();
    const members = await etcd.cluster.memberList();
    expect(members.length).toBeGreaterThan(0);
    const { version, raftTerm } = await etcd.maintenance.status();
    // On a busy machine an election may be in progress.
    const leaderOf = async () => (await etcd.maintenance.status()).leader;
    await expect.poll(leaderOf, { timeout: 20_000 }).toBeOneOf(members.map(({ ID }) => ID));
    expect([version, raftTerm > 0]).toEqual([served, true]);
    expect(await etcd.maintenance.alarms()).toEqual([]);
    expect((await etcd.maintenance.hashKV()).hash).toBeGreaterThan(0);
    expect(await etcd.auth.enabled()).toBe((await etcd.auth.users()).includes('root'));
  });

  it('manages users and roles', async () => {
    const { auth } = of();
    const [users, roles] = [await auth.users(), await auth.roles()];
    const role = auth.role('reader');
    const user = auth.user('ann');
    await role.create();
    await role.grant('Read', { prefix: 'pub/' });
    const [permission] = await role.permissions();
    expect(permission).toMatchObject({ permission: 'Read' });
    await user.create('secret');
    await user.addRole('reader');
    expect(await user.roles()).toEqual(['reader']);
    expect(await auth.users()).toEqual(['ann', ...users].sort());
    expect(await auth.roles()).toEqual(['reader', ...roles].sort());
    await user.removeRole('reader');
    await role.revoke({ prefix: 'pub/' });
    await user.setPassword('other');
    await user.delete();
    await role.delete();
    expect(await codeOf(user.roles())).toBe(Code.failedPrecondition);
  });

  it('takes a snapshot', async () => {
    let bytes = 0;
    for await (const blob of of().maintenance.snapshot()) bytes += blob.length;
    expect(bytes).toBeGreaterThan(1_000);
  });
}
