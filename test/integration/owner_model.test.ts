import { expect, it } from 'vitest';
import { runOwner } from '../owner_model/model.ts';
import { loadProduct } from '../owner_model/world.ts';
import { allowErrors } from '../support/error_logs.ts';
import { THIS_CHECKOUT } from '../support/testing/site.ts';

const product = await loadProduct(THIS_CHECKOUT);

it.each([1, 2, 3, 4])('only the cluster that the owner means changes: seed %i', async (seed) => {
  allowErrors(/permanently removed/);
  expect(await runOwner(product, seed)).toBeNull();
});
