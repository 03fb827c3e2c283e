import { describe, expect, it } from 'vitest';
import { cases } from '../../../../test/support/cases.ts';
import { intBetween, seededPrng } from '../../../shared/lib/prng.ts';
import { LeaseTable } from './lease_table.ts';

const AGAIN_MS = 1_000_000;

function tableOf(...deadlinesMs: readonly number[]): LeaseTable {
  const table = new LeaseTable();
  for (const ms of deadlinesMs) table.add(BigInt(ms), timing(ms));
  return table;
}

function timing(deadlineMs: number) {
  return { generation: 1, ttlMs: 10, deadlineMs, isExpiring: false };
}

describe('due leases', () => {
  it('come up earliest first, in a limited number, and later again', () => {
    const table = tableOf(50, 10, 40, 20, 30);
    expect(table.nextDeadlineMs).toBe(10);
    expect(table.takeDue(9, 10, AGAIN_MS)).toEqual([]);
    expect(table.takeDue(40, 3, AGAIN_MS)).toEqual([10n, 20n, 30n]);
    expect(table.takeDue(40, 3, AGAIN_MS)).toEqual([40n]);
    expect(table.takeDue(100, 3, AGAIN_MS)).toEqual([50n]);
    expect(table.takeDue(AGAIN_MS, 9, 2 * AGAIN_MS)).toHaveLength(5);
  });

  it('do not include renewed and deleted ones', () => {
    const table = tableOf(10, 20);
    table.extend(10n, 100);
    table.delete(20n);
    expect(table.takeDue(99, 5, AGAIN_MS)).toEqual([]);
    expect(table.takeDue(100, 5, AGAIN_MS)).toEqual([10n]);
  });
});

it('behaves like a map with a sorted list, under any operations', () => {
  const prng = seededPrng(7);
  const table = new LeaseTable();
  const model = new Map<bigint, { deadlineMs: number; dueMs: number }>();
  let nowMs = 0;
  for (let step = 0; step < cases(30_000); step++) {
    const what = intBetween(prng, 0, 9);
    // Ids that collide: equal halves of 32 bits, small numbers and negative ones.
    const n = BigInt(intBetween(prng, 0, 400));
    const id = step % 3 === 0 ? n : step % 3 === 1 ? (n << 32n) | n : -n - 1n;
    const known = model.get(id);
    if (what < 5 && !known) {
      const deadlineMs = nowMs + intBetween(prng, 0, 300);
      table.add(id, timing(deadlineMs));
      model.set(id, { deadlineMs, dueMs: deadlineMs });
    } else if (what < 7 && known) {
      known.deadlineMs = Math.max(known.deadlineMs, nowMs + 250);
      known.dueMs = Math.min(known.dueMs, known.deadlineMs);
      table.extend(id, known.deadlineMs);
    } else if (what === 7) {
      table.delete(id);
      model.delete(id);
    } else {
      nowMs += intBetween(prng, 0, 20);
      const dueNow = [...model].filter(
        ([, each]) => Math.max(each.deadlineMs, each.dueMs) <= nowMs,
      );
      const taken = table.takeDue(nowMs, Number.POSITIVE_INFINITY, nowMs + 100);
      expect(new Set(taken)).toEqual(new Set(dueNow.map(([due]) => due)));
      for (const [, each] of dueNow) each.dueMs = nowMs + 100;
      for (const each of model.values()) {
        if (each.dueMs <= nowMs) each.dueMs = each.deadlineMs;
      }
    }
    expect(table.get(id)?.deadlineMs).toBe(model.get(id)?.deadlineMs);
  }
  expect(table.size).toBe(model.size);
  expect(new Map(table.deadlines())).toEqual(
    new Map([...model].map(([id, { deadlineMs }]) => [id, deadlineMs])),
  );
  expect(table.size).toBeGreaterThan(200);
});
