import { type Caller, INTERNAL } from '../../../shared/api/auth/caller.ts';
import { type CommandRequest, setsDeadline } from '../../../shared/api/command.ts';
import { isCorrupt } from '../../../shared/api/corrupt_alarm.ts';
import { EtcdError } from '../../../shared/api/errors/error.ts';
import { limits, requestTimeoutMs } from '../../../shared/config.ts';
import { type KeyRequest, OVERDUE } from '../../state/deadlines/overdue.ts';
import type { MemberEnvironment } from '../environment.ts';
import type { Node } from './node.ts';
import type { ProposalOutcome } from './proposals.ts';

/** The wall clock. A pending timer may hold the runtime's back, which would extend a deadline. */
export function deadlineClockMs(
  environment: Pick<MemberEnvironment, 'wallClockMs' | 'databaseClockMs'>,
): number {
  return Math.max(environment.wallClockMs(), environment.databaseClockMs());
}

/** Earlier releases delete no key under CORRUPT. Reads then show overdue keys, as with leases. */
export function isExpiryStopped(machine: Node['machine']): boolean {
  return !machine.supports('expiryWhenCorrupt') && isCorrupt(machine);
}

type Done = (error: EtcdError | null) => void;

/** A proposed expiry, and the other callers that need one of its keys deleted. */
interface Expiry {
  readonly endMs: number;
  readonly waiters: Done[];
}

/**
 * Deletes the overdue keys that a request meets, before the request runs. Any member may propose
 * that: a deadline is a part of the state and never moves, so no leader has to time it.
 *
 * A request keeps the time at which it began. Keys that become overdue later cannot hold it up.
 */
export class KeyExpirer {
  readonly #environment: MemberEnvironment;
  readonly #node: Node;
  readonly #inFlight = new Map<bigint, Expiry>();
  #sweeping: Promise<void> | null = null;

  constructor(environment: MemberEnvironment, node: Node) {
    this.#environment = environment;
    this.#node = node;
  }

  /** Calls back once the read meets no overdue key. The callback must read at once. */
  beforeRead(request: KeyRequest, timeoutMs: number | null, done: Done): void {
    if (this.#node.machine.deadlines.count === 0) return done(null);
    const timeMs = deadlineClockMs(this.#environment);
    const callerEndMs = this.#environment.nowMs() + (timeoutMs ?? Number.POSITIVE_INFINITY);
    const tornIndex = this.#node.machine.isTorn ? this.#node.machine.appliedIndex : null;
    const attempt: Done = (error) => {
      const { machine } = this.#node;
      if (isExpiryStopped(machine)) return done(null);
      // The member's own timeout begins again as long as keys are being deleted.
      const endMs = Math.min(callerEndMs, this.#endMs());
      const search = machine.reads.overdueForRead(request, timeMs);
      const step = (): void => {
        if (this.#node.machine !== machine) return attempt(error);
        // A long entry that has begun meanwhile removes deadlines before their keys are gone.
        const isHidden =
          machine.isTorn && machine.appliedIndex !== tornIndex && !machine.isBesideEntry(request);
        const ids = isHidden ? null : search.next().value;
        if (ids?.length === 0) done(null);
        else if (error) done(error);
        else if (ids) this.expire(ids, timeMs, attempt, endMs);
        else if (this.#environment.nowMs() >= endMs) done(EtcdError.of('timeout'));
        else this.#afterPause(step, done);
      };
      step();
    };
    attempt(null);
  }

  /**
   * Proposes a write behind the expiry of the keys that it meets, usually in the same batch. The
   * state machine refuses the write if this member lags and has missed one.
   */
  propose(
    request: CommandRequest,
    timeoutMs: number,
    done: (outcome: ProposalOutcome) => void,
    caller: Caller,
  ): void {
    const environment = this.#environment;
    const node = this.#node;
    const isTimed = node.machine.deadlines.count > 0 || setsDeadline(request);
    const timeMs = isTimed ? deadlineClockMs(environment) : environment.wallClockMs();
    const endMs = environment.nowMs() + timeoutMs;
    const proposed = (outcome: ProposalOutcome) =>
      outcome.result?.error === OVERDUE ? attempt(null) : done(outcome);
    const attempt: Done = (error) => {
      if (error) return done({ error });
      const ids = node.machine.reads.overdueFor(request, timeMs);
      if (ids.length === limits.expiriesPerCommand) return this.expire(ids, timeMs, attempt, endMs);
      if (ids.length > 0) this.expire(ids, timeMs, () => {}, endMs);
      node.propose(request, endMs - environment.nowMs(), proposed, 0, caller, timeMs);
    };
    attempt(null);
  }

  /**
   * Proposes the expiry of overdue keys, or waits for a command in flight that has them.
   * @param next without an error, the caller must check which keys are left
   */
  expire(ids: readonly bigint[], timeMs: number, next: Done, endMs = this.#endMs()): void {
    // More keys are probably left, and a lone member would delete them all in one event.
    const isFull = ids.length >= limits.expiriesPerCommand;
    const done: Done = (error) =>
      isFull && !error ? this.#afterPause(() => next(null), next) : next(error);
    const leaseIds = ids.filter((id) => (this.#inFlight.get(id)?.endMs ?? Infinity) > endMs);
    if (leaseIds.length === 0) return void this.#inFlight.get(ids[0] ?? 0n)?.waiters.push(done);
    const expiry: Expiry = { endMs, waiters: [] };
    for (const id of leaseIds) this.#inFlight.set(id, expiry);
    const ended = (outcome: ProposalOutcome) => {
      for (const id of leaseIds) this.#inFlight.delete(id);
      done(outcome.error ?? outcome.result.error);
      for (const waiter of expiry.waiters) waiter(null);
    };
    const value = { $typeName: 'edgetcd.KeysExpire', leaseIds } as const;
    const timeoutMs = endMs - this.#environment.nowMs();
    this.#node.propose({ case: 'keysExpire', value }, timeoutMs, ended, 0, INTERNAL, timeMs);
  }

  /** Deletes all keys that are overdue now, one command after the other. An error ends it. */
  sweep(): Promise<void> {
    this.#sweeping ??= new Promise<void>((resolve) => {
      const [environment, node] = [this.#environment, this.#node];
      const timeMs = deadlineClockMs(environment);
      const step = () => {
        const ids = node.guard(() => node.machine.reads.overdueIn(null, timeMs));
        if (!ids?.length) return resolve();
        const isAlone = node.machine.members().length === 1;
        const slice = isAlone ? ids : ids.slice(0, limits.expiriesPerSlice);
        this.expire(slice, timeMs, (error) => (error ? resolve() : environment.nextSlice(step)));
      };
      step();
    }).finally(() => {
      this.#sweeping = null;
    });
    return this.#sweeping;
  }

  #afterPause(work: () => void, stopped: Done): void {
    this.#environment.nextSlice(() => {
      if (this.#node.guard(work) === null) stopped(EtcdError.of('stopped'));
    });
  }

  #endMs(): number {
    const ownMs = requestTimeoutMs(this.#environment.config.electionTimeoutMs);
    return this.#environment.nowMs() + ownMs;
  }
}
