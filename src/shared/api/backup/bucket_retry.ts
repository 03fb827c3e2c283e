import { limits } from '../../config.ts';
import { messageOf } from '../../lib/error.ts';

/**
 * R2 puts its code at the end of the message. These ask for a retry: InternalError, IncompleteBody,
 * ServiceUnavailable, ClientDisconnect and TooManyRequests. The runtime uses 0 for a response that
 * has not come from R2 itself.
 */
const TRANSIENT = /\((0|10001|10013|10043|10054|10058)\)$/;

/** Makes a request to a bucket, and repeats it after a transient error. */
export type Retry = <T>(request: () => Promise<T>) => Promise<T>;

export function bucketRetry(clock: { setTimer(callback: () => void, ms: number): unknown }): Retry {
  return async (request) => {
    for (let i = 0; i < limits.bucketRetriesMax; i++) {
      try {
        return await request();
      } catch (error) {
        // The runtime marks a lost connection.
        if (!TRANSIENT.test(messageOf(error)) && !Object(error).retryable) throw error;
      }
      await new Promise<void>((resolve) => clock.setTimer(resolve, limits.bucketRetryMs * 2 ** i));
    }
    return request();
  };
}
