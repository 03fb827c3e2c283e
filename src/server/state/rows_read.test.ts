import { describe, expect, it, vi } from 'vitest';
import { auth, Guarded, READWRITE, refusalOf } from '../../../test/support/state/auth.ts';
import { installed, ops, put, range } from '../../../test/support/state/single.ts';
import { RangeRequest_SortOrder as Order } from '../../shared/api/gen/rpc_pb.ts';
import { must } from '../../shared/lib/assert.ts';
import { textOf } from '../../shared/lib/bytes.ts';
import { runWhole } from '../../shared/lib/sliced.ts';
import { CONFIG_KEY, encodeConfig } from './auth/auth_records.ts';
import { Budget } from './store/budget.ts';

// History has many rows, and the cache holds one.
vi.mock('../../shared/config.ts', async (original) => {
  const config = await original<typeof import('../../shared/config.ts')>();
  const limits = { ...config.limits, historyRowBytes: 2_048, historyCacheRowsMax: 1 };
  return { ...config, limits: { ...limits, authUsersMax: 100 } };
});

const keyOf = (prefix: string, i: number) => prefix + String(i).padStart(4, '0');

class Metered extends Guarded {
  fill(prefix: string, count: number, value = '', lease = 0n): bigint {
    const puts = Array.from({ length: count }, (_, i) =>
      ops.put(keyOf(prefix, i), value, { lease }),
    );
    for (let at = 0; at < count; at += 100) this.txn({ success: puts.slice(at, at + 100) });
    this.machine.flush();
    return BigInt(this.machine.revision);
  }

  evict(): void {
    this.machine.flush();
    this.restart();
  }

  /** The rows that the work reads. A query without a result counts as one. */
  rowsOf(work: () => void): number {
    const spies = (['get', 'scan', 'countFirst'] as const).map((name) =>
      vi.spyOn(this.store, name),
    );
    work();
    let rows = 0;
    for (const spy of spies) {
      for (const { value } of spy.mock.results) {
        if (value && 'count' in value) rows += value.count || 1;
        else rows += (Array.isArray(value) && value.length) || 1;
      }
      spy.mockRestore();
    }
    return rows;
  }
}

describe('a cold count', () => {
  it.each([
    ['one key', range('m0003', '', { countOnly: true }), 1n, 1],
    ['a prefix', range('m', 'n', { countOnly: true }), 20n, 20],
    ['a page', range('m', 'n', { limit: 5n }), 20n, 26],
    ['the last keys', range('z0490', '\0', { countOnly: true }), 10n, 10],
    ['all keys', range('\0', '\0', { countOnly: true }), 1_020n, 1],
  ])('of %s reads no other keys', (_, request, count, rows) => {
    const member = new Metered();
    member.fill('a', 500);
    member.fill('m', 20);
    member.fill('z', 500);
    member.evict();
    expect(member.rowsOf(() => expect(member.machine.range(request).count).toBe(count))).toBe(rows);
  });
});

describe('a list in pages', () => {
  it.each([
    ['at a revision', {}, '\0'],
    ['from the last key of each page', {}, ''],
    ['backwards', { sortOrder: Order.DESCEND }, null],
    ['without a fixed revision', { revision: 0n }, '\0'],
  ])('%s counts its range once', (_, fields, suffix) => {
    const member = new Metered();
    const request = { revision: member.fill('k', 1_000), limit: 40n, ...fields };
    member.put('other');
    member.evict();
    const rows = member.rowsOf(() => {
      let [start, end, left] = ['k', 'l', 1_000];
      for (let more = true; more; ) {
        const page = member.machine.range(range(start, end, request));
        expect(page.count).toBe(BigInt(left));
        const last = textOf(must(page.kvs.at(-1), 'a key').key);
        if (suffix === null) end = last;
        else start = last + suffix;
        member.put(`kz${left}`);
        left -= page.kvs.length - Number(suffix === '') - Number(request.revision === 0n);
        more = page.more;
      }
    });
    expect(rows).toBeLessThan(2_300);
  });

  it('takes no count from a revision that was not complete', () => {
    const member = new Metered();
    member.fill('k', 10);
    member.txn({ success: [ops.put('ka'), ops.range('k', 'l', { limit: 2n }), ops.put('kb')] });
    expect(member.range('k0002', 'l', { limit: 2n })).toMatchObject({ count: 10n });
  });

  it('reads no tombstones from before its revision', () => {
    const member = new Metered();
    member.fill('k', 500);
    member.delete('k', 'l');
    const revision = member.fill('kz', 1);
    member.put('other');
    const read = () => expect(member.found('k', 'l', { revision })).toEqual(['kz0000=']);
    expect(member.rowsOf(read)).toBe(1);
  });
});

describe('keys that were overwritten many times since a revision', () => {
  const old = Array.from({ length: 50 }, (_, i) => `${keyOf('k', i)}=old`);
  const overwrite = (member: Metered, value = 'new') => {
    for (let round = 0; round < 100; round++) member.fill('k', 50, value);
  };

  it.each([
    ['small', 'new', 20],
    ['large', 'x'.repeat(1_000), 130],
  ])('are read without their later %s versions', (_, value, rowsMax) => {
    const member = new Metered();
    member.enableFeatures();
    const revision = member.fill('k', 50, 'old');
    overwrite(member, value);
    member.evict();
    const one = () => expect(member.found('k0007', '', { revision })).toEqual([old[7]]);
    expect(member.rowsOf(one)).toBeLessThan(15);
    const all = () => expect(member.found('k', 'l', { revision })).toEqual(old);
    expect(member.rowsOf(all)).toBeLessThan(50 + rowsMax);
  });

  it('share each row of history, also if they change at different rates', () => {
    const member = new Metered();
    const revision = member.fill('k', 50, 'old');
    member.fill('other', 2_000);
    for (let round = 0; round < 100; round++) member.fill('k', 1 + ((round * 7) % 50));
    member.evict();
    const scan = vi.spyOn(member.store, 'scan');
    expect(member.found('k', 'l', { revision })).toEqual(old);
    const firstKeys = scan.mock.results.flatMap(({ value }) => value[0]?.key.join() ?? []);
    // The two searches meet in a row, and the revision ends within another.
    expect(firstKeys.length - new Set(firstKeys).size).toBeLessThanOrEqual(2);
  });

  it('share their rows in a snapshot', () => {
    const member = new Metered();
    member.fill('k', 50, 'old');
    const snapshot = member.machine.openSnapshot();
    overwrite(member);
    const rows = member.rowsOf(() => {
      const { kvs } = installed(member.snapshotChunks(snapshot)).range(range('k', 'l'));
      expect(kvs.map(({ value }) => textOf(value))).toEqual(Array(50).fill('old'));
    });
    expect(rows).toBeLessThan(100);
  });
});

describe.each([1, 40])('a user with %i ranges', (ranges) => {
  function withLease(): Metered {
    const member = new Metered();
    const singles = Array.from({ length: ranges - 1 }, (_, i) => [keyOf('b', i), ''] as const);
    const all = [...singles, ['k', 'l'] as const];
    member.grant(7n);
    member.fill('k', 500, '', 7n);
    member.enable({ app: all.map(([key, end]) => ['app', READWRITE, key, end]) });
    member.evict();
    return member;
  }

  it('does not read the keys of a lease to use it or to list it', () => {
    const member = withLease();
    const [app, { authorizer }] = [member.as('app'), member.machine];
    const request = { case: 'put', value: put('kz', '', { lease: 7n }) } as const;
    expect(member.rowsOf(() => expect(member.refusal(request, app)).toBeNull())).toBeLessThan(25);
    expect(member.rowsOf(() => authorizer.checkLeaseKeys(app, 7n, 'write'))).toBeLessThan(10);
    expect(
      member.rowsOf(() => runWhole(authorizer.checkLeasedKeys(app, new Budget()))),
    ).toBeLessThan(30);
  });

  it.each(['a', 'b0001\0', 'b0020x', 'j', 'l', 'z'])('is refused if the lease has %j', (key) => {
    const member = withLease();
    const [app, { authorizer }] = [member.as('app'), member.machine];
    member.give({ case: 'put', value: put(key, '', { lease: 7n }) });
    expect(refusalOf(() => authorizer.checkLeaseKeys(app, 7n, 'write'))).toMatch(/denied/);
    expect(refusalOf(() => runWhole(authorizer.checkLeasedKeys(app, new Budget())))).toMatch(
      /denied/,
    );
  });
});

it('a new user reads the others only once after an earlier release', () => {
  const member = new Metered();
  member.enableFeatures();
  for (let i = 0; i < 100; i++) member.give(auth.addUser(`u${i}`));
  member.machine.flush();
  const value = encodeConfig({ enabled: false, everEnabled: false, revision: 101 });
  member.store.put('auth', [{ key: CONFIG_KEY, value }]);
  member.restart();
  member.give(auth.deleteUser('u0'));
  member.evict();
  const add = () => expect(member.refusal(auth.addUser('last'))).toBeNull();
  expect(member.rowsOf(add)).toBeLessThan(10);
  expect(member.refusal(auth.addUser('beyond'))).toMatch(/too many/);
});
