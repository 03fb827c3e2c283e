import { spaceOf } from '../../../shared/config/space/space_of.ts';
import type { InstallSnapshot, SnapshotMeta } from '../../raft/message.ts';
import { membersInRows } from '../../state/member_table.ts';
import { SnapshotError, SnapshotReceiver } from '../../state/snapshot.ts';
import type { Row, TableStore } from '../../state/store/table_store.ts';
import { confStateOf, matchesConfState } from './conf_state.ts';

/** Stages an incoming snapshot, one at a time, in the store's second set of tables. */
export class StagedSnapshot {
  readonly #store: TableStore;
  #transferId: string | null = null;
  #nextSequence = 0;
  /** The transfer goes on, but its rows are not kept. */
  #isDropped = false;
  #receiver: SnapshotReceiver;
  #memberRows: Row[] = [];
  /** By how much the sender's state exceeded the room here, when its snapshot last did not fit. */
  #refusedExcessBytes = Number.POSITIVE_INFINITY;

  constructor(store: TableStore) {
    this.#store = store;
    this.#receiver = this.#newReceiver();
  }

  /**
   * Stages the next chunk. The first chunk of a transfer discards an earlier one. Returns false if
   * the chunk is out of order or malformed, or if the database has no room for the snapshot.
   * @param stateBytes the size of the sender's state; releases before 0.5.0 state none
   */
  write(transferId: string, sequence: number, chunk: Uint8Array, stateBytes = 0): boolean {
    if (sequence === 0) {
      this.#begin(transferId);
      // The platform bills the rows of each attempt, so another needs a smaller state or more room.
      if (this.#excessBytes(stateBytes) >= this.#refusedExcessBytes) return this.#refuse();
    }
    if (this.#transferId !== transferId || this.#nextSequence !== sequence) return false;
    if (!spaceOf({ roomBytes: this.#store.roomBytes() }).mayFree) {
      this.#store.stageClear();
      this.#refusedExcessBytes = this.#excessBytes(stateBytes);
      return this.#refuse();
    }
    this.#nextSequence++;
    try {
      this.#receiver.write(chunk);
      return true;
    } catch (error) {
      if (!(error instanceof SnapshotError)) throw error;
      return this.#refuse();
    }
  }

  /**
   * Whether the snapshot that the message announces is staged completely. Must be checked in the
   * turn that installs it, because a new transfer may have begun since the message arrived. If the
   * message names other members than the rows, installing it would end this member.
   */
  isComplete({ transferId, snapshot }: InstallSnapshot): boolean {
    const staged = this.staged(transferId);
    if (staged?.index !== snapshot.index || staged.term !== snapshot.term) return false;
    return matchesConfState(snapshot.confState, membersInRows(this.#memberRows));
  }

  /**
   * Frees the rows of a snapshot that the core would not install, which take as much room as the
   * state. A leader sends one again if a reset has kept the member from acknowledging the first.
   */
  dropUpTo(appliedIndex: number): void {
    if (this.#isDropped || this.#receiver.index > appliedIndex) return;
    this.#isDropped = true;
    this.#store.stageClear();
  }

  /** What the rows of this transfer say about their snapshot; null unless it is complete. */
  staged(transferId: string): SnapshotMeta | null {
    if (this.#transferId !== transferId) return null;
    try {
      return {
        ...this.#receiver.finish(),
        confState: confStateOf(membersInRows(this.#memberRows)),
      };
    } catch (error) {
      if (error instanceof SnapshotError) return null;
      throw error;
    }
  }

  #excessBytes(stateBytes: number): number {
    return stateBytes - this.#store.roomBytes();
  }

  #refuse(): false {
    this.#transferId = null;
    return false;
  }

  #begin(transferId: string): void {
    this.#store.stageClear();
    this.#transferId = transferId;
    this.#isDropped = false;
    this.#nextSequence = 0;
    this.#receiver = this.#newReceiver();
  }

  #newReceiver(): SnapshotReceiver {
    const memberRows: Row[] = [];
    this.#memberRows = memberRows;
    return new SnapshotReceiver({
      stagePut: (table, rows) => {
        if (table === 'member') memberRows.push(...rows);
        if (!this.#isDropped) this.#store.stagePut(table, rows);
      },
    });
  }
}
