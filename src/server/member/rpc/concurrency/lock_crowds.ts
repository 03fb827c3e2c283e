import { EtcdError } from '../../../../shared/api/errors/error.ts';
import { SHARE, SHARE_AFTER_REFUSAL } from '../../../../shared/api/waiting/line.ts';
import { limits } from '../../../../shared/config.ts';
import { mapKey } from '../../../../shared/lib/bytes.ts';
import type { MemberEnvironment } from '../../environment.ts';

/** The pace of a queue is that of so many handovers. */
const HANDOVERS = 128;

/** A handover that takes so many times as long as the median is a pause, such as after a crash. */
const PAUSE_FACTOR = 16;

/**
 * A busy member passes the lock on in fits, and its shorter gaps belong to the pace. They count
 * only among so many handovers, or one slow holder would set it.
 */
const GAP = { msMax: 1_000, handoversMin: 32 } as const;

/** It begins with a refusal, and ends when the timeouts of all refused contenders have passed. */
interface Overload {
  /** Of the contender that was refused first. */
  readonly timeoutMs: number;
  readonly sinceMs: number;
  endsMs: number;
}

/** The calls for one name at this member. */
interface Crowd {
  calls: number;
  /** When the queue was last short outside an overload. */
  sinceMs: number;
  /** When it last moved, and how long the latest handovers took. */
  movedMs: number;
  readonly handoversMs: number[];
  overload: Overload | null;
}

/**
 * Refuses a contender whose deadline would pass in a long queue, because it would cost two writes
 * for nothing. A lock must keep its order, so unlike a line it can refuse only on arrival.
 *
 * A burst looks like the beginning of an overload, and its own writes slow the handovers. So at
 * first a refused contender may ask again. In an overload that lasts, it may not, and the queue is
 * kept short, so that it ends soon after the load.
 */
export class Crowds {
  readonly #clock: Pick<MemberEnvironment, 'nowMs'>;
  readonly #crowds = new Map<string, Crowd>();

  constructor(clock: Pick<MemberEnvironment, 'nowMs'>) {
    this.#clock = clock;
  }

  /** Stricter than `admit`, so that a contender that gets its lease also gets its place. */
  refusalOfLease(name: Uint8Array, timeoutMs: number): { error: string; mayRetry: boolean } | null {
    const [crowd, nowMs] = [this.#crowds.get(mapKey(name)), this.#clock.nowMs()];
    if (!crowd) return null;
    const overload = overloadOf(crowd, timeoutMs, nowMs);
    const isLasting = overload !== null && lasts(overload, nowMs);
    if (!refuses(crowd, timeoutMs, isLasting, nowMs)) return null;
    return { error: EtcdError.of('slowQueue').message, mayRetry: !isLasting };
  }

  /**
   * @param win returns null if the waiter has lost its place
   * @throws EtcdError
   */
  async admit<T>(name: Uint8Array, timeoutMs: number | null, win: () => Promise<T>): Promise<T> {
    const [key, nowMs] = [mapKey(name), this.#clock.nowMs()];
    const crowd = this.#crowds.get(key) ?? newCrowd(nowMs);
    if (timeoutMs !== null && refuses(crowd, timeoutMs, false, nowMs)) {
      throw EtcdError.of('slowQueue');
    }
    const isCalm = crowd.calls < limits.crowdWaitersMin && !overloadOf(crowd, 0, nowMs);
    if (isCalm) crowd.sinceMs = nowMs;
    this.#crowds.set(key, crowd);
    // The first one may win at once, and is told so only when a burst has followed it.
    const isHandover = crowd.calls++ > 0;
    try {
      const victory = await win();
      if (victory === null) return victory;
      const wonMs = this.#clock.nowMs();
      if (isHandover) crowd.handoversMs.push(wonMs - crowd.movedMs);
      if (crowd.handoversMs.length > HANDOVERS) crowd.handoversMs.shift();
      crowd.movedMs = wonMs;
      return victory;
    } finally {
      if (--crowd.calls === 0) this.#crowds.delete(key);
    }
  }
}

function newCrowd(nowMs: number): Crowd {
  return { calls: 0, sinceMs: nowMs, movedMs: nowMs, handoversMs: [], overload: null };
}

/** The refusal of impatient contenders says nothing about one that has much more time. */
function overloadOf({ overload }: Crowd, timeoutMs: number, nowMs: number): Overload | null {
  const applies = overload && nowMs < overload.endsMs && timeoutMs <= 2 * overload.timeoutMs;
  return applies ? overload : null;
}

/**
 * Contenders that ask again take the time for handovers, so they may not for long while new ones
 * keep coming. Only a new one moves the end of the overload: the others keep their deadlines.
 */
function lasts({ timeoutMs, sinceMs, endsMs }: Overload, nowMs: number): boolean {
  const arrivedMs = Math.min(nowMs, endsMs - timeoutMs);
  return nowMs - sinceMs >= timeoutMs / 2 || arrivedMs - sinceMs >= timeoutMs / 4;
}

/** Records a refusal. @param isLasting the contender meets an overload that lasts */
function refuses(crowd: Crowd, timeoutMs: number, isLasting: boolean, nowMs: number): boolean {
  const isShort = crowd.calls < limits.crowdWaitersMin;
  if (isShort && !isLasting) return false;
  // An overload keeps even a short queue full. If that is too slow, all its waiters time out.
  const waitMs = isLasting ? timeoutMs * (isShort ? SHARE : SHARE_AFTER_REFUSAL) : timeoutMs;
  // A burst is slow only at first.
  if (nowMs - crowd.sinceMs <= waitMs / 8) return false;
  if (crowd.calls * paceMs(crowd.handoversMs) <= waitMs) return false;
  const begun = { timeoutMs, sinceMs: nowMs, endsMs: 0 };
  crowd.overload = overloadOf(crowd, timeoutMs, nowMs) ?? begun;
  crowd.overload.endsMs = Math.max(crowd.overload.endsMs, nowMs + timeoutMs);
  return true;
}

/** The mean time of a handover without pauses. A single one may be a pause, and tells nothing. */
function paceMs(handoversMs: readonly number[]): number {
  if (handoversMs.length < 2) return 0;
  const medianMs = Float64Array.from(handoversMs).sort()[(handoversMs.length - 1) >> 1] as number;
  const gapMs = handoversMs.length < GAP.handoversMin ? 0 : GAP.msMax;
  // The clock counts whole milliseconds.
  const usual = handoversMs.filter((ms) => ms < gapMs || ms <= PAUSE_FACTOR * (medianMs + 1));
  return usual.reduce((sum, ms) => sum + ms) / usual.length;
}
