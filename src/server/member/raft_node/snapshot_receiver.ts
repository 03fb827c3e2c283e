import { spaceOf } from '../../../shared/config/space/space_of.ts';
import { limits } from '../../../shared/config.ts';
import { textOf, utf8 } from '../../../shared/lib/bytes.ts';
import type { InstallSnapshot, SnapshotMeta } from '../../raft/message.ts';
import { membersInRows } from '../../state/member_table.ts';
import { SnapshotError, SnapshotReceiver } from '../../state/snapshot.ts';
import type { Row, TableStore } from '../../state/store/table_store.ts';
import type { MemberDisk } from '../../storage/member_disk.ts';
import { confStateOf, matchesConfState } from './conf_state.ts';

export type StagingDisk = Pick<MemberDisk, 'state' | 'loadValue' | 'saveValue'>;

/** The row of a member that stays behind for lack of room. It is empty once that has ended. */
export const REFUSAL_ROW = 'refusedSnapshot';

export const NO_ROOM =
  "the member's database has no room for the leader's snapshot beside its own state; delete keys and compact, or replace the member";

interface Refusal {
  /** Of the snapshot. A member that has applied this entry is no longer behind. */
  readonly index: number;
  /** By how much the sender's state exceeded the room here. */
  readonly excessBytes: number;
}

/** Stages an incoming snapshot, one at a time, in the store's second set of tables. */
export class StagedSnapshot {
  readonly #disk: StagingDisk;
  readonly #store: TableStore;
  #transferId: string | null = null;
  #nextSequence = 0;
  /** The transfer goes on, but its rows are not kept. */
  #isDropped = false;
  #receiver: SnapshotReceiver;
  #memberRows: Row[] = [];
  /** It has a row, because the member sleeps between two offers. */
  #refusal: Refusal | null;

  constructor(disk: StagingDisk) {
    this.#disk = disk;
    this.#store = disk.state;
    this.#receiver = this.#newReceiver();
    const row = disk.loadValue(REFUSAL_ROW);
    this.#refusal = row?.length ? (JSON.parse(textOf(row)) as Refusal) : null;
  }

  /** Whether a snapshot has not fitted, and the member has not caught up since. */
  get isRefusing(): boolean {
    return this.#refusal !== null;
  }

  /**
   * Stages the next chunk. The first chunk of a transfer discards an earlier one. Returns false if
   * the chunk is out of order or malformed, or if the database has no room for the snapshot.
   * @param stateBytes the size of the sender's state; releases before 0.5.0 state none
   */
  write(transferId: string, sequence: number, chunk: Uint8Array, stateBytes = 0): boolean {
    if (sequence === 0) {
      this.#begin(transferId);
      if (!this.#isWorthTrying(stateBytes)) return this.#refuse();
    }
    if (this.#transferId !== transferId || this.#nextSequence !== sequence) return false;
    const fits = spaceOf({ roomBytes: this.#store.roomBytes() }).mayFree;
    if (!fits) this.#drop();
    this.#nextSequence++;
    try {
      // Also without room, because the first chunk has the index.
      this.#receiver.write(chunk);
    } catch (error) {
      if (!(error instanceof SnapshotError)) throw error;
      return this.#refuse();
    }
    if (fits) return true;
    this.#record({ index: this.#receiver.index, excessBytes: this.#excessBytes(stateBytes) });
    return this.#refuse();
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
    if (this.#refusal !== null && this.#refusal.index <= appliedIndex) this.#record(null);
    if (!this.#isDropped && this.#receiver.index <= appliedIndex) this.#drop();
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

  /**
   * The size of the sender's state only estimates that of the staged one, so the first attempt
   * finds out. The platform bills the rows of each, so another needs a real gain.
   */
  #isWorthTrying(stateBytes: number): boolean {
    if (this.#refusal === null) return true;
    const { excessBytes } = this.#refusal;
    const wanted = Math.max(0, excessBytes - limits.snapshotRetryShare * stateBytes);
    return this.#excessBytes(stateBytes) < Math.min(excessBytes, wanted);
  }

  #record(refusal: Refusal | null): void {
    this.#refusal = refusal;
    this.#disk.saveValue(REFUSAL_ROW, utf8(refusal ? JSON.stringify(refusal) : ''));
  }

  #drop(): void {
    this.#isDropped = true;
    this.#store.stageClear();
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
