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

  refusal(name: Uint8Array, timeoutMs: number | null): EtcdError | null {
    const crowd = this.#crowds.get(mapKey(name));
    if (!crowd || crowd.calls < limits.crowdWaitersMin || timeoutMs === null) return null;
    return isTooSlow(crowd, timeoutMs, this.#clock.nowMs()) ? EtcdError.of('slowQueue') : null;
  }

  /** @throws EtcdError */
  async admit<T>(name: Uint8Array, timeoutMs: number | null, win: () => Promise<T>): Promise<T> {
    const refusal = this.refusal(name, timeoutMs);
    if (refusal) throw refusal;
    const [key, nowMs] = [mapKey(name), this.#clock.nowMs()];
    const crowd = this.#crowds.get(key) ?? { calls: 0, sinceMs: nowMs, wins: 0 };
    if (crowd.calls < limits.crowdWaitersMin) Object.assign(crowd, { sinceMs: nowMs, wins: 0 });
    this.#crowds.set(key, crowd);
    // The first one may win at once, and is told so only when a burst has followed it.
    const isHandover = crowd.calls++ > 0;
    try {
      const victory = await win();
      if (isHandover) crowd.wins++;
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
