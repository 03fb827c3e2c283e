import { describe, expect, test } from 'vitest';
import { votersOnly } from './configuration.ts';
import { Progress } from './progress.ts';

function replicating(match: number): Progress {
  const progress = new Progress(match + 1, 0);
  progress.maybeUpdate(match, 1);
  return progress;
}

describe('probe', () => {
  test('allows one append until the peer responds', () => {
    const progress = new Progress(5, 0);
    expect(progress.isPaused(4)).toBe(false);
    progress.sent(7, 0);
    expect(progress.isPaused(4)).toBe(true);
    expect(progress.next).toBe(5);
  });

  test('becomes replicate after the first accepted append', () => {
    const progress = new Progress(5, 0);
    progress.sent(7, 0);
    expect(progress.maybeUpdate(7, 1)).toBe(true);
    expect([progress.state, progress.match, progress.next]).toEqual(['replicate', 7, 8]);
  });

  test('moves back to the index where the logs may match', () => {
    const progress = new Progress(10, 0);
    progress.sent(12, 0);
    progress.maybeDecrTo(9, 4);
    expect([progress.state, progress.next, progress.isPaused(4)]).toEqual(['probe', 5, false]);
  });

  test('ignores the rejection of another probe', () => {
    const progress = new Progress(10, 0);
    progress.sent(12, 0);
    progress.maybeDecrTo(7, 2);
    expect([progress.next, progress.isPaused(4)]).toEqual([10, true]);
  });

  test('never moves below the match index, and always moves after a rejection', () => {
    const progress = replicating(4);
    progress.sent(8, 0);
    progress.maybeDecrTo(8, 8);
    expect(progress.next).toBe(8);
    progress.maybeDecrTo(7, 0);
    expect(progress.next).toBe(5);
  });
});

describe('replicate', () => {
  test('pipelines within the window', () => {
    const progress = replicating(1);
    progress.sent(2, 10);
    progress.sent(4, 20);
    expect([progress.next, progress.inflight, progress.oldestInflightMs]).toEqual([5, 2, 10]);
    expect(progress.isPaused(2)).toBe(true);
    progress.maybeUpdate(2, 1);
    expect([progress.inflight, progress.isPaused(2), progress.oldestInflightMs]).toEqual([
      1,
      false,
      20,
    ]);
  });

  test('limits the bytes in flight', () => {
    const progress = replicating(4);
    progress.sent(5, 0, 60);
    expect(progress.isPaused(4, 100)).toBe(false);
    progress.sent(6, 0, 40);
    expect(progress.isPaused(4, 100)).toBe(true);
    progress.maybeUpdate(5, 1);
    expect(progress.isPaused(4, 100)).toBe(false);
  });

  test('frees all earlier appends when a later one is acknowledged', () => {
    const progress = replicating(1);
    for (const last of [2, 3, 4]) progress.sent(last, 0);
    progress.maybeUpdate(4, 1);
    expect(progress.inflight).toBe(0);
  });

  test('ignores late and repeated responses', () => {
    const progress = replicating(5);
    progress.sent(9, 0);
    expect(progress.maybeUpdate(3, 1)).toBe(false);
    expect(progress.maybeUpdate(5, 1)).toBe(false);
    progress.maybeDecrTo(5, 0);
    progress.maybeDecrTo(2, 0);
    expect([progress.state, progress.match, progress.next, progress.inflight]).toEqual([
      'replicate',
      5,
      10,
      1,
    ]);
  });

  test('probes from the hint after a rejection above the match index', () => {
    const progress = replicating(5);
    progress.sent(9, 0);
    progress.maybeDecrTo(9, 7);
    expect([progress.state, progress.next, progress.inflight]).toEqual(['probe', 8, 0]);
  });

  test('never sends an entry twice', () => {
    const progress = replicating(5);
    progress.sent(9, 0);
    expect(() => progress.sent(7, 0)).toThrow(/sent again/);
  });
});

describe('snapshot', () => {
  test('sends no entries until the peer has caught up with the log', () => {
    const progress = new Progress(3, 0);
    progress.becomeSnapshot();
    expect(progress.isPaused(4)).toBe(true);
    expect(() => progress.sent(3, 0)).toThrow(/snapshot/);
    progress.maybeUpdate(7, 10);
    expect(progress.state).toBe('snapshot');
    progress.maybeUpdate(9, 10);
    expect([progress.state, progress.next]).toEqual(['replicate', 10]);
  });

  test('requests another snapshot if the log is compacted beyond it', () => {
    const progress = new Progress(3, 0);
    progress.becomeSnapshot();
    const confState = votersOnly([]);
    progress.staged = { index: 8, term: 1, transferId: 'x', stagedMs: 0, confState };
    progress.maybeUpdate(8, 20);
    expect([progress.state, progress.next, progress.staged]).toEqual(['probe', 9, null]);
  });

  test('ignores rejections', () => {
    const progress = new Progress(3, 0);
    progress.becomeSnapshot();
    progress.maybeDecrTo(2, 0);
    expect(progress.state).toBe('snapshot');
  });
});
