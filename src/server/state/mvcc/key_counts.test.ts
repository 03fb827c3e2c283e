import { describe, expect, it } from 'vitest';
import { cases } from '../../../../test/support/cases.ts';
import { range, Single } from '../../../../test/support/state/single.ts';
import { must } from '../../../shared/lib/assert.ts';
import { bytesOfMapKey, mapKey, utf8 } from '../../../shared/lib/bytes.ts';
import { intBetween, seededPrng } from '../../../shared/lib/prng.ts';
import { KeyCounts } from './key_counts.ts';

type Range = { start: Uint8Array; end: Uint8Array | null };

function countIn(keys: Iterable<string>, { start, end }: Range): number {
  const [from, to] = [mapKey(start), end && mapKey(end)];
  let count = 0;
  for (const key of keys) if (key >= from && (to === null || key < to)) count++;
  return count;
}

describe('counts of keys', () => {
  const seeds = [1, 2, 3].slice(0, cases(3));

  it.each(seeds)('are those of the keys, now and at past revisions (seed %i)', (seed) => {
    const prng = seededPrng(seed);
    // More keys than fences, and more changes than are remembered.
    const name = () => String(intBetween(prng, 0, 3_000)).padStart(intBetween(prng, 1, 6), '0');
    const live = new Set<string>(Array.from({ length: 1_000 }, name));
    const counts = new KeyCounts(live.size, 1, 330_000);
    const past = new Map([[1, new Set(live)]]);
    const counted = (wanted: Range, keys: Set<string> = live) => countIn(keys, wanted);
    for (let revision = 2; revision < 4_000; revision++) {
      const key = name();
      const by = live.delete(key) ? -1 : 1;
      if (by === 1) live.add(key);
      counts.grow(revision, key, by);
      if (revision % 100 === 0) past.set(revision, new Set(live));
      const end = prng.next() < 0.2 ? null : bytesOfMapKey(name());
      const wanted = { start: bytesOfMapKey(name()), end };
      const { count } = counts.count(wanted, (part) => ({ count: counted(part), next: null }));
      if (revision % 7 === 0) expect(count).toBe(counted(wanted));
      const [then, keys] = must([...past].at(-intBetween(prng, 1, Math.min(past.size, 12))), 'one');
      const growth = counts.growthSince(then, wanted);
      if (growth !== null) expect(count - growth).toBe(counted(wanted, keys));
      else expect(revision - then).toBeGreaterThan(1_000);
    }
  });

  it('read only the part of the range that was not counted before', () => {
    const counts = new KeyCounts(100, 1, 1_000);
    const read: string[] = [];
    const countInStore = ({ start, end }: Range) => {
      read.push(`${mapKey(start)}-${end && mapKey(end)}`);
      return { count: 10, next: null };
    };
    expect(counts.count({ start: utf8('c'), end: null }, countInStore).count).toBe(10);
    expect(counts.count({ start: utf8('b'), end: null }, countInStore).count).toBe(20);
    expect(counts.count({ start: utf8('c'), end: null }, countInStore).count).toBe(10);
    expect(read).toEqual(['c-null', 'b-c']);
  });
});

it('a page at a revision has the count of that revision, also inside a transaction', () => {
  const member = new Single();
  const keys = Array.from({ length: 20 }, (_, i) => `k${String(i).padStart(2, '0')}`);
  for (const key of keys) member.put(key);
  const revision = BigInt(member.machine.revision);
  const page = () => member.range('k05', 'k15', { limit: 2n, revision });
  expect(page()).toMatchObject({ count: 10n, more: true });
  member.delete('k06', 'k09');
  member.put('k101');
  member.put('k07');
  // It fails as a whole: the lease does not exist.
  const requestRange = range('k05', 'k15', { limit: 2n, revision });
  const failing = { case: 'requestPut', value: { key: utf8('k102'), lease: 5n } } as const;
  expect(member.txn({ success: [{ request: failing }] })).toMatch(/lease not found/);
  expect(page()).toMatchObject({ count: 10n, more: true });
  expect(member.range('k05', 'k15', { limit: 2n })).toMatchObject({ count: 9n });
  const put = { request: { case: 'requestPut', value: { key: utf8('k103') } } } as const;
  const list = { request: { case: 'requestRange', value: requestRange } } as const;
  expect(member.txn({ success: [put, list] })).toMatchObject({
    responses: [{}, { response: { value: { count: 10n } } }],
  });
  member.machine.flush();
  member.restart();
  expect(page()).toMatchObject({ count: 10n, more: true });
});
