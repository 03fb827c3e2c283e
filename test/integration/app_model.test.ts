import { expect, it } from 'vitest';
import { loadProduct } from '../app_model/product.ts';
import { runProgram } from '../app_model/steps.ts';
import { nightlyIf } from '../support/cases.ts';
import { THIS_CHECKOUT } from '../support/testing/site.ts';

const product = await loadProduct(THIS_CHECKOUT);

for (const seed of [1, 2, 3, 4, 5, 1_001, 5_203]) {
  const options = { timeout: 600_000, ...nightlyIf(seed >= 2 && seed <= 5) };
  it(
    `an app reads what the model says, from each copy, awake or asleep: seed ${seed}`,
    options,
    async () => {
      expect(product.hasUndo).toBe(true);
      expect(await runProgram(product, seed)).toBeNull();
    },
  );
}
