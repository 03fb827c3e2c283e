/**
 * Unary methods that respond only after an event (a lock is released, an election is won). They are
 * delivered in a way that detects clients that disconnect while they wait.
 */
const WAITING: ReadonlySet<string> = new Set(['/v3/lock/lock', '/v3/election/campaign']);

export function waits(path: string): boolean {
  return WAITING.has(path);
}
