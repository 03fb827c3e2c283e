import { expect, it } from 'vitest';
import { runSeeds } from './run.ts';

it('a repeat gets its own result after a first attempt that came minutes late', async () => {
  const seeds = { first: 730_205, count: 1, step: 1, size: 3, profile: 'counters' } as const;
  expect((await runSeeds(seeds)).failure?.violation).toBeUndefined();
});

it('a late repeat of a failed comparison does not run again after its key was dropped', async () => {
  const seeds = { first: 12_730_186, count: 1, step: 1, size: 5, profile: null };
  expect((await runSeeds(seeds)).failure?.violation).toBeUndefined();
});
