import { beforeEach, describe, expect, test } from 'vitest';
import { limits } from '../../../shared/config.ts';
import type { PersistBatch } from '../../raft/ready.ts';
import { GroupCommit } from './group_commit.ts';

let groupCommit: GroupCommit;

beforeEach(() => {
  groupCommit = new GroupCommit();
});

describe('a batch', () => {
  test('is complete at once if it is the first, or if the last one was a single write', () => {
    expect(groupCommit.isComplete(0, 1, true)).toBe(true);
    groupCommit.batchSent(1, 100);
    expect(groupCommit.isComplete(100, 1, true)).toBe(true);
  });

  test('of concurrent writes waits for the commit of the last one, and for as many writes', () => {
    groupCommit.batchSent(8, 100);
    expect(groupCommit.isComplete(101, 8, true)).toBe(false);
    expect(groupCommit.isComplete(101, 7, false)).toBe(false);
    expect(groupCommit.isComplete(101, 8, false)).toBe(true);
  });

  test('waits for them only for a limited time, which is longer after a small batch', () => {
    groupCommit.batchSent(limits.smallBatchWrites - 1, 100);
    expect(groupCommit.dueMs).toBe(100 + limits.gatherAfterSmallMs);
    groupCommit.batchSent(limits.smallBatchWrites, 100);
    expect(groupCommit.dueMs).toBe(100 + limits.gatherMs);
    expect(groupCommit.isComplete(groupCommit.dueMs, 1, true)).toBe(true);
  });

  test('is never complete while a sync is in flight, except for the first of an instance', () => {
    groupCommit.syncStarted();
    expect(groupCommit.isComplete(0, 1, false)).toBe(true);
    groupCommit.batchSent(1, 0);
    groupCommit.syncStarted();
    groupCommit.syncEnded();
    expect(groupCommit.isComplete(groupCommit.dueMs, 1, false)).toBe(false);
    groupCommit.syncEnded();
    expect(groupCommit.isComplete(groupCommit.dueMs, 1, false)).toBe(true);
  });
});

describe('a sync is needed', () => {
  const entries: PersistBatch = {
    ...{ sequence: 1, hardState: null, entries: [], snapshot: null, commit: 0 },
  };

  test('for every batch of a leader or candidate, and for some of a follower', () => {
    const needed = Array.from({ length: 2 * limits.unconfirmedBatchesMax }, () =>
      groupCommit.needsSync(entries, 'follower'),
    );
    expect(needed.filter(Boolean)).toHaveLength(2);
    expect(needed.at(-1)).toBe(true);
    expect(groupCommit.needsSync(entries, 'leader')).toBe(true);
    expect(groupCommit.needsSync(entries, 'candidate')).toBe(true);
  });

  test('for every vote, and never without a write', () => {
    expect(groupCommit.needsSync(null, 'leader')).toBe(false);
    const vote = { ...entries, hardState: { term: 1, vote: '1' } };
    expect(groupCommit.needsSync(vote, 'follower')).toBe(true);
  });
});
