import fc from 'fast-check';
import { expect, test, vi } from 'vitest';
import { Broken } from '../support/watch/checker.ts';
import { life, live } from '../support/watch/life.ts';
import { withActive } from './index.ts';
import { WATCH_MUTANTS } from './service.ts';

// Batches so small that the test reaches every limit, and a cache so small that a put reads the
// previous version only when a watch needs it.
vi.mock('../../src/shared/config.ts', async (original) => {
  const config = await original<typeof import('../../src/shared/config.ts')>();
  const limits = {
    ...config.limits,
    watchReplayRevisionsMax: 3,
    watchReplayBytesMax: 40,
    watchReplayEventsMax: 2,
    watchPieceBytes: 10,
    watchPieceBytesMin: 2,
    watchEventBytes: 2,
    watchPreviousBytesMax: 4,
    watchEarlyBytesMax: 20,
    streamHighWaterBytes: 300,
    watchBufferBytesMax: 900,
    overlayCommandsMax: 2,
    kvCacheEntriesMax: 2,
    versionIndexBytesMax: 1_000,
  };
  return { ...config, limits };
});

test.each(WATCH_MUTANTS.map(({ name }) => name))('random watch clients reveal %s', (name) => {
  const found = withActive([name], () =>
    fc.check(
      fc.property(life, (steps) => live(steps)),
      { numRuns: 600, seed: 20_261_121, endOnFailure: true },
    ),
  );
  expect(found.failed).toBe(true);
  expect(found.errorInstance).toBeInstanceOf(Broken);
});
