import { expect, it } from 'vitest';
import { ByteBudget } from './byte_budget.ts';

it('admits what fits, then the others in order', async () => {
  const budget = new ByteBudget(10, 9);
  const admitted: number[] = [];
  const reserve = (bytes: number) => budget.reserve(bytes)?.then(() => admitted.push(bytes));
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

it('lets only a few wait', () => {
  const budget = new ByteBudget(10, 1);
  expect(budget.tryReserve(10)).toBe(true);
  expect(budget.reserve(1)).not.toBeNull();
  expect(budget.reserve(1)).toBeNull();
});
