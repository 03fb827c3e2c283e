import { expect, it } from 'vitest';
import { runSeeds } from './run.ts';

it('a follower may crash between replacing entries in its core and writing them', async () => {
  const seeds = { first: 9_101_818, count: 1, step: 1, size: 3, profile: 'membership' } as const;
  expect((await runSeeds(seeds)).failure?.violation).toBeUndefined();
});
