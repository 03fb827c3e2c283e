import type { Responsiveness } from '../../../shared/api/silence.ts';
import { silenceLimits } from '../../../shared/config/calls/silence.ts';
import { mayWakeOthers } from '../../../shared/lib/cross_request.ts';
import { within } from '../../../shared/lib/timers.ts';

interface OpenCall {
  /** Null for a stream whose head may be late. */
  readonly member: Responsiveness | null;
  readonly sinceMs: number;
}

interface WaitingCall {
  /** Null if any member will do. */
  readonly member: Responsiveness | null;
  /** Null for a call that will join a batch, and so needs no connection of its own. */
  readonly sinceMs: number | null;
  wake(isOverdue: boolean): void;
}

/**
 * The calls of one Worker request that have no reply yet. The platform gives a request six
 * connections, queues further calls, and cannot cancel one. So the calls at one member must leave a
 * connection for the other members.
 */
export class OpenCalls {
  /** The calls come through a service binding. */
  readonly isBound: boolean;
  /** The gateway gives its polling calls a batch of their own by this number. */
  readonly id = Math.random();
  readonly #open = new Set<OpenCall>();
  readonly #waiting = new Set<WaitingCall>();
  /** When the request last had more calls than connections. */
  #crowdedMs = -Infinity;

  constructor(isBound = false) {
    this.isBound = isBound;
  }

  /** Whether a further call would wait in the platform's queue. */
  get isFull(): boolean {
    return this.#count(silenceLimits.stallMsMax) >= silenceLimits.requestConnections;
  }

  /** Whether there is room left only for a batch of reads and one of writes. */
  get isBusy(): boolean {
    return this.#count(silenceLimits.laterProbeMs) >= silenceLimits.memberConnections - 2;
  }

  /**
   * Whether a call to this member must wait. A call counts only for the time in which the gateway
   * finds a stall, so that slow calls, or those of a request that has ended, hold up no others.
   */
  isCrowded(member: Responsiveness): boolean {
    const count = this.#count(silenceLimits.laterProbeMs, member);
    return count >= silenceLimits.memberConnections && !member.isSilent;
  }

  /** Whether a call would take the member's last connection, which further calls will need. */
  mustShare(member: Responsiveness): boolean {
    const { laterProbeMs, memberConnections } = silenceLimits;
    if (Date.now() - this.#crowdedMs >= laterProbeMs) return false;
    return this.#count(laterProbeMs, member) === memberConnections - 1;
  }

  /** Waits a moment for those calls. They would otherwise wait for a whole reply. */
  async gather(member: Responsiveness): Promise<void> {
    const others = this.#waiting.size;
    const woken = this.#wait(member, null, silenceLimits.shareMs);
    if (others > 0) {
      this.#crowdedMs = Date.now();
      this.wakeAll();
    }
    await woken;
  }

  /** Whether a probe would take the connection that is left for the other members. */
  lacksProbe(member: Responsiveness): boolean {
    return this.#count(silenceLimits.stallMsMax, member) >= silenceLimits.memberConnections;
  }

  /** Whether it is too early to probe the member for a call, or to judge it without a probe. */
  delaysProbe(member: Responsiveness, sinceMs: number): boolean {
    if (!this.lacksProbe(member)) return this.isFull;
    const { stallMsMax, requestConnections, unprobedMs } = silenceLimits;
    const others = this.#count(stallMsMax) - this.#count(stallMsMax, member);
    return others >= requestConnections || Date.now() - sinceMs < unprobedMs;
  }

  /**
   * Waits until a call to the member has ended, or for {@link wakeAll}.
   * @param sinceMs when the call began to wait; null wakes it with all others of its batch
   * @returns true if it has waited so long for a member that responds that it must leave now
   */
  turn(member: Responsiveness | null, sinceMs: number | null): Promise<boolean> {
    this.#crowdedMs = Date.now();
    return this.#wait(member, sinceMs, silenceLimits.laterProbeMs);
  }

  /** The call that wakes it may be of another request, behind a shared client or a binding. */
  async #wait(member: Responsiveness | null, sinceMs: number | null, ms: number) {
    const waiting: WaitingCall = { member, sinceMs, wake: () => {} };
    const mayWake = mayWakeOthers();
    let result: boolean | undefined;
    const woken = new Promise<void>((resolve) => {
      waiting.wake = (isOverdue) => {
        result = isOverdue;
        if (mayWake) resolve();
      };
    });
    this.#waiting.add(waiting);
    const stepMs = mayWake ? ms : silenceLimits.pollMs;
    for (let leftMs = ms; leftMs > 0 && result === undefined; leftMs -= stepMs) {
      await within(stepMs, woken);
    }
    this.#waiting.delete(waiting);
    return result === true;
  }

  /** A member is silent, so the calls that wait for it may choose another one. */
  wakeAll(): void {
    for (const { wake } of this.#waiting) wake(false);
    this.#waiting.clear();
  }

  /** @returns the function for the head of its reply, which frees the connection */
  begin(member: Responsiveness | null): () => void {
    const call = { member, sinceMs: Date.now() };
    this.#open.add(call);
    return () => {
      if (!this.#open.delete(call)) return;
      let isFirst = true;
      for (const waiting of this.#waiting) {
        if ((waiting.member ?? member) !== member) continue;
        const { sinceMs } = waiting;
        const isOverdue =
          sinceMs !== null && Date.now() - sinceMs >= silenceLimits.connectionWaitMs;
        if (!isFirst && !isOverdue && sinceMs !== null) continue;
        isFirst = false;
        this.#waiting.delete(waiting);
        waiting.wake(isOverdue);
      }
    };
  }

  #count(withinMs: number, member?: Responsiveness): number {
    let count = 0;
    for (const call of this.#open) {
      const ageMs = Date.now() - call.sinceMs;
      if (ageMs >= silenceLimits.stallMsMax) this.#open.delete(call);
      else if (ageMs < withinMs && (member ?? call.member) === call.member) count++;
    }
    return count;
  }
}
