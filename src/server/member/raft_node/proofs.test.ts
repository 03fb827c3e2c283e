import { expect, it } from 'vitest';
import { Proofs } from './proofs.ts';

it('counts from the request of the youngest proof whose index is applied', () => {
  const proofs = new Proofs();
  expect(proofs.ageMs(9, 100)).toBe(Infinity);
  proofs.add(20, 5, 5);
  proofs.add(10, 4, 5);
  proofs.add(60, 7, 5);
  expect(proofs.ageMs(6, 100)).toBe(80);
  expect(proofs.ageMs(7, 100)).toBe(40);
  expect(proofs.ageMs(7, null)).toBe(Infinity);
});

it('keeps the first and the last proofs of a copy that lags', () => {
  const proofs = new Proofs();
  for (let index = 1; index <= 1_000; index++) proofs.add(index, index, 0);
  expect(proofs.ageMs(1, 1_000)).toBe(999);
  expect(proofs.ageMs(500, 1_000)).toBeGreaterThanOrEqual(500);
  expect(proofs.ageMs(1_000, 1_000)).toBe(0);
});
