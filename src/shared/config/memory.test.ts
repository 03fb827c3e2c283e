import { expect, it } from 'vitest';
import { limits } from '../config.ts';
import { type MemoryBudget, memoryBudget, namedMemory, replicaMemory } from './memory.ts';

const MiB = 1024 * 1024;

/**
 * - kept: stays while the member is awake;
 * - queued: holds what slow clients and followers have not taken yet;
 * - leader: the same, at one member of a cluster;
 * - passing: belongs to a running read, or is a part of another field.
 */
type Kind = 'kept' | 'queued' | 'leader' | 'passing';

/** Every field, with the bytes that one of its units takes. A new one does not compile without. */
const FIELDS: Record<keyof MemoryBudget, readonly [Kind, number]> = {
  logCacheBytesMax: ['kept', 1],
  kvCacheEntriesMax: ['kept', 300],
  kvCacheBytesMax: ['kept', 1],
  versionIndexBytesMax: ['kept', 9 / 8],
  historyCacheBytesMax: ['kept', 1],
  creationOrdersBytesMax: ['kept', 1],
  keyCountsBytesMax: ['kept', 1],
  v2CacheBytesMax: ['kept', 1],
  authCacheBytesMax: ['kept', 1],
  overlayBytesMax: ['kept', 1],
  idempotencyBytesMax: ['kept', 3 / 2],
  pendingProposalBytesMax: ['queued', 1],
  streamsBufferBytesMax: ['queued', 1],
  uncommittedBytesMax: ['leader', 1],
  streamsMax: ['passing', 4_096],
  streamBufferBytesMax: ['passing', 1],
  watchBufferBytesMax: ['passing', 1],
  tombstoneSearchBytesMax: ['passing', 1],
  replyCharsMax: ['passing', 1],
  responseBytesMax: ['passing', 1],
  repliesBytesMax: ['passing', 1],
};

function sum(budget: MemoryBudget, wanted: Kind): number {
  let bytes = 0;
  for (const [name, value] of Object.entries(budget)) {
    const [kind, unitBytes] = FIELDS[name as keyof MemoryBudget];
    if (kind === wanted) bytes += value * unitBytes;
  }
  return bytes;
}

it.each([2, 3, 5, 7])('fits %i members in one isolate, with room for code and reads', (members) => {
  const budget = memoryBudget(members);
  const each = sum(budget, 'kept') + sum(budget, 'queued');
  expect(members * each + sum(budget, 'leader')).toBeLessThan(82 * MiB);
  expect(budget.pendingProposalBytesMax).toBeGreaterThan(limits.requestBytesMax);
  expect(budget.watchBufferBytesMax).toBeLessThan(budget.streamsBufferBytesMax);
});

it('bounds the caches of a member that has its isolate alone', () => {
  expect(sum(memoryBudget(1), 'kept')).toBeLessThan(60 * MiB);
});

it('bounds the caches of a named cluster, with room for the largest request and event', () => {
  const budget = namedMemory;
  expect(sum(budget, 'kept')).toBeLessThan(1.5 * MiB);
  const request = limits.requestBytesMax + limits.entryOverheadBytes;
  expect(budget.pendingProposalBytesMax).toBeGreaterThan(request);
  expect(budget.uncommittedBytesMax).toBeGreaterThan(request);
  const eventWithPrevious = (2 * limits.requestBytesMax * 4) / 3;
  expect(budget.streamBufferBytesMax).toBeGreaterThan(eventWithPrevious);
  expect(budget.replyCharsMax).toBeGreaterThan(eventWithPrevious);
});

it('fits the eight replicas of a location in one isolate, with room for the largest event', () => {
  const budget = replicaMemory(8);
  // A replica proposes nothing.
  const each = sum(budget, 'kept') + sum(budget, 'queued') - budget.pendingProposalBytesMax;
  expect(8 * each).toBeLessThan(92 * MiB);
  expect(budget.streamBufferBytesMax).toBeGreaterThan((2 * limits.requestBytesMax * 4) / 3);
});
