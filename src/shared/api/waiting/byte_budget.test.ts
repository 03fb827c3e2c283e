import { expect, it } from 'vitest';
import { FakeEnvironment } from '../../../../test/support/member/fake_environment.ts';
import { ANONYMOUS } from '../call.ts';
import { ByteBudget } from './byte_budget.ts';

const budgetOf = (countMax: number, clock = new FakeEnvironment()) =>
  new ByteBudget(10, { countMax, refusal: 'tooManyLargeReads' }, clock);

it('admits what fits, then the others in order', async () => {
  const budget = budgetOf(9);
  const admitted: number[] = [];
  const reserve = (bytes: number) =>
    budget.reserve(bytes, ANONYMOUS).then(() => admitted.push(bytes));
  const settle = () => new Promise((resolve) => setTimeout(resolve, 0));
  for (const bytes of [6, 4, 7, 2, 30]) void reserve(bytes);
  await settle();
  expect(admitted).toEqual([6, 4]);
  expect(budget.tryReserve(0)).toBe(false);
  budget.release(4);
  await settle();
  expect(admitted).toEqual([6, 4]);
  budget.release(6);
  await settle();
  expect(admitted).toEqual([6, 4, 7, 2]);
  budget.release(7);
  budget.release(2);
  await settle();
  expect(admitted).toEqual([6, 4, 7, 2, 30]);
  budget.release(30);
  expect(budget.tryReserve(10)).toBe(true);
});

it('lets only a few wait, and keeps no timer for those that have left', async () => {
  const clock = new FakeEnvironment();
  const budget = budgetOf(1, clock);
  let hasLeft = false;
  expect(budget.tryReserve(10)).toBe(true);
  const waiting = budget.reserve(1, { timeoutMs: null, hasLeft: () => hasLeft });
  await expect(budget.reserve(1, ANONYMOUS)).rejects.toThrow('too many requests');
  hasLeft = true;
  await Promise.all([expect(waiting).rejects.toThrow('canceled'), clock.fireNext()]);
  expect(clock.timers).toEqual([]);
});

it('lets a caller that nobody may wake find its room within a few milliseconds', async () => {
  const clock = new FakeEnvironment();
  const rules = { countMax: 1, refusal: 'tooManyLargeBodies', polls: true } as const;
  const budget = new ByteBudget(10, rules, clock);
  const startMs = clock.nowMs();
  expect(budget.tryReserve(10)).toBe(true);
  const waiting = budget.reserve(1, ANONYMOUS);
  budget.release(10);
  await Promise.all([waiting, clock.fireNext()]);
  expect(clock.nowMs() - startMs).toBe(5);
});
