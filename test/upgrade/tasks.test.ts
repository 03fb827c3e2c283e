import { describe, expect, it } from 'vitest';
import { Store, WORK, type Work } from '../support/testing/pending_work.ts';
import { releaseOf } from '../support/testing/site.ts';
import { withPrevious } from './release.ts';

const [current, previous] = await Promise.all([releaseOf(), withPrevious(releaseOf)]);
const ASLEEP_MS = 3_000;

describe.each([
  ['an upgrade', previous, current],
  ['a rollback', current, previous],
])('%s in the sleep', (_, from, to) => {
  describe.each([1, 3])('of %i members', (members) => {
    it.each(Object.entries<Work>(WORK))('does not delay the work: %s', async (_, work) => {
      const isOnTime = await Store.isOnTime(from, work, { members }, async (store) => {
        expect(await work.write(store)).toHaveProperty('header');
        await store.slow.sleep(ASLEEP_MS);
        await store.reset(to);
      });
      expect(isOnTime).toBe(true);
    });
  });
});
