import type { Entry, MemberId, Message, SnapshotMeta } from './message.ts';
import type { PersistBatch, ReadFailure, Ready, SoftState } from './ready.ts';

/** The parts of a `Ready` that are computed at the end of a step. */
export interface StepResult {
  readonly persist: PersistBatch | null;
  readonly softState: SoftState | null;
  readonly deadlineMs: number | null;
  readonly hasMore: boolean;
}

/** Collects the `Ready` of a step. */
export class ReadyBuilder {
  #messages: Message[] = [];
  #messagesAfterAppend: Message[] = [];
  #committedEntries: Entry[] = [];
  #readStates: { id: number; index: number }[] = [];
  #readFailures: ReadFailure[] = [];
  #droppedProposals: Uint8Array[] = [];
  #snapshotTargets: MemberId[] = [];
  #install: { meta: SnapshotMeta; transferId: string } | null = null;

  send(message: Message): void {
    this.#messages.push(message);
  }

  /** For messages that promise something durable (L9). */
  sendAfterAppend(message: Message): void {
    this.#messagesAfterAppend.push(message);
  }

  apply(entries: readonly Entry[]): void {
    for (const entry of entries) this.#committedEntries.push(entry);
  }

  get committedEntries(): readonly Entry[] {
    return this.#committedEntries;
  }

  answerRead(id: number, index: number): void {
    this.#readStates.push({ id, index });
  }

  failRead(id: number, reason: ReadFailure['reason']): void {
    this.#readFailures.push({ id, reason });
  }

  drop(data: Uint8Array): void {
    this.#droppedProposals.push(data);
  }

  requestSnapshot(to: MemberId): void {
    this.#snapshotTargets.push(to);
  }

  /** A later snapshot in the same step replaces an earlier one. */
  install(meta: SnapshotMeta, transferId: string): void {
    this.#install = { meta, transferId };
  }

  takeInstall(): PersistBatch['snapshot'] {
    const install = this.#install;
    this.#install = null;
    return install;
  }

  /** Returns the collected `Ready` and starts the next one. */
  build(result: StepResult): Ready {
    const output: Ready = {
      messages: this.#messages,
      messagesAfterAppend: this.#messagesAfterAppend,
      committedEntries: this.#committedEntries,
      readStates: this.#readStates,
      readFailures: this.#readFailures,
      droppedProposals: this.#droppedProposals,
      snapshotTargets: this.#snapshotTargets,
      ...result,
    };
    this.#messages = [];
    this.#messagesAfterAppend = [];
    this.#committedEntries = [];
    this.#readStates = [];
    this.#readFailures = [];
    this.#droppedProposals = [];
    this.#snapshotTargets = [];
    return output;
  }
}
