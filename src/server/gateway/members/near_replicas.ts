import type { MemberRpc } from '../../../shared/api/call.ts';
import type { PoolHint } from '../../../shared/api/replica_pool.ts';
import { poolLimits } from '../../../shared/config/reads/replica_pool.ts';
import { within } from '../../../shared/lib/timers.ts';
import { refuseIfSpent } from '../invocation/subrequests.ts';

/** A replica without room for a watch still serves reads. */
export type Use = 'read' | 'watch';

/** The parts of a reply that the choice of a replica needs. */
export interface ReplicaReply {
  readonly status: number;
  readonly retry: boolean;
  /** Absent if the object runs a release that has no replicas. */
  readonly pool?: PoolHint | undefined;
}

/** The replicas of a cluster in one location, as far as this gateway has heard of them. */
export class NearReplicas {
  readonly #stubOf: (number: number) => MemberRpc;
  #count = 1;
  /** Until when the gateway avoids each replica, by its number. */
  readonly #avoidedMs: Record<Use, number[]> = { read: [], watch: [] };

  constructor(stubOf: (number: number) => MemberRpc) {
    this.#stubOf = stubOf;
  }

  /**
   * Calls replicas until one serves the request. A replica never writes, so any call may be
   * repeated. The members repeat one that is refused as such, because they have the last word.
   * @param timeoutMs of the request. The members get at least half of it
   * @param discard ends a response that the client will not get
   * @returns null if a member must serve the request
   */
  async call<T extends ReplicaReply>(
    use: Use,
    ask: (replica: MemberRpc) => Promise<T>,
    timeoutMs: number | null,
    discard: (reply: T) => void,
  ): Promise<T | null> {
    const patienceMs = Math.min(poolLimits.patienceMs, (timeoutMs ?? Infinity) / 2);
    const endMs = Date.now() + patienceMs;
    let advised: number | null = null;
    for (let attempt = 0; attempt < poolLimits.attempts && Date.now() < endMs; attempt++) {
      const number = this.#choose(use, advised);
      if (number === null) break;
      const call = ask(this.#stubOf(number)).catch((error: unknown) => {
        refuseIfSpent(error);
        return null;
      });
      const reply = await within(endMs - Date.now(), call);
      if (reply !== 'late' && reply?.pool) {
        this.#count = reply.pool.count;
        if (!reply.retry && reply.status <= 200) return reply;
      }
      call.then((unwanted) => unwanted && discard(unwanted)).catch(() => {});
      // One impatient client must not keep the others from a replica.
      if (reply === 'late' && patienceMs < poolLimits.patienceMs) break;
      if (reply === 'late' || !reply?.pool) {
        const untilMs = Date.now() + poolLimits.silentMs;
        for (const avoided of Object.values(this.#avoidedMs)) avoided[number] = untilMs;
      } else if (isUnable(reply)) {
        this.#avoidedMs[use][number] = Date.now() + poolLimits.refusedMs;
        advised = use === 'watch' ? reply.pool.spare : null;
      } else {
        break;
      }
    }
    return null;
  }

  /** At random, because many gateways choose without knowing of each other. */
  #choose(use: Use, advised: number | null): number | null {
    const nowMs = Date.now();
    const isFree = (number: number) => (this.#avoidedMs[use][number] ?? 0) <= nowMs;
    if (advised !== null && isFree(advised)) return advised;
    const free = Array.from({ length: this.#count }, (_, number) => number).filter(isFree);
    return free[Math.floor(Math.random() * free.length)] ?? null;
  }
}

/** Whether the error is the replica's own, so that another one may serve the same request. */
function isUnable({ status }: ReplicaReply): boolean {
  return status === 429 || status >= 500;
}
