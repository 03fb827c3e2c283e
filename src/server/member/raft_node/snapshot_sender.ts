import type { Input } from '../../raft/input.ts';
import type { ConfState, MemberId } from '../../raft/message.ts';
import type { OpenSnapshot } from '../../state/state_machine.ts';
import type { NodeEnvironment, SnapshotSource } from '../node_environment.ts';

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

  /**
   * A transfer has ended. Only the latest one to that peer counts.
   * @param refusal why the peer has taken not even the first chunk
   * @returns what the core must know of it, or null
   */
  ended(to: MemberId, source: SnapshotSource, ok: boolean, refusal?: string): Input | null {
    const { transferId, meta, stateBytes } = source;
    if (this.#last.get(to) !== transferId) return null;
    this.#last.delete(to);
    const { index, term } = meta;
    const input = { type: 'snapshotStatus', to, transferId, index, term, ok } as const;
    if (refusal === undefined) return input;
    this.#environment.log('warn', `${to} refuses a snapshot of ${stateBytes} bytes: ${refusal}`);
    return { ...input, refusedBytes: stateBytes };
  }
}

/** Tells the core that a transfer could not begin. */
export function failedTransfer(to: MemberId): Input {
  return { type: 'snapshotStatus', to, transferId: '', index: 0, term: 0, ok: false };
}
