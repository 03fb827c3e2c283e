import { describe, expect, test } from 'vitest';
import { entry, MemoryDisk, memberId, testOptions } from '../../../test/support/raft/cluster.ts';
import { logOfTerms } from '../../../test/support/raft/solo.ts';
import { votersOnly } from './configuration.ts';
import { entryBytes, RaftLog } from './log.ts';
import type { Entry, SnapshotMeta } from './message.ts';

const CONF = votersOnly([memberId(1)]);

function meta(index: number, term: number): SnapshotMeta {
  return { index, term, confState: CONF };
}

interface Opened {
  readonly log: RaftLog;
  readonly disk: MemoryDisk;
  /** Takes what is unsaved, as batch `sequence`, and writes it. */
  save(sequence: number): readonly Entry[];
}

function open(entries: readonly Entry[] = [], cacheBytesMax = 100_000): Opened {
  const disk = new MemoryDisk(CONF);
  disk.log = [...entries];
  const log = new RaftLog(testOptions(memberId(1), { cacheBytesMax }), disk.initial(), disk);
  const save = (sequence: number) => {
    const taken = log.takeUnstable(sequence);
    disk.write({ sequence, hardState: null, entries: taken, snapshot: null, commit: log.commit });
    return taken;
  };
  return { log, disk, save };
}

describe('durable index', () => {
  test('starts at the last entry on disk', () => {
    expect(open(logOfTerms(1, 1, 2)).log.durableIndex).toBe(3);
  });

  test('advances when the batch of the entries is confirmed', () => {
    const { log, save } = open();
    log.append(logOfTerms(1, 1));
    expect(save(1).length).toBe(2);
    expect(log.durableIndex).toBe(0);
    log.append([entry(3, 1)]);
    expect(save(2).map(({ index }) => index)).toEqual([3]);
    log.stableTo(1);
    expect(log.durableIndex).toBe(2);
    log.stableTo(2);
    expect(log.durableIndex).toBe(3);
  });

  test('advances past all earlier batches with one confirmation', () => {
    const { log, save } = open();
    for (let i = 1; i <= 3; i++) {
      log.append([entry(i, 1)]);
      save(i);
    }
    log.stableTo(3);
    expect(log.durableIndex).toBe(3);
    log.stableTo(2);
    expect(log.durableIndex).toBe(3);
  });

  test('ignores an older batch whose entries were replaced (ABA)', () => {
    const { log, save } = open(logOfTerms(1));
    log.append([entry(2, 1), entry(3, 1)]);
    save(1);
    log.truncateFrom(2);
    log.append([entry(2, 2), entry(3, 2)]);
    save(2);
    log.stableTo(1);
    expect(log.durableIndex).toBe(1);
    log.stableTo(2);
    expect(log.durableIndex).toBe(3);
  });

  test('is correct after three replacements confirmed out of order', () => {
    const { log, save } = open();
    for (let term = 1; term <= 3; term++) {
      if (term > 1) log.truncateFrom(1);
      log.append(logOfTerms(...new Array<number>(4 - term).fill(term)));
      save(term);
    }
    log.stableTo(2);
    expect(log.durableIndex).toBe(0);
    log.stableTo(3);
    expect(log.durableIndex).toBe(1);
  });

  test('decreases when the log is truncated below it', () => {
    const { log } = open(logOfTerms(1, 1, 1));
    log.truncateFrom(2);
    expect(log.durableIndex).toBe(1);
    expect(log.lastIndex).toBe(1);
  });
});

describe('append', () => {
  test('rejects gaps and decreasing terms (L2)', () => {
    const { log } = open(logOfTerms(1, 3));
    expect(() => log.append([entry(4, 3)])).toThrow(/gap/);
    expect(() => log.append([entry(3, 2)])).toThrow(/term decreases/);
  });

  test('never replaces a committed entry (L8)', () => {
    const { log } = open(logOfTerms(1, 1));
    log.commitTo(1);
    expect(() => log.truncateFrom(1)).toThrow(/committed/);
    log.truncateFrom(2);
    expect(log.lastIndex).toBe(1);
  });

  test('replaces entries that are not in a batch yet', () => {
    const { log, save } = open();
    log.append(logOfTerms(1, 1));
    log.truncateFrom(2);
    log.append([entry(2, 2)]);
    expect(save(1).map(({ term }) => term)).toEqual([1, 2]);
  });
});

describe('log cache', () => {
  const size = entryBytes(entry(1, 1, '1@1'));

  test('evicts the oldest durable entries when full, and reads them from disk again', () => {
    const { log, disk, save } = open([], size * 10);
    log.append(logOfTerms(...new Array<number>(20).fill(1)));
    save(1);
    expect(log.cacheBytes).toBe(size * 20 + 11); // Eleven indexes have a second digit.
    log.stableTo(1);
    expect(log.cacheBytes).toBeLessThanOrEqual(size * 10);
    expect(log.lastIndex).toBe(20);
    expect(disk.reads).toBe(0);
    expect(log.slice(1, 3, 1_000).map(({ index }) => index)).toEqual([1, 2]);
    expect(disk.reads).toBe(1);
    expect(log.term(2)).toBe(1);
  });

  test('keeps all entries that are not durable, regardless of size', () => {
    const { log, save } = open([], size);
    log.append(logOfTerms(1, 1, 1, 1));
    save(1);
    log.append([entry(5, 1)]);
    log.stableTo(1);
    expect(log.slice(5, 6, 1_000).length).toBe(1);
    expect(save(2).map(({ index }) => index)).toEqual([5]);
  });

  test('returns entries from disk and from the cache in separate slices', () => {
    const { log } = open(logOfTerms(1, 1));
    log.append([entry(3, 1), entry(4, 1)]);
    expect(log.slice(1, 5, 10_000).map(({ index }) => index)).toEqual([1, 2]);
    expect(log.slice(3, 5, 10_000).map(({ index }) => index)).toEqual([3, 4]);
  });

  test('restarts after a truncation into the part on disk', () => {
    const { log, save } = open(logOfTerms(1, 1, 1));
    log.truncateFrom(2);
    log.append([entry(2, 2)]);
    save(1);
    expect(log.term(2)).toBe(2);
    expect(log.term(1)).toBe(1);
  });
});

describe('slice', () => {
  test('returns at least one entry, and otherwise respects the byte limit', () => {
    const { log } = open();
    log.append(logOfTerms(1, 1, 1, 1));
    const size = entryBytes(entry(1, 1, '1@1'));
    expect(log.slice(1, 5, 0).length).toBe(1);
    expect(log.slice(1, 5, size * 2).length).toBe(2);
    expect(log.slice(1, 5, size * 2 - 1).length).toBe(1);
    expect(log.slice(3, 3, size)).toEqual([]);
  });
});

describe('election restriction', () => {
  test.each([
    [2, 2, true],
    [1, 3, true],
    [3, 2, true],
    [1, 2, false],
    [9, 1, false],
  ])('a log that ends at index %i, term %i can win against 2@2: %s', (index, term, may) => {
    expect(open(logOfTerms(1, 2)).log.isUpToDate(index, term)).toBe(may);
  });
});

describe('findConflictByTerm', () => {
  test.each([
    [9, 9, 0, 6],
    [6, 2, 0, 4],
    [6, 1, 0, 2],
    [5, 3, 0, 5],
    [6, 0, 0, 0],
    [6, 0, 3, 3],
  ])('from %i with term %i, not below %i: %i', (index, term, floor, expected) => {
    expect(open(logOfTerms(1, 1, 2, 2, 3, 3)).log.findConflictByTerm(index, term, floor)).toBe(
      expected,
    );
  });
});

describe('compaction', () => {
  test('stops at the applied index', () => {
    const { log } = open(logOfTerms(1, 1, 2));
    log.commitTo(3);
    log.nextCommitted(10_000);
    log.appliedTo(2);
    log.compactTo(3);
    expect(log.firstIndex).toBe(3);
    expect(log.term(2)).toBe(1);
    expect(() => log.term(1)).toThrow(/compacted/);
    expect(() => log.slice(2, 4, 100)).toThrow(/compacted/);
    expect(log.matches(1, 1)).toBe(false);
  });

  test('of the whole log keeps its last index and term', () => {
    const { log } = open(logOfTerms(1, 2));
    log.commitTo(2);
    log.nextCommitted(10_000);
    log.appliedTo(2);
    log.compactTo(9);
    expect([log.firstIndex, log.lastIndex, log.lastTerm]).toEqual([3, 2, 2]);
    log.append([entry(3, 2)]);
    log.compactTo(2);
    expect(log.lastIndex).toBe(3);
  });

  test('frees memory', () => {
    const { log, save } = open();
    log.append(logOfTerms(1, 1, 1));
    save(1);
    log.commitTo(2);
    log.nextCommitted(10_000);
    log.appliedTo(2);
    log.compactTo(2);
    expect(log.cacheBytes).toBe(entryBytes(entry(3, 1, '3@1')));
    log.stableTo(1);
    expect(log.durableIndex).toBe(3);
  });
});

describe('committed entries', () => {
  test('are returned once, in order, in batches of limited size', () => {
    const { log } = open(logOfTerms(1, 1, 1));
    expect(log.commitTo(3)).toBe(true);
    expect(log.commitTo(2)).toBe(false);
    expect(log.nextCommitted(1).map(({ index }) => index)).toEqual([1]);
    expect(log.nextCommitted(10_000).map(({ index }) => index)).toEqual([2, 3]);
    expect(log.nextCommitted(10_000)).toEqual([]);
  });

  test('cannot be applied before they are returned, or committed beyond the log', () => {
    const { log } = open(logOfTerms(1, 1));
    log.commitTo(2);
    expect(() => log.appliedTo(1)).toThrow(/not handed out/);
    expect(() => log.commitTo(3)).toThrow(/beyond the log/);
  });
});

describe('a snapshot', () => {
  test('replaces the log, and is durable only with its own batch', () => {
    const { log, save } = open(logOfTerms(1));
    log.append([entry(2, 1)]);
    save(1);
    log.reset(meta(10, 3));
    expect([log.firstIndex, log.lastIndex, log.commit, log.applying]).toEqual([11, 10, 10, 10]);
    expect(log.term(10)).toBe(3);
    save(2);
    log.stableTo(1);
    expect(log.durableIndex).toBeLessThan(10);
    log.stableTo(2);
    expect(log.durableIndex).toBe(10);
  });

  test('below the commit index is rejected', () => {
    const { log } = open(logOfTerms(1, 1));
    log.commitTo(2);
    expect(() => log.reset(meta(2, 1))).toThrow(/behind the commit index/);
  });

  test('invalidates earlier reports of applied entries', () => {
    const { log } = open(logOfTerms(1, 1));
    log.commitTo(2);
    log.nextCommitted(10_000);
    log.reset(meta(10, 3));
    log.appliedTo(2);
    expect(log.applied).toBe(10);
  });
});

describe('the log rejects contradictory rows at start', () => {
  const reader = new MemoryDisk(CONF);
  const start = (fields: object) =>
    new RaftLog(testOptions(memberId(1)), { ...reader.initial(), ...fields }, reader);
  test.each([
    [{ lastIndex: 3, snapshot: meta(4, 1), applied: 4 }, /ends before/],
    [{ lastIndex: 4, snapshot: meta(4, 1), applied: 3 }, /older than the compaction/],
    [{ lastIndex: 4, applied: 5 }, /newer than the log/],
  ])('%o', (fields, message) => {
    expect(() => start(fields)).toThrow(message);
  });

  test('except for the commit index, which is only a hint', () => {
    expect(start({ lastIndex: 4, commit: 9 }).commit).toBe(4);
    expect(start({ lastIndex: 4, commit: 0, applied: 2 }).commit).toBe(2);
  });
});
