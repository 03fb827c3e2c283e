import type { FeedOutcome } from '../../../shared/api/feed.ts';
import { replicaLimits } from '../../../shared/config/reads/replicas.ts';
import type { OpenSnapshot, StateMachine } from '../../state/state_machine.ts';
import type { ReaderEnvironment, ReaderNode } from '../raft_node/reader_node.ts';

interface Transfer {
  readonly machine: StateMachine;
  readonly snapshot: OpenSnapshot;
  nextSequence: number;
  readMs: number;
}

/** How often a parent checks whether the readers of its snapshots have fallen silent. */
const CHECK_MS = 1_000;

/**
 * The snapshots that replicas read from this parent, a chunk with each call. Unlike one for a
 * member, such a snapshot does not keep the log after it.
 */
export class SnapshotTransfers {
  readonly #environment: ReaderEnvironment;
  readonly #node: ReaderNode;
  readonly #open = new Map<string, Transfer>();

  constructor(environment: ReaderEnvironment, node: ReaderNode) {
    this.#environment = environment;
    this.#node = node;
  }

  /** @param id null opens a snapshot */
  read(id: string | null, sequence: number): FeedOutcome {
    if (id === null && this.#open.size >= replicaLimits.transfersMax) {
      return { kind: 'unavailable', reason: 'the parent sends other snapshots' };
    }
    if (id === null && this.#node.machine.isTorn) {
      return { kind: 'unavailable', reason: 'the parent applies a long entry' };
    }
    const transferId = id ?? this.#begin();
    if (this.#open.get(transferId)?.snapshot.isCanceled()) this.#close(transferId);
    const transfer = this.#open.get(transferId);
    // After an installation, the snapshot would continue with the rows of the new state.
    if (transfer?.machine !== this.#node.machine || transfer.nextSequence !== sequence) {
      return { kind: 'unavailable', reason: 'the transfer of a snapshot was interrupted' };
    }
    transfer.nextSequence++;
    transfer.readMs = this.#environment.nowMs();
    const chunk = this.#node.guard(() => transfer.snapshot.next());
    if (chunk === null) this.#close(transferId);
    return { kind: 'chunk', transferId, chunk, stateBytes: transfer.machine.sizeBytes };
  }

  /** Ends the transfers before the versions that they keep can fill the quota. */
  applied(): void {
    if (this.#open.size === 0) return;
    const quotaBytes = this.#environment.config.quotaBackendBytes;
    if (!this.#node.machine.space({ quotaBytes }).endsTransfers) return;
    for (const transferId of [...this.#open.keys()]) this.#close(transferId);
  }

  #begin(): string {
    const { machine } = this.#node;
    const transferId = `${this.#environment.prng.next()}`;
    const snapshot = this.#node.guard(() => machine.openSnapshot());
    if (snapshot === null) return transferId;
    this.#open.set(transferId, { machine, snapshot, nextSequence: 0, readMs: 0 });
    this.#closeWhenIdle(transferId);
    return transferId;
  }

  #closeWhenIdle(transferId: string): void {
    this.#environment.setTimer(() => {
      const readMs = this.#open.get(transferId)?.readMs ?? Number.NEGATIVE_INFINITY;
      const isRead = this.#environment.nowMs() < readMs + replicaLimits.transferIdleMs;
      if (isRead) this.#closeWhenIdle(transferId);
      else this.#close(transferId);
    }, CHECK_MS);
  }

  #close(transferId: string): void {
    this.#node.guard(() => this.#open.get(transferId)?.snapshot.close());
    this.#open.delete(transferId);
  }
}
