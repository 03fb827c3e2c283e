import type { CallContext } from '../../../shared/api/call.ts';
import type { ReaderNode } from './reader_node.ts';

/**
 * Whether the member may tell a client `no leader`. The leader of a sleeping cluster may have been
 * evicted, and the election that then ends the sleep is no fault either.
 */
export function hasLostLeader(node: ReaderNode): boolean {
  return node.soft.leader === null && !node.isQuiescent && node.wakeElectionMs === 0;
}

/** Waits for the election that ends a sleep. If it fails, the caller finds no leader afterwards. */
export function awaitElection(node: ReaderNode, { timeoutMs }: CallContext): Promise<void> {
  const waitMs = Math.min(node.wakeElectionMs, timeoutMs ?? Infinity);
  return new Promise((resolve) => (waitMs > 0 ? node.barrier(waitMs, () => resolve()) : resolve()));
}
