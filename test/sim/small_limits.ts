import { readLeaseLimits } from '../../src/shared/config/reads/read_lease.ts';
import { replicaLimits } from '../../src/shared/config/reads/replicas.ts';
import { limits } from '../../src/shared/config.ts';
import { intBetween, type Prng } from '../../src/shared/lib/prng.ts';
import { pick } from './random.ts';

type Limits = { -readonly [name in keyof typeof limits]: number };

/**
 * Runs with limits so small that a short run exceeds all of them: a flush after a few commands, a
 * row for a few versions, a chunk for a few rows, tiny caches. The code reads limits at each use,
 * and the simulator is alone in its process, so it can change them for one run.
 */
export async function withSmallLimits<T>(prng: Prng, run: () => Promise<T>): Promise<T> {
  const tables = [limits, replicaLimits, readLeaseLimits];
  const usual = tables.map((table) => ({ ...table }));
  Object.assign(limits, smallLimits(prng));
  Object.assign(replicaLimits, {
    batchBytesMax: pick(prng, [100, 1_000, 524_288]),
    pushEntries: pick(prng, [5, 1_000]),
    callTimeoutMs: 1_500,
    idleMs: 1_000,
  });
  Object.assign(readLeaseLimits, { quietMs: pick(prng, [0, 200]) });
  try {
    return await run();
  } finally {
    for (const [i, table] of tables.entries()) Object.assign(table, usual[i]);
  }
}

function smallLimits(prng: Prng): Partial<Limits> {
  return {
    overlayCommandsMax: pick(prng, [1, 3, 8, 20]),
    historyRowBytes: pick(prng, [64, 300, 2_000]),
    largeVersionBytes: 12,
    largeValuesWriteBytes: 100,
    fullKeptBytes: 100,
    tombstoneSearchBytesMax: 3_000,
    movedRecordsPerStep: 4,
    kvCacheEntriesMax: pick(prng, [1, 4, 100]),
    historyCacheRowsMax: pick(prng, [1, 2, 32]),
    scanPageRowsMax: intBetween(prng, 1, 5),
    compactionRowsPerStep: intBetween(prng, 1, 4),
    sliceRows: pick(prng, [4, 16, 64, 8_192]),
    snapshotChunkBytes: pick(prng, [100, 400, 2_000]),
    appendBytesMax: pick(prng, [100, 500, 1_048_576]),
    applyBytesMax: pick(prng, [100, 1_000, 1_048_576]),
    logCacheBytesMax: pick(prng, [100, 1_000, 1_048_576]),
    commitDelayMs: pick(prng, [0, 1, 10, 30]),
    inflightAppendsMax: intBetween(prng, 1, 4),
    turnProposalsMax: pick(prng, [1, 3, 512]),
    streamHighWaterBytes: pick(prng, [0, 200, 65_536]),
    watchBurstBytes: 1_000,
    watchReplayRevisionsMax: pick(prng, [1, 3, 1_000]),
    watchReplayBytesMax: pick(prng, [100, 1_000, 524_288]),
    watchReplayEventsMax: pick(prng, [1, 10, 16_384]),
    watchPieceBytes: pick(prng, [100, 400, 524_288]),
    watchPreviousBytesMax: pick(prng, [0, 16_384]),
    // Wall clocks jump by hours.
    leaseClockSkewMs: 1e9,
    leasesPerSlice: pick(prng, [1, 3, 1_000]),
    uncommittedBytesMax: pick(prng, [2_000, 64 * 1024 * 1024]),
  };
}
