import { expect, it } from 'vitest';
import { limits } from '../config.ts';
import { memoryBudget, namedMemory, replicaMemory } from './memory.ts';

it('leaves a lone member its own isolate', () => {
  expect(limits).toMatchObject(memoryBudget(1));
});

it.each([2, 3, 5, 7])(
  'fits %i members in one isolate, with room for code and responses',
  (members) => {
    const budget = memoryBudget(members);
    const bytes = [
      budget.logCacheBytesMax,
      budget.kvCacheBytesMax + 300 * budget.kvCacheEntriesMax,
      budget.versionIndexBytesMax * (9 / 8),
      budget.historyCacheBytesMax,
      budget.overlayBytesMax,
      budget.pendingProposalBytesMax,
      budget.streamsBufferBytesMax,
    ].reduce((sum, each) => sum + each);
    expect(members * bytes + budget.uncommittedBytesMax).toBeLessThan(72 * 1024 * 1024);
    expect(budget.pendingProposalBytesMax).toBeGreaterThan(limits.requestBytesMax);
    expect(budget.watchBufferBytesMax).toBeLessThan(budget.streamsBufferBytesMax);
  },
);

it('bounds the caches of a named cluster, with room for the largest request and event', () => {
  const budget = namedMemory;
  const kept = [
    budget.logCacheBytesMax,
    budget.kvCacheBytesMax + 300 * budget.kvCacheEntriesMax,
    budget.versionIndexBytesMax * (9 / 8),
    budget.historyCacheBytesMax,
    budget.overlayBytesMax,
  ].reduce((sum, each) => sum + each);
  expect(kept).toBeLessThan(1.2 * 1024 * 1024);
  const request = limits.requestBytesMax + limits.entryOverheadBytes;
  expect(budget.pendingProposalBytesMax).toBeGreaterThan(request);
  expect(budget.uncommittedBytesMax).toBeGreaterThan(request);
  const eventWithPrevious = (2 * limits.requestBytesMax * 4) / 3;
  expect(budget.streamBufferBytesMax).toBeGreaterThan(eventWithPrevious);
  expect(budget.replyCharsMax).toBeGreaterThan(eventWithPrevious);
});

it('fits the eight replicas of a location in one isolate, with room for the largest event', () => {
  const budget = replicaMemory(8);
  const bytes = [
    budget.logCacheBytesMax,
    budget.kvCacheBytesMax + 300 * budget.kvCacheEntriesMax,
    budget.versionIndexBytesMax * (9 / 8),
    budget.historyCacheBytesMax,
    budget.overlayBytesMax,
    budget.streamsBufferBytesMax,
  ].reduce((sum, each) => sum + each);
  expect(8 * bytes).toBeLessThan(80 * 1024 * 1024);
  expect(budget.streamBufferBytesMax).toBeGreaterThan((2 * limits.requestBytesMax * 4) / 3);
});
