import { namedMemory } from '../../../shared/config/memory.ts';
import { spaceOf } from '../../../shared/config/space/space_of.ts';
import { limits } from '../../../shared/config.ts';
import type { Sliced } from '../../../shared/lib/sliced.ts';
import { committedEntryOf } from '../../member/raft_node/applier.ts';
import type { Membership } from '../../state/member_table.ts';
import { membersAfter } from '../../state/members_after.ts';
import { SnapshotOverlays } from '../../state/snapshot_overlay.ts';
import { type CommittedEntry, StateMachine } from '../../state/state_machine.ts';
import { GuardedStore, StorageError } from '../../state/store/guarded_store.ts';
import { ScratchStore } from '../../state/store/scratch_store.ts';
import { TABLES, type TableStore } from '../../state/store/table_store.ts';
import type { SqlDisk } from '../../storage/sql_disk.ts';

/** The smallest budget, because the member's own machine may be in memory too. */
const OPTIONS = { memory: namedMemory, needsPrevKv: () => false, isAwaited: () => false };

/**
 * Applies a member's log beside its state, because a later leader may still replace the entries.
 * The changes stay in memory if they fit. Otherwise they go to a copy of the state on disk.
 */
export class LogReplay {
  readonly #disk: SqlDisk;
  #hasCopy = false;

  constructor(disk: SqlDisk) {
    this.#disk = disk;
  }

  /** @returns the state after that entry, or before the first one that fails or has no room */
  *upTo(lastIndex: number): Sliced<StateMachine> {
    for (let [endIndex, isLarge] = [lastIndex, false]; ; ) {
      const store = isLarge ? yield* this.#copy() : new ScratchStore(this.#disk.state);
      const machine = new StateMachine(store, OPTIONS);
      try {
        if (yield* this.#apply(machine, store, endIndex)) return machine;
        const { state } = this.#disk;
        isLarge = spaceOf({ roomBytes: state.roomBytes(), sizeBytes: state.sizeBytes() }).fitsCopy;
        if (!isLarge) endIndex = Math.min(machine.appliedIndex, endIndex - 1);
      } catch (error) {
        if (error instanceof StorageError) throw error;
        // The machine may have a part of the entry, so another one begins again.
        endIndex = Math.min(machine.appliedIndex, endIndex - 1);
      }
    }
  }

  close(): void {
    if (this.#hasCopy) this.#disk.state.dropScratch();
    this.#hasCopy = false;
  }

  /** @returns false if the changes do not fit in memory */
  *#apply(machine: StateMachine, store: TableStore, lastIndex: number): Sliced<boolean> {
    let pauseAt = 1;
    for (const entry of entriesAfter(this.#disk, machine.appliedIndex, lastIndex)) {
      while (machine.appliedIndex < entry.index) {
        machine.apply(entry);
        if (machine.needsFlush()) machine.flush();
        if (store instanceof ScratchStore && store.bytes > limits.scratchBytesMax) return false;
        if (machine.budget.total < pauseAt) continue;
        pauseAt = machine.budget.total + 1;
        yield;
      }
    }
    return true;
  }

  *#copy(): Sliced<TableStore> {
    this.close();
    const copy = this.#disk.state.openScratch();
    this.#hasCopy = true;
    const source = new GuardedStore(new ScratchStore(this.#disk.state));
    for (const row of new SnapshotOverlays(source).open(TABLES).rows()) {
      if (row !== null) {
        copy.put(row[0], [row[1]]);
        continue;
      }
      yield;
      source.budget.renew();
    }
    return copy;
  }
}

/**
 * Applies the rest of an entry of which the rows have a part. It is committed, so it needs no copy
 * of the state, for which a full database has no room. After a defect the state stays torn.
 */
export function* finishEntry(disk: SqlDisk): Sliced<void> {
  const machine = new StateMachine(disk.state, OPTIONS);
  if (!machine.isTorn) return;
  const [entry] = entriesAfter(disk, machine.appliedIndex, machine.appliedIndex + 1);
  while (entry !== undefined && machine.isTorn) {
    try {
      disk.transaction(() => machine.apply(entry));
    } catch (error) {
      if (error instanceof StorageError) throw error;
      return;
    }
    yield;
  }
}

/** The members at the end of the log, which has every acknowledged change. Null if damaged. */
export function loggedMembers(disk: SqlDisk): Membership | null {
  try {
    return membersAfter(disk.state, (index) => entriesAfter(disk, index, disk.load().lastIndex));
  } catch {
    return null;
  }
}

function* entriesAfter(disk: SqlDisk, index: number, lastIndex: number): Iterable<CommittedEntry> {
  for (let next = index + 1; next <= lastIndex; ) {
    const batch = disk.entries(next, lastIndex + 1, limits.rowBytesMax);
    yield* batch.map(committedEntryOf);
    next += batch.length;
  }
}
