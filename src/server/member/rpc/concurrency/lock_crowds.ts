import { EtcdError } from '../../../../shared/api/errors/error.ts';
import { limits } from '../../../../shared/config.ts';
import { mapKey } from '../../../../shared/lib/bytes.ts';
import type { MemberEnvironment } from '../../environment.ts';

/** The calls for one name at this member. */
interface Crowd {
  calls: number;
  /** When the queue was last short, and how many calls have won since. */
  sinceMs: number;
  wins: number;
}

/**
 * Refuses a contender whose deadline would pass in a long queue, because it would cost two writes
 * for nothing. A lock must keep its order, so unlike a backlog it can refuse only on arrival.
 */
export class Crowds {
  readonly #clock: Pick<MemberEnvironment, 'nowMs'>;
  readonly #crowds = new Map<string, Crowd>();

  constructor(clock: Pick<MemberEnvironment, 'nowMs'>) {
    this.#clock = clock;
  }

  /** @throws EtcdError */
  async admit<T>(name: Uint8Array, timeoutMs: number | null, win: () => Promise<T>): Promise<T> {
    const [key, nowMs] = [mapKey(name), this.#clock.nowMs()];
    const crowd = this.#crowds.get(key) ?? { calls: 0, sinceMs: nowMs, wins: 0 };
    if (crowd.calls < limits.crowdWaitersMin) Object.assign(crowd, { sinceMs: nowMs, wins: 0 });
    if (timeoutMs !== null && isTooSlow(crowd, timeoutMs, nowMs)) throw EtcdError.of('slowQueue');
    this.#crowds.set(key, crowd);
    crowd.calls++;
    try {
      const victory = await win();
      crowd.wins++;
      return victory;
    } finally {
      if (--crowd.calls === 0) this.#crowds.delete(key);
    }
  }
}

/** A burst is slow only at first, and a queue behind one holder may move at any moment. */
function isTooSlow({ calls, sinceMs, wins }: Crowd, timeoutMs: number, nowMs: number): boolean {
  const observedMs = nowMs - sinceMs;
  return wins > 0 && observedMs > timeoutMs / 8 && (calls * observedMs) / wins > timeoutMs;
}
