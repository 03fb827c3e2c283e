import { describe, expect, it } from 'vitest';
import { permissionsOf } from '../../src/server/state/auth/permissions.ts';
import { NOBODY } from '../../src/shared/api/auth/caller.ts';
import { Permission_Type } from '../../src/shared/api/gen/auth_pb.ts';
import {
  RangeRequest_SortOrder as Order,
  RangeRequest_SortTarget as Target,
} from '../../src/shared/api/gen/rpc_pb.ts';
import { AUTH_CACHES, namedMemory } from '../../src/shared/config/memory.ts';
import { must } from '../../src/shared/lib/assert.ts';
import { textOf, utf8 } from '../../src/shared/lib/bytes.ts';
import { MeteredMember } from '../support/state/cost/metered_member.ts';
import { ops, range } from '../support/state/single.ts';

/** A member of a named cluster has the smallest caches. One that overflows must stay of use. */

const times = <T>(length: number, work: (i: number) => T) =>
  Array.from({ length }, (_, i) => work(i));
const nameOf = (prefix: string, i: number) =>
  `${prefix}/${String((7_919 * i) % 1_000_003).padStart(16, '0')}`;

function add(member: MeteredMember, prefix: string, from: number, count: number): void {
  for (let at = from; at < from + count; at += 20) {
    member.txn({ success: times(20, (i) => ops.put(nameOf(prefix, at + i), 'v')) });
  }
}

function filled(prefixes: readonly string[], keys: number): MeteredMember {
  const member = new MeteredMember(namedMemory);
  for (const prefix of prefixes) add(member, prefix, 0, keys);
  member.restart();
  return member;
}

const within = (prefix: string, fields: Parameters<typeof range>[2]) =>
  range(`${prefix}/`, `${prefix}0`, fields);
const byAge = (sortOrder: Order) => ({ sortTarget: Target.CREATE, sortOrder, limit: 1n });

/** The mean of the rows that each of these steps reads. */
function rowsEach(member: MeteredMember, steps: number, step: (i: number) => unknown): number {
  return member.measure(() => times(steps, step)).rows / steps;
}

describe('keys in the order of their creation', () => {
  const take = (member: MeteredMember, prefix: string, order: Order) =>
    member.delete(textOf(must(member.read(within(prefix, byAge(order))).kvs[0], 'a job').key));

  it.each([
    ['a queue', ['q'], 4_000, [Order.ASCEND]],
    ['a stack', ['q'], 4_000, [Order.DESCEND]],
    ['both ends', ['q'], 4_000, [Order.ASCEND, Order.DESCEND]],
    ['six queues', [...'abcdef'], 500, [Order.ASCEND]],
  ])('cost a few rows each: %s', (_, prefixes, keys, orders) => {
    const member = filled(prefixes, keys);
    const step = (i: number) => {
      if (i % 100 === 0) for (const prefix of prefixes) add(member, prefix, keys + i, 20);
      take(member, prefixes[i % prefixes.length] ?? '', orders[i % orders.length] ?? Order.NONE);
    };
    expect(rowsEach(member, 1_800, step)).toBeLessThan(25);
  });

  it('cost a few rows each in pages', () => {
    const member = filled(['q'], 4_000);
    let minCreateRevision = 0n;
    const page = () => {
      const request = within('q', { ...byAge(Order.ASCEND), limit: 20n, minCreateRevision });
      minCreateRevision = must(member.read(request).kvs.at(-1), 'a key').createRevision + 1n;
    };
    expect(rowsEach(member, 200, page) / 20).toBeLessThan(12);
  });

  it('are kept although each scan pauses for a write', () => {
    const member = filled(['q'], 9_000);
    const oldest = within('q', byAge(Order.ASCEND));
    member.machine.budget.renew();
    let pauses = 0;
    for (const _ of member.machine.reads.range(oldest, NOBODY)()) {
      add(member, 'q', 9_000 + 20 * pauses++, 20);
      member.machine.budget.renew();
    }
    expect(pauses).toBeGreaterThan(0);
    expect(rowsEach(member, 1, () => member.read(oldest))).toBeLessThan(5);
    expect(member.read(oldest).count).toBe(BigInt(9_000 + 20 * pauses));
  });
});

describe('counts', () => {
  it('of a few more prefixes than fit are mostly kept', () => {
    const prefixes = times(180, (i) => `customers/${i}`);
    const member = filled(prefixes, 40);
    const count = (i: number) => member.read(within(prefixes[i % 180] ?? '', { countOnly: true }));
    times(360, count);
    expect(rowsEach(member, 540, count)).toBeLessThan(40 * 0.6);
  });

  it('at a revision that memory has forgotten read the changes since, and not all keys', () => {
    const member = filled(['k'], 3_000);
    const then = within('k', { countOnly: true, revision: BigInt(member.machine.revision) });
    member.read(then);
    add(member, 'k', 3_000, 600);
    for (let i = 0; i < 50; i++) member.put(nameOf('k', 2_975 + 25 * i), 'v'.repeat(5_000));
    member.delete('k/', nameOf('k', 5));
    member.machine.flush();
    expect(rowsEach(member, 1, () => expect(member.read(then).count).toBe(3_000n))).toBeLessThan(
      99,
    );
  });

  it.each([
    [35, 0],
    [45, 0.5],
  ])('of %i lists at once are mostly kept from page to page', (lists, lostShare) => {
    const prefixes = times(lists, (i) => `${i}`);
    const member = filled(prefixes, 200);
    const starts = prefixes.map((prefix) => `${prefix}/`);
    const page = (i: number) => {
      const at = i % lists;
      const { kvs } = member.read(range(starts[at] ?? '', `${at}0`, { limit: 2n }));
      starts[at] = `${textOf(must(kvs.at(-1), 'a key').key)}\0`;
    };
    times(lists, page);
    expect(rowsEach(member, 10 * lists, page)).toBeLessThan(10 + 200 * lostShare);
  });
});

it('the permissions of a role with 500 grants fit', () => {
  const permissions = times(500, (i) => ({
    permType: Permission_Type.READWRITE,
    key: utf8(`projects/${i}/`),
    rangeEnd: utf8(`projects/${i}0`),
  }));
  const user = { name: 'app', roles: ['app'], noPassword: true, passwordHash: '' };
  const { bytes } = permissionsOf({ ...user, passwordRevision: 0 }, (name) => ({
    name,
    permissions,
  }));
  expect(bytes).toBeLessThan(namedMemory.authCacheBytesMax / AUTH_CACHES);
});
