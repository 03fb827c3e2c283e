import { onTestFinished, vi } from 'vitest';
import { recordsOf } from '../../../src/server/state/mvcc/history.ts';
import { ALL_KEYS } from '../../../src/server/state/mvcc/key_range.ts';
import { decodeRecord, decodeVersion } from '../../../src/server/state/mvcc/version_codec.ts';
import type { TableStore } from '../../../src/server/state/store/table_store.ts';
import { limits } from '../../../src/shared/config.ts';
import { mapKey } from '../../../src/shared/lib/bytes.ts';
import { budgetCheck } from '../event_budget.ts';

/** For the rest of the test, a store of a thousand keys needs as many slices as a large one. */
export function useSmallSlices(slicePauseMsMin: number = limits.slicePauseMsMin): void {
  const [usual, usualOverrides] = [{ ...limits }, budgetCheck.limits];
  budgetCheck.limits = {
    slicePauseMsMin,
    overlayRowsMax: 64,
    scratchBytesMax: 50_000,
    snapshotChunkBytes: 4_000,
    watchReplayEventsMax: 100,
    watchPieceBytes: 8_000,
    expiriesPerCommand: 16,
    expiriesPerSlice: 8,
    leasesPerSlice: 32,
    sliceRows: 64,
    sliceObjects: 512,
    scanPageRowsMax: 8,
    historyRowBytes: 400,
    historyCacheRowsMax: 2,
    compactionRowsPerStep: 2,
  };
  Object.assign(limits, budgetCheck.limits);
  onTestFinished(() => {
    budgetCheck.limits = usualOverrides;
    Object.assign(limits, usual);
  });
}

/** The rows that the work reads from a store in memory. */
export function rowsRead(store: TableStore, work: () => void): number {
  const [get, scan] = [vi.spyOn(store, 'get'), vi.spyOn(store, 'scan')];
  work();
  const rows = get.mock.calls.length + scan.mock.results.flatMap(({ value }) => value).length;
  for (const spy of [get, scan]) spy.mockRestore();
  return rows;
}

/** The versions and tombstones that a finished compaction must not leave. */
export function obsoleteRows(store: TableStore, compactRevision: number): string[] {
  const seen = new Set<string>();
  const versions = store
    .scan('history', ALL_KEYS, Infinity)
    .flatMap(({ value }) => recordsOf(value).map(decodeRecord))
    .reverse()
    .filter(({ key, modRevision, deleted }) => {
      if (modRevision > compactRevision) return false;
      const isReplaced = seen.has(mapKey(key));
      seen.add(mapKey(key));
      return modRevision < compactRevision && (isReplaced || deleted);
    });
  const tombstones = store
    .scan('dead', ALL_KEYS, Infinity)
    .map(({ key, value }) => decodeVersion(key, value))
    .filter(({ modRevision }) => modRevision <= compactRevision);
  return [...versions, ...tombstones].map(({ key, modRevision }) => `${key} at ${modRevision}`);
}
