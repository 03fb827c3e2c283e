import { messageOf } from '../../lib/error.ts';
import { installBackup, receiveBackup } from '../../state/restore.ts';
import type { SnapshotReceiver } from '../../state/snapshot.ts';
import type { SqlDisk } from '../../storage/sql_disk.ts';

/** The reason why a member that serves, or is about to, rejects a snapshot. */
export const NOT_TO_BE_RESTORED = 'the member does not accept a restore';

/**
 * Receives the initial state of a new cluster, before the member starts. `npm run restore` sends it
 * by an RPC that clients cannot reach.
 */
export class RestoreReceiver {
  readonly #disk: SqlDisk;
  readonly #receiver: SnapshotReceiver;
  readonly #atomically: (body: () => void) => void;

  constructor(disk: SqlDisk, atomically: (body: () => void) => void) {
    this.#disk = disk;
    this.#atomically = atomically;
    this.#receiver = receiveBackup(disk.state);
  }

  /**
   * Takes the next chunk, or null after the last one.
   * @param bumpRevision only with null: see {@link installBackup}
   * @returns null, or the reason why the chunk is rejected
   */
  take(chunk: Uint8Array | null, bumpRevision = 0): string | null {
    const { meta, state } = this.#disk;
    if (meta.number('joined') !== null || this.#disk.load().snapshot.index !== 0) {
      return 'the member already has data';
    }
    try {
      if (chunk !== null) this.#receiver.write(chunk);
      else {
        this.#receiver.finish();
        this.#atomically(() => installBackup(state, bumpRevision));
      }
      return null;
    } catch (error) {
      return messageOf(error);
    }
  }
}
