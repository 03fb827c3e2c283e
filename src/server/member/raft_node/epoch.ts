/**
 * Each instance that takes part raises the epoch by one, so that peers recognize an older instance,
 * which the platform may leave running for a while. An instance that starts asleep writes it
 * only when it wakes. Until that is durable, a later instance may get the same epoch.
 */
import { EntryKind, type Message } from '../../raft/message.ts';
import type { Raft } from '../../raft/raft.ts';
import type { PersistBatch, Ready } from '../../raft/ready.ts';
import type { StateMachine } from '../../state/state_machine.ts';
import type { MemberDisk } from '../../storage/member_disk.ts';

type Group = Pick<Raft, 'isQuiescent'>;

/** Writes the epoch of an instance once: as a row, or with the hard state of a batch. */
export class EpochRecord {
  readonly #disk: Pick<MemberDisk, 'saveEpoch' | 'write' | 'spellOutRecords'>;
  readonly #epoch: number;
  readonly #written: () => void;
  #isWritten = false;
  #mayImply = false;

  /** @param written runs in the transaction that writes the epoch */
  constructor(disk: MemberDisk, epoch: number, written: () => void) {
    this.#disk = disk;
    this.#epoch = epoch;
    this.#written = written;
  }

  get isWritten(): boolean {
    return this.#isWritten;
  }

  /** Must run in the transaction that changes the level: earlier releases read only the rows. */
  followLevel(machine: Pick<StateMachine, 'supports'>): void {
    const mayImply = machine.supports('impliedRecords');
    if (this.#mayImply && !mayImply) this.#disk.spellOutRecords();
    this.#mayImply = mayImply;
  }

  /** Writes the epoch unless that is done, and the batch. */
  write(batch: PersistBatch | null, isAlone: boolean): void {
    // With a second member, later entries are no longer committed by being written.
    if (batch?.entries.some(({ kind }) => kind === EntryKind.confChange))
      this.#disk.spellOutRecords();
    const epoch = this.#epoch;
    const voter = this.#mayImply && batch?.hardState ? { epoch, isAlone } : undefined;
    if (!this.#isWritten) {
      if (voter === undefined) this.#disk.saveEpoch(epoch);
      this.#written();
      this.#isWritten = true;
    }
    if (batch !== null) this.#disk.write(batch, voter);
  }
}

/** Without quorum reads, every call wakes the member. */
export function mayDeferEpoch(raft: Group, machine: Pick<StateMachine, 'supports'>): boolean {
  return raft.isQuiescent && machine.supports('quorumReads');
}

/** Whether the step does more than a sleeping member may do without an epoch of its own. */
export function needsEpoch(raft: Group, ready: Ready): boolean {
  const { persist, messages, messagesAfterAppend } = ready;
  if (!raft.isQuiescent || persist !== null || messagesAfterAppend.length > 0) return true;
  return !messages.every(mayPrecedeEpoch);
}

/**
 * Whether the message means the same from any instance that has these rows (L9). A proposal does
 * not: the state machine would take it for a copy of one with the same epoch and sequence number.
 */
export function mayPrecedeEpoch({ type }: Message): boolean {
  return type === 'quorumRead' || type === 'quorumReadReply' || type === 'vote';
}

/** The messages that leave while the instance writes its epoch. */
export function beforeEpoch(messages: readonly Message[]): Message[] {
  const early = messages.filter(mayPrecedeEpoch);
  const forLeader = messages.find(({ type }) => type === 'propose' || type === 'read');
  if (forLeader === undefined) return early;
  const { from, to, term, epoch } = forLeader;
  return [...early, { type: 'wake', from, to, term, epoch }];
}
