import { EtcdError } from '../../../shared/api/errors/error.ts';
import { crc32c } from '../../../shared/lib/crc32c.ts';
import type { KvHash } from '../../state/mvcc/kv_hash.ts';
import type { StateMachine } from '../../state/state_machine.ts';
import type { MemberEnvironment } from '../environment.ts';
import type { Node } from '../raft_node/node.ts';

type Timers = Pick<MemberEnvironment, 'nextSlice'>;
type StateOwner = Pick<Node, 'machine' | 'guard'>;

interface Reader<T> {
  /** Processes a slice. Returns the result, or null while more is left. */
  next(): T | null;
  close(): void;
  isCanceled?(): boolean;
}

/**
 * Reads the state in slices, so that requests and turns run in between. It starts again if an
 * installed snapshot replaces the state, or a full database ends the reader. @throws EtcdError
 */
async function inSlices<T>(
  environment: Timers,
  node: StateOwner,
  open: (machine: StateMachine) => Reader<T>,
): Promise<T> {
  for (;;) {
    const { machine } = node;
    const reader = open(machine);
    try {
      while (node.machine === machine && !reader.isCanceled?.()) {
        const slice = node.guard(() => ({ result: reader.next() }));
        if (slice === null) throw EtcdError.of('stopped');
        if (slice.result !== null) return slice.result;
        await new Promise<void>((resolve) => environment.nextSlice(resolve));
      }
    } finally {
      reader.close();
    }
  }
}

/** @param revision 0 for the newest @throws EtcdError */
export function hashKeys(environment: Timers, node: StateOwner, revision: number): Promise<KvHash> {
  return inSlices(environment, node, (machine) => machine.openHash(revision));
}

/**
 * A checksum over the current rows of all tables, in the format of a snapshot. It depends on how
 * the rows are packed, so members with equal contents may have different checksums.
 */
export async function hashTables(
  environment: Timers,
  node: StateOwner & Pick<Node, 'whenWhole'>,
): Promise<{ readonly hash: number }> {
  await node.whenWhole();
  return inSlices(environment, node, (machine) => {
    if (machine.isTorn) throw EtcdError.of('stateReplaced');
    // Opening a snapshot flushes the state: a failed write must stop the member.
    const snapshot = node.guard(() => machine.openSnapshot());
    if (snapshot === null) throw EtcdError.of('stopped');
    let hash = 0;
    return {
      next: () => {
        const chunk = snapshot.next();
        if (chunk === null) return { hash };
        hash = crc32c(chunk, hash);
        return null;
      },
      close: () => snapshot.close(),
      isCanceled: snapshot.isCanceled,
    };
  });
}
