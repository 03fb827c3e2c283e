import type { Command } from '../../../shared/api/gen/command_pb.ts';
import { isEncodedPut } from '../../../shared/api/protobuf/command_codec.ts';
import { limits } from '../../../shared/config.ts';
import { type Entry, EntryKind } from '../../raft/message.ts';
import type { NodeEnvironment } from '../node_environment.ts';
import type { Node } from './node.ts';

/** What the committed entries from a long one on may do to leases and to the membership. */
export class UnappliedEntries {
  readonly #environment: Pick<NodeEnvironment, 'disk' | 'soon'>;
  readonly #node: Node;
  #scannedIndex = 0;
  #hasScannedInEvent = false;
  /** By lease, the last entry that may end it or set its checkpoint. */
  readonly #leaseIndexes = new Map<bigint, number>();
  #confChangeIndex = 0;

  constructor(environment: Pick<NodeEnvironment, 'disk' | 'soon'>, node: Node) {
    this.#environment = environment;
    this.#node = node;
  }

  /** Reads at most one batch of the log in an event. @returns whether it has reached the index */
  scanTo(index: number): boolean {
    if (index <= this.#scannedIndex) return true;
    if (this.#hasScannedInEvent) return false;
    this.#hasScannedInEvent = true;
    this.#environment.soon(() => {
      this.#hasScannedInEvent = false;
    });
    const { appliedIndex } = this.#node.machine;
    for (const [id, at] of this.#leaseIndexes)
      if (at <= appliedIndex) this.#leaseIndexes.delete(id);
    this.#scannedIndex = Math.max(this.#scannedIndex, appliedIndex);
    const [low, high] = [this.#scannedIndex + 1, this.#node.status.raft.commit + 1];
    const entries =
      low < high ? this.#environment.disk.entries(low, high, limits.applyBytesMax) : [];
    for (const entry of entries) this.#add(entry);
    return index <= this.#scannedIndex;
  }

  /** Of the entries that have been scanned. */
  affectsLease(id: bigint): boolean {
    return (this.#leaseIndexes.get(id) ?? 0) > this.#node.machine.appliedIndex;
  }

  get hasConfChange(): boolean {
    return this.#confChangeIndex > this.#node.machine.appliedIndex;
  }

  #add({ index, kind, data }: Entry): void {
    this.#scannedIndex = index;
    if (kind === EntryKind.confChange) this.#confChangeIndex = index;
    else if (data.length > 0 && !isEncodedPut(data)) {
      for (const id of leasesOf(this.#node.machine.commandOf(data)))
        this.#leaseIndexes.set(id, index);
    }
  }
}

function leasesOf(command: Command | null): readonly bigint[] {
  switch (command?.request.case) {
    case 'leaseRevoke':
      return [command.request.value.ID];
    case 'leaseExpire':
      return [command.request.value.leaseId];
    case 'leaseCheckpoint':
      return command.request.value.leases.map(({ leaseId }) => leaseId);
    default:
      return [];
  }
}
