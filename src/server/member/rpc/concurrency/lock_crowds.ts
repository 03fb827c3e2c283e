import { EtcdError } from '../../../../shared/api/errors/error.ts';
import { SHARE_AFTER_REFUSAL } from '../../../../shared/api/waiting/line.ts';
import { limits } from '../../../../shared/config.ts';
import { mapKey } from '../../../../shared/lib/bytes.ts';
import type { MemberEnvironment } from '../../environment.ts';

/** The calls for one name at this member. */
interface Crowd {
  calls: number;
  /** When the queue was last short outside an overload, and how many calls have won since. */
  sinceMs: number;
  wins: number;
  overloadEndsMs: number;
}

/**
 * Refuses a contender whose deadline would pass in a long queue, because it would cost two writes
 * for nothing. A lock must keep its order, so unlike a line it can refuse only on arrival.
 *
 * An overload begins with a refusal. It ends when the queue is empty, or when the timeout of the
 * last refused contender has passed. Meanwhile a queue that refusals have shortened keeps its pace:
 * without one it would admit everybody, and their writes would leave no time for handovers.
 */
export class Crowds {
  readonly #clock: Pick<MemberEnvironment, 'nowMs'>;
  readonly #crowds = new Map<string, Crowd>();

  constructor(clock: Pick<MemberEnvironment, 'nowMs'>) {
    this.#clock = clock;
  }

  /** Stricter than `admit`, so that a contender that gets its lease also gets its place. */
  refusalOfLease(name: Uint8Array, timeoutMs: number): EtcdError | null {
    const crowd = this.#crowds.get(mapKey(name));
    if (!crowd) return null;
    const isOverloaded = this.#clock.nowMs() < crowd.overloadEndsMs;
    return this.#refusal(crowd, timeoutMs, isOverloaded ? SHARE_AFTER_REFUSAL : 1);
  }

  /** @throws EtcdError */
  async admit<T>(name: Uint8Array, timeoutMs: number | null, win: () => Promise<T>): Promise<T> {
    const [key, nowMs] = [mapKey(name), this.#clock.nowMs()];
    const crowd = this.#crowds.get(key) ?? { calls: 0, sinceMs: nowMs, wins: 0, overloadEndsMs: 0 };
    const refusal = timeoutMs !== null && this.#refusal(crowd, timeoutMs);
    if (refusal) throw refusal;
    const isCalm = crowd.calls < limits.crowdWaitersMin && nowMs >= crowd.overloadEndsMs;
    if (isCalm) Object.assign(crowd, { sinceMs: nowMs, wins: 0 });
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

  #refusal(crowd: Crowd, timeoutMs: number, share = 1): EtcdError | null {
    if (crowd.calls < limits.crowdWaitersMin) return null;
    const nowMs = this.#clock.nowMs();
    if (!isTooSlow(crowd, share * timeoutMs, nowMs)) return null;
    crowd.overloadEndsMs = nowMs + timeoutMs;
    return EtcdError.of('slowQueue');
  }
}

/** A burst is slow only at first, and a queue behind one holder may move at any moment. */
function isTooSlow({ calls, sinceMs, wins }: Crowd, timeoutMs: number, nowMs: number): boolean {
  const observedMs = nowMs - sinceMs;
  return wins > 0 && observedMs > timeoutMs / 8 && (calls * observedMs) / wins > timeoutMs;
}
