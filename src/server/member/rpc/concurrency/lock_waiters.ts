import type { CallContext } from '../../../../shared/api/call.ts';
import { EtcdError } from '../../../../shared/api/errors/error.ts';
import { limits } from '../../../../shared/config.ts';
import type { RunningMember } from '../../running_member.ts';

/** The conditions that end the wait of a call early. */
export interface WaitLimits {
  /** Its admission may end while the call waits. */
  readonly context: CallContext;
  /** Fires when the client has cancelled the call or disconnected. */
  readonly signal: AbortSignal;
  /** On the member's environment. Null if the client set no deadline. */
  readonly deadlineMs: number | null;
  /** How long the cluster may lack a leader. Null if the work has its own timeout. */
  readonly leaderLossMs: number | null;
}

interface Waiter extends WaitLimits {
  readonly fail: (error: EtcdError) => void;
}

/** The calls that wait at this member. They share one timer. */
export class Waiters {
  readonly #member: RunningMember;
  readonly #waiters = new Set<Waiter>();
  #cancelSweep = () => {};
  #leaderSeenMs = 0;

  constructor(member: RunningMember) {
    this.#member = member;
  }

  get count(): number {
    return this.#waiters.size;
  }

  /**
   * Returns the result of `work`, unless the call is cancelled first. The work then continues, and
   * the caller must undo its effects.
   * @throws EtcdError with the reason of the cancellation
   */
  async wait<T>(work: Promise<T>, waitLimits: WaitLimits): Promise<T> {
    const { signal } = waitLimits;
    // A signal that has already fired does not fire again.
    if (signal.aborted) {
      work.catch(() => undefined);
      throw EtcdError.of('canceled');
    }
    let end = () => {};
    const givenUp = new Promise<never>((_, fail) => {
      const waiter: Waiter = { ...waitLimits, fail };
      const canceled = () => fail(EtcdError.of('canceled'));
      signal.addEventListener('abort', canceled);
      this.#waiters.add(waiter);
      const endChecks = this.#member.quorumCheck.repeatFor('request');
      end = () => {
        endChecks();
        signal.removeEventListener('abort', canceled);
        this.#waiters.delete(waiter);
        if (this.#waiters.size === 0) this.#cancelSweep();
      };
    });
    if (this.#waiters.size === 1) this.#sweepLater();
    try {
      return await Promise.race([work, givenUp]);
    } finally {
      end();
    }
  }

  /** @throws EtcdError if the admission of a call has ended */
  async confirm(context: CallContext): Promise<void> {
    await this.#member.authentication.access.admissions.confirm(context, true);
  }

  #sweepLater(): void {
    const { environment } = this.#member;
    this.#leaderSeenMs = environment.nowMs();
    const sweep = () => {
      this.#sweep(environment.nowMs());
      this.#cancelSweep = environment.setTimer(sweep, limits.contestSweepMs);
    };
    this.#cancelSweep = environment.setTimer(sweep, limits.contestSweepMs);
  }

  /** Cancels the calls whose deadline or admission has ended, or that lack a leader for long. */
  #sweep(nowMs: number): void {
    if (this.#member.node.soft.leader !== null) this.#leaderSeenMs = nowMs;
    const lostMs = nowMs - this.#leaderSeenMs;
    for (const { context, deadlineMs, leaderLossMs, fail } of [...this.#waiters]) {
      if (deadlineMs !== null && nowMs >= deadlineMs) fail(EtcdError.of('deadlineExceeded'));
      else if (leaderLossMs !== null && lostMs >= leaderLossMs) fail(EtcdError.of('noLeader'));
      else if (context.admission) this.confirm(context).catch(fail);
    }
  }
}
