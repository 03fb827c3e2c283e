import { replicaLimits } from '../../../shared/config/reads/replicas.ts';
import type { ReaderEnvironment } from '../raft_node/reader_node.ts';

/**
 * The result of a promise, or null if it fails or takes too long. The timer runs in short steps,
 * because a pending one keeps its object in memory.
 */
export function within<T>(
  environment: Pick<ReaderEnvironment, 'setTimer'>,
  timeoutMs: number,
  promise: Promise<T>,
): Promise<T | null> {
  return new Promise((resolve) => {
    let isOver = false;
    const end = (result: T | null): void => {
      isOver = true;
      resolve(result);
    };
    const wait = (leftMs: number): void => {
      if (isOver || leftMs <= 0) return end(null);
      environment.setTimer(() => wait(leftMs - replicaLimits.tickMs), replicaLimits.tickMs);
    };
    promise.then(end, () => end(null));
    wait(timeoutMs);
  });
}
