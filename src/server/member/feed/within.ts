import { inBackground } from '../../../shared/lib/background.ts';
import type { ReaderEnvironment } from '../raft_node/reader_node.ts';

/** The result of a promise, or null if it fails or takes too long. */
export function within<T>(
  environment: Pick<ReaderEnvironment, 'setTimer'>,
  timeoutMs: number,
  promise: Promise<T>,
): Promise<T | null> {
  return new Promise((resolve) => {
    const fail = () => resolve(null);
    inBackground(promise.then(resolve, fail).finally(environment.setTimer(fail, timeoutMs)));
  });
}
