import { expect, it } from 'vitest';
import { runSeeds } from './run.ts';

it('a repeat gets its own result after a first attempt that came minutes late', async () => {
  const seeds = { first: 730_205, count: 1, step: 1, size: 3, profile: 'counters' } as const;
  expect((await runSeeds(seeds)).failure?.violation).toBeUndefined();
});
