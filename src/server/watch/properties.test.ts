import fc from 'fast-check';
import { describe, it, vi } from 'vitest';
import { cases } from '../../../test/support/cases.ts';
import { life, live } from '../../../test/support/watch/life.ts';

// Batches so small that every limit is reached, and so little memory that puts do not read the
// previous version unless a watcher needs it.
vi.mock('../../shared/config.ts', async (original) => {
  const config = await original<typeof import('../../shared/config.ts')>();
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

const numRuns = cases(600);

describe('random watch clients', () => {
  it('see every event exactly once, complete and in order', () => {
    fc.assert(
      fc.property(life, (steps) => live(steps)),
      { numRuns, seed: 20_261_121 },
    );
  });
});
