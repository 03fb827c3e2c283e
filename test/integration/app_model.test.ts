import { expect, it } from 'vitest';
import { loadProduct } from '../app_model/product.ts';
import { runProgram } from '../app_model/steps.ts';
import { THIS_CHECKOUT } from '../support/testing/site.ts';

const product = await loadProduct(THIS_CHECKOUT);

it.each([1, 2, 3, 4, 5, 1_001, 5_203])(
  'an app reads what the model says, from each copy, awake or asleep: seed %i',
  { timeout: 600_000 },
  async (seed) => {
    expect(product.hasUndo).toBe(true);
    expect(await runProgram(product, seed)).toBeNull();
  },
);
