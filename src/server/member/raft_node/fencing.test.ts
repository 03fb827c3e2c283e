import { describe, expect, it } from 'vitest';
import { limits } from '../../../shared/config.ts';
import { textOf } from '../../../shared/lib/bytes.ts';
import type { Message } from '../../raft/message.ts';
import type { PersistBatch, Ready } from '../../raft/ready.ts';
import { assertsState, Fence } from './fencing.ts';

const SILENT: Ready = {
  messages: [],
  persist: null,
  messagesAfterAppend: [],
  committedEntries: [],
  readStates: [],
  readFailures: [],
  droppedProposals: [],
  snapshotTargets: [],
  softState: null,
  deadlineMs: null,
  hasMore: false,
};

const ROWS: PersistBatch = { sequence: 1, hardState: null, entries: [], snapshot: null, commit: 0 };

const envelope = { from: 'a', to: 'b', term: 1, epoch: 1 } as const;
const READ: Message = { ...envelope, type: 'read', id: 1 };
const READ_REPLY: Message = { ...envelope, type: 'readReply', id: 1, index: 7 };
const PROPOSE: Message = { ...envelope, type: 'propose', proposals: [] };
const ACKNOWLEDGED: Message = {
  ...envelope,
  type: 'appendReply',
  round: 1,
  accepted: true,
  index: 7,
  hintIndex: 0,
  hintTerm: 0,
  hasWatchers: false,
};

/** The calls of the disk are recorded instead of made. */
function fence(intervalMs: number, calls: string[] = []): Fence {
  const disk = {
    saveValue: (_: string, row: Uint8Array) => void calls.push(`write ${textOf(row)}`),
    checkCurrentInstance: () => void calls.push('read'),
  };
  return new Fence(intervalMs, { disk, nowMs: () => 0, wallClockMs: () => calls.length });
}

describe('a turn asserts state', () => {
  it('with a read request or a response to one', () => {
    expect(assertsState({ ...SILENT, messages: [PROPOSE, READ] })).toBe(true);
    expect(assertsState({ ...SILENT, messages: [READ_REPLY] })).toBe(true);
    expect(assertsState({ ...SILENT, messages: [READ_REPLY], persist: ROWS })).toBe(true);
  });

  it('by serving reads itself', () => {
    expect(assertsState({ ...SILENT, readStates: [{ id: 1, index: 7 }] })).toBe(true);
  });

  it('with an acknowledgement that needs no write', () => {
    expect(assertsState({ ...SILENT, messagesAfterAppend: [ACKNOWLEDGED] })).toBe(true);
    expect(assertsState({ ...SILENT, messages: [ACKNOWLEDGED], persist: ROWS })).toBe(true);
  });
});

describe('a turn asserts no state', () => {
  it('if its acknowledgement depends on a write', () => {
    expect(assertsState({ ...SILENT, messagesAfterAppend: [ACKNOWLEDGED], persist: ROWS })).toBe(
      false,
    );
  });

  it('if it only forwards proposals or sends nothing', () => {
    expect(assertsState({ ...SILENT, messages: [PROPOSE] })).toBe(false);
    expect(assertsState(SILENT)).toBe(false);
  });
});

describe('a member that sends messages', () => {
  const speaking = { ...SILENT, messages: [PROPOSE] };

  it('checks for a newer instance at a fixed interval, even if it asserts no state', () => {
    const vouching = fence(100);
    const looks = [0, 50, 99, 100, 150, 200].map((nowMs) => vouching.needsCheck(speaking, nowMs));
    expect(looks).toEqual([true, false, false, true, false, true]);
  });

  it('commits something at a longer interval, unless it writes anyway', () => {
    const committing = fence(100);
    const { fenceWriteMs } = limits;
    expect(
      [0, 1, fenceWriteMs - 1, fenceWriteMs].map((nowMs) => committing.needsWrite(nowMs)),
    ).toEqual([...[false, false, false, true]]);
    committing.needsCheck({ ...SILENT, persist: ROWS }, fenceWriteMs + 500);
    expect(committing.needsWrite(2 * fenceWriteMs + 499)).toBe(false);
    expect(committing.needsWrite(2 * fenceWriteMs + 500)).toBe(true);
  });

  it('reads its storage, and sometimes changes a row', () => {
    const calls: string[] = [];
    const checking = fence(100, calls);
    for (const nowMs of [
      0,
      1,
      limits.fenceWriteMs,
      limits.fenceWriteMs + 100,
      2 * limits.fenceWriteMs,
    ]) {
      checking.check(speaking, nowMs);
    }
    expect(calls).toEqual(['read', 'write 1', 'read', 'write 3']);
  });

  it('checks whenever it asserts state, and never while it is silent', () => {
    const vouching = fence(100);
    const reading = { ...SILENT, messages: [READ] };
    expect([0, 1].map((nowMs) => vouching.needsCheck(reading, nowMs))).toEqual([true, true]);
    expect(vouching.needsCheck(SILENT, 1_000)).toBe(false);
  });
});
