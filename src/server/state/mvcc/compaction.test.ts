import { beforeEach, describe, expect, it } from 'vitest';
import { eventsFrom } from '../../../../test/support/state/events.ts';
import { brief, Single } from '../../../../test/support/state/single.ts';
import { obsoleteRows, rowsRead, useSmallSlices } from '../../../../test/support/state/work.ts';
import { limits } from '../../../shared/config.ts';
import { EMPTY_BYTES } from '../../../shared/lib/bytes.ts';
import { encodeMeta, META_KEY, readMeta } from '../meta.ts';
import { ALL_KEYS } from './key_range.ts';

const COMPACTED = 'etcdserver: mvcc: required revision has been compacted';
const FUTURE = 'etcdserver: mvcc: required revision is a future revision';
const ALL = ['\0', '\0'] as const;

describe('compaction', () => {
  let member: Single;
  beforeEach(() => {
    member = new Single();
  });

  const finish = () => {
    let slices = 0;
    while (member.machine.compactSlice()) slices++;
    expect(member.machine.compactionPending).toBe(false);
    return slices;
  };

  const events = (from: number) =>
    eventsFrom(member.machine, from, false).flatMap((batch) =>
      batch.events.map(({ kv }) => `${batch.revision} ${kv && brief(kv)}`),
    );

  it('accepts increasing revisions up to the current one', () => {
    member.put('a');
    const answers: [number, unknown][] = [
      [-1, COMPACTED],
      [3, FUTURE],
      [0, 'ok'],
      [0, COMPACTED],
      [1, 'ok'],
      [2, 'ok'],
      [1, COMPACTED],
      [2, COMPACTED],
    ];
    for (const [revision, expected] of answers) {
      const answer = member.compact(revision);
      expect(typeof answer === 'string' ? answer : 'ok', `at ${revision}`).toBe(expected);
    }
    expect(member.machine.revision).toBe(2);
  });

  it('rejects reads below it, and changes none at or above it at any stage', () => {
    member.put('a', '1');
    member.put('a', '2');
    member.put('b', '1');
    member.delete('b');
    member.put('a', '3');
    const before = [4, 5, 6].map((revision) =>
      member.found(...ALL, { revision: BigInt(revision) }),
    );
    const hash = member.machine.hashKv(5).hash;
    member.compact(4);
    for (let more = true; more; more = member.machine.compactSlice()) {
      expect(member.found('a', '', { revision: 3n })).toBe(COMPACTED);
      const after = [4, 5, 6].map((revision) =>
        member.found(...ALL, { revision: BigInt(revision) }),
      );
      expect(after).toEqual(before);
      expect(member.machine.hashKv(5).hash).toBe(hash);
    }
    expect(() => member.machine.hashKv(3)).toThrow(COMPACTED);
    expect(() => eventsFrom(member.machine, 3, false)).toThrow(COMPACTED);
  });

  it('keeps only the deletion at the compact revision, for watches', () => {
    member.put('a', '1');
    member.put('b', '1');
    member.delete('a');
    member.delete('b');
    member.put('c', '1');
    member.compact(5);
    finish();
    expect(events(5)).toEqual(['5 b=', '6 c=1']);
    expect(member.store.count('history', ALL_KEYS)).toBe(1);
    expect(member.store.count('dead', ALL_KEYS)).toBe(0);
    member.compact(6);
    finish();
    expect(events(6)).toEqual(['6 c=1']);
  });

  it('removes almost all of a key with a thousand versions', () => {
    const value = 'x'.repeat(1_000);
    for (let i = 0; i < 1_000; i++) {
      member.put(`hot${i % 3}`, `${i}${value}`);
      if (member.machine.needsFlush()) member.machine.flush();
    }
    member.machine.flush();
    expect(member.store.sizeBytes()).toBeGreaterThan(1_000_000);
    member.compact(member.machine.revision);
    finish();
    expect(member.store.count('history', ALL_KEYS)).toBe(1);
    expect(member.store.sizeBytes()).toBeLessThan(10_000);
  });

  it('continues after a restart and accepts a newer revision', () => {
    useSmallSlices();
    const rows = 256;
    const value = 'x'.repeat(limits.historyRowBytes / 2);
    for (let i = 0; i < rows * 2; i++) member.put('k', `${i} ${value}`);
    member.compact(rows);
    expect(member.machine.compactSlice()).toBe(true);
    const left = member.store.count('history', ALL_KEYS);
    member.restart();
    expect(member.machine.compactionPending).toBe(true);
    for (const _ of [1, 2]) expect(member.machine.compactSlice()).toBe(true);
    expect(member.store.count('history', ALL_KEYS)).toBeLessThan(left);
    member.compact(2 * rows);
    finish();
    expect(member.store.count('history', ALL_KEYS)).toBeLessThan(4);
    expect(member.found('k', '', { revision: BigInt(2 * rows) })).toEqual([
      `k=${2 * rows - 2} ${value}`,
    ]);
  });

  const overwrite = (keys: number, versions: number, prefix = 'k') => {
    for (let i = 0; i < versions; i++) member.put(`${prefix}${(i * 37) % keys}`, `${i}`);
    member.machine.flush();
  };

  it('reads the same rows beside ten times as many keys and as much newer history', () => {
    useSmallSlices();
    const [few = 0, many] = [300, 3_000].map((size) => {
      member = new Single();
      overwrite(size, size, 'untouched');
      member.compact(member.machine.revision);
      finish();
      const { revision } = member.machine;
      overwrite(50, 200 + size);
      member.restart();
      member.compact(revision + 200);
      const rows = rowsRead(member.store, finish);
      expect(obsoleteRows(member.store, revision + 200)).toEqual([]);
      return rows;
    });
    expect(many).toBeLessThan(1.5 * few);
  });

  it('ends although the member restarts after each slice', () => {
    useSmallSlices();
    overwrite(200, 1_000);
    member.delete('k1', 'k2');
    member.put('last');
    const before = member.found(...ALL);
    member.compact(member.machine.revision);
    for (let slices = 0; member.machine.compactSlice(); slices++) {
      expect(slices).toBeLessThan(2_000);
      member.restart();
    }
    expect(obsoleteRows(member.store, member.machine.revision)).toEqual([]);
    expect(member.found(...ALL)).toEqual(before);
  });

  it('removes the tombstones that an interrupted compaction of an earlier release has left', () => {
    overwrite(20, 20);
    member.delete(...ALL);
    member.compact(member.machine.revision);
    member.machine.flush();
    member.store.clear('history');
    const value = encodeMeta({ ...readMeta(member.store), deadCursor: EMPTY_BYTES });
    member.store.put('meta', [{ key: META_KEY, value }]);
    member.restart();
    finish();
    expect(member.store.count('dead', ALL_KEYS)).toBe(0);
  });

  it('waits while a snapshot is open', () => {
    member.put('a', '1');
    member.put('a', '2');
    const snapshot = member.machine.openSnapshot();
    member.compact(3);
    expect(member.machine.compactSlice()).toBe(false);
    expect(member.machine.compactionPending).toBe(true);
    snapshot.close();
    snapshot.close();
    finish();
  });
});
