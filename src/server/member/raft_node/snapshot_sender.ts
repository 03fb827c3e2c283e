import type { ConfState, MemberId } from '../../raft/message.ts';
import type { OpenSnapshot } from '../../state/state_machine.ts';
import type { NodeEnvironment } from '../node_environment.ts';

/** Sends snapshots to peers, each transfer under a unique id. */
export class SnapshotSender {
  readonly #environment: Pick<NodeEnvironment, 'links' | 'log'>;
  /** Identifies this instance of this member. */
  readonly #prefix: string;
  #count = 0;
  readonly #last = new Map<MemberId, string>();

  constructor(
    memberId: MemberId,
    epoch: number,
    environment: Pick<NodeEnvironment, 'links' | 'log'>,
  ) {
    this.#prefix = `${memberId}.${epoch}`;
    this.#environment = environment;
  }

  /** @param confState the core's configuration at the index of the snapshot */
  begin(to: MemberId, snapshot: OpenSnapshot, confState: ConfState, stateBytes: number): void {
    const { index, term, next, close } = snapshot;
    const transferId = `${this.#prefix}.${++this.#count}`;
    this.#environment.log('info', `sending a snapshot of index ${index} to ${to}`);
    this.#last.set(to, transferId);
    this.#environment.links.sendSnapshot(to, {
      meta: { index, term, confState },
      next,
      close,
      transferId,
      stateBytes,
    });
  }

  /** A transfer has ended. @returns whether it was the latest to that peer; others do not count */
  ended(to: MemberId, transferId: string): boolean {
    if (this.#last.get(to) !== transferId) return false;
    return this.#last.delete(to);
  }
}
