/**
 * The reason with which a Worker breaks off a body on purpose. The runtime takes a retryable error
 * for a lost connection, and logs any other as an uncaught exception.
 */
export function disconnect(reason: string): Error {
  return Object.assign(new Error(reason), { retryable: true });
}
