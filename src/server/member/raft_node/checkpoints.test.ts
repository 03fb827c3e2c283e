import { describe, expect, it, vi } from 'vitest';
import { INTERNAL } from '../../../shared/api/auth/caller.ts';
import { encodeCommand } from '../../../shared/api/command.ts';
import { defaults, limits } from '../../../shared/config.ts';
import { seededPrng } from '../../../shared/lib/prng.ts';
import type { ConfState, SnapshotMeta } from '../../raft/message.ts';
import { StateMachine } from '../../state/state_machine.ts';
import { MemoryTableStore } from '../../state/store/memory_store.ts';
import type { MemberDisk } from '../node_environment.ts';
import { Checkpoints } from './checkpoints.ts';

const confState: ConfState = {
  voters: ['a'],
  votersOutgoing: [],
  learners: [],
  learnersNext: [],
  autoLeave: false,
};

/** The log may have so many entries, and three times as many during a transfer. */
const LOG_ENTRIES = 8;

/** A member whose entries take one byte of the log each, and by default change nothing. */
class Rig {
  readonly compacted: SnapshotMeta[] = [];
  readonly machine = new StateMachine(new MemoryTableStore());
  readonly checkpoints: Checkpoints;
  readonly #isAlone: boolean;
  slowestPeerIndex = Infinity;

  constructor({ snapshotCount = 10, bytesMax = 1_000, isAlone = false } = {}) {
    this.#isAlone = isAlone;
    const disk: Partial<MemberDisk> = {
      term: () => 7,
      compact: (meta) => void this.compacted.push(meta),
      logOverflow: (most, upTo) => {
        const index = Math.min(upTo, this.machine.appliedIndex - most);
        return index > (this.compacted.at(-1)?.index ?? 0) ? index : 0;
      },
      saveLogSize: () => {},
    };
    const policy = {
      snapshotCount,
      snapshotCatchUpEntries: 5,
      log: { bytesMax, transferBytesMax: 3 * bytesMax, segmentBytes: 1 },
      prng: seededPrng(1),
      quiesceAfterMs: 0,
    };
    this.checkpoints = new Checkpoints(disk as MemberDisk, policy, 0, this.machine);
  }

  get due(): number | null {
    return this.checkpoints.compactionDue(this.#group(false));
  }

  #group(isQuiescent: boolean) {
    return { isAlone: this.#isAlone, isQuiescent, slowestPeerIndex: this.slowestPeerIndex };
  }

  apply(count: number, data: Uint8Array = new Uint8Array(0)): void {
    for (let i = 0; i < count; i++) {
      this.machine.apply({ index: this.machine.appliedIndex + 1, term: 7, data });
    }
  }

  /** A turn, and the sync that it asks for. @returns whether it asked */
  turn(isQuiescent = false): boolean {
    const soft = { role: 'follower', leader: null, term: 7 } as const;
    const group = this.#group(isQuiescent);
    const needsSync = this.checkpoints.writeIfDue(this.machine, soft, group, 0);
    if (needsSync) this.checkpoints.durable(this.checkpoints.flushedIndex);
    return needsSync;
  }

  /** Flushes the state and makes its rows durable. */
  settle(): void {
    this.machine.flush();
    this.turn();
  }
}

describe('the log', () => {
  it('can be compacted once the state is durable, not merely flushed', () => {
    const rig = new Rig();
    rig.apply(15);
    expect(rig.due).toBeNull();
    // As a compaction of keys, a backup and a defragmentation do.
    rig.machine.flush();
    expect(rig.due).toBeNull();
    expect([rig.turn(), rig.turn()]).toEqual([true, false]);
    expect(rig.due).toBe(10);
    rig.checkpoints.compact(10, confState);
    expect(rig.compacted).toEqual([{ index: 10, term: 7, confState }]);
    expect(rig.due).toBeNull();
  });

  it('is not compacted while a snapshot is being sent', () => {
    const rig = new Rig();
    rig.apply(15);
    rig.settle();
    const { close } = rig.checkpoints.openSnapshot(rig.machine);
    expect(rig.due).toBeNull();
    close();
    expect(rig.due).toBe(10);
  });

  it('waits for a peer that is catching up, within the budget of a transfer', () => {
    const rig = new Rig({ bytesMax: LOG_ENTRIES });
    rig.slowestPeerIndex = 2;
    rig.apply(3 * LOG_ENTRIES);
    rig.settle();
    expect(rig.due).toBeNull();
    rig.apply(4);
    rig.settle();
    expect(rig.due).toBe(4);
    rig.slowestPeerIndex = 23;
    expect(rig.due).toBe(23);
  });

  it.each([
    ['keeps its budget for followers', false, 20 - LOG_ENTRIES],
    ['of a lone member keeps nothing', true, 20],
  ])('%s, also when no entry changes the state', (_, isAlone, index) => {
    const rig = new Rig({ snapshotCount: 10_000, bytesMax: LOG_ENTRIES, isAlone });
    rig.apply(20);
    expect(rig.turn()).toBe(true);
    expect(rig.due).toBe(index);
  });

  it('ends a transfer instead of growing without limit behind it', () => {
    const rig = new Rig({ snapshotCount: 10_000, bytesMax: LOG_ENTRIES });
    const { next } = rig.checkpoints.openSnapshot(rig.machine);
    rig.apply(3 * LOG_ENTRIES);
    rig.turn();
    expect(rig.due).toBeNull();
    rig.apply(1);
    rig.turn();
    expect(rig.due).toBe(2 * LOG_ENTRIES + 1);
    expect(next).toThrow('reading a closed snapshot');
  });

  it('gives a transfer its whole budget, although older entries have filled it', () => {
    const rig = new Rig({ snapshotCount: 10_000, bytesMax: LOG_ENTRIES });
    rig.slowestPeerIndex = 0;
    rig.apply(3 * LOG_ENTRIES);
    const { next } = rig.checkpoints.openSnapshot(rig.machine);
    rig.apply(3 * LOG_ENTRIES);
    rig.turn();
    expect(next).not.toThrow();
    expect(rig.due).toBe(3 * LOG_ENTRIES);
  });

  it('ends a transfer before the versions that it keeps fill the quota', () => {
    const rig = new Rig();
    const { next } = rig.checkpoints.openSnapshot(rig.machine);
    const sizeBytes = limits.transferSizeFactor * defaults.quotaBackendBytes + 1;
    vi.spyOn(rig.machine, 'sizeBytes', 'get').mockReturnValue(sizeBytes);
    rig.turn();
    expect(next).not.toThrow();
    vi.spyOn(rig.machine, 'isCompactionHeld', 'get').mockReturnValue(true);
    rig.turn();
    expect(next).toThrow('reading a closed snapshot');
  });

  it('is not compacted below an installed snapshot, which ends open ones', () => {
    const rig = new Rig();
    rig.apply(15);
    rig.settle();
    const { next } = rig.checkpoints.openSnapshot(rig.machine);
    rig.checkpoints.installed(40);
    rig.checkpoints.compact(10, confState);
    expect(rig.compacted).toEqual([]);
    expect(next).toThrow('reading a closed snapshot');
  });
});

describe('a member that falls asleep', () => {
  it('flushes only if its next instance would read many rows', () => {
    const rig = new Rig({ snapshotCount: 10_000 });
    rig.apply(limits.replayRowsMax);
    expect(rig.turn(true)).toBe(false);
    rig.apply(1);
    expect([rig.turn(), rig.turn(true), rig.turn(true)]).toEqual([false, true, false]);
  });

  it('flushes after one command that may read any number of rows', () => {
    const rig = new Rig({ snapshotCount: 10_000 });
    const origin = { memberId: 'a', epoch: 1n, sequence: 1n, timeMs: 0n, onlyInTerm: 0n };
    const value = { $typeName: 'edgetcd.AuthTokensExpire' } as const;
    const request = { case: 'authTokensExpire', value } as const;
    rig.apply(1, encodeCommand({ ...origin, ...INTERNAL, request }));
    expect(rig.turn(true)).toBe(true);
  });
});
