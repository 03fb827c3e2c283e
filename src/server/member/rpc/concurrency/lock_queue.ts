import { INTERNAL } from '../../../../shared/api/auth/caller.ts';
import { ANONYMOUS, type CallContext } from '../../../../shared/api/call.ts';
import { Code, EtcdError } from '../../../../shared/api/errors/error.ts';
import type { ResponseHeader, TxnRequest, TxnResponse } from '../../../../shared/api/gen/rpc_pb.ts';
import type { IdempotencyKey } from '../../../../shared/api/idempotency.ts';
import { waiterKey } from '../../../../shared/api/second_attempt.ts';
import { limits, requestTimeoutMs } from '../../../../shared/config.ts';
import { inBackground } from '../../../../shared/lib/background.ts';
import { equalBytes } from '../../../../shared/lib/bytes.ts';
import type { RunningMember } from '../../running_member.ts';
import { readTxn } from '../kv_service.ts';
import { grantLease } from '../lease_service.ts';
import { type Claim, Claims } from './lock_claims.ts';
import { Crowds } from './lock_crowds.ts';
import {
  abandonTxn,
  enqueuedOf,
  enqueueTxn,
  type LockWaiter,
  positionOf,
  positionTxn,
  strayOf,
  strayTxn,
  touchTxn,
  valueTxn,
  withdrawTxn,
} from './lock_queue_txns.ts';
import { Waiters, type WaitLimits } from './lock_waiters.ts';

/** The TTL of the lease that the member grants to a call without one, as in etcd. */
const OWN_LEASE_TTL_SECONDS = 60n;

/** How often the member tries to remove a key while older keys come and go. */
const LEAVE_TRIES_MAX = 5;

/** A request for a lock or for the leadership of an election. */
export interface Candidacy {
  readonly name: Uint8Array;
  /** 0 if the member must grant a lease. */
  readonly lease: bigint;
  /** The value of the key in the queue. */
  readonly value: Uint8Array;
}

export interface Victory {
  readonly waiter: LockWaiter;
  /** The header of the write that joined the queue. */
  readonly entered: ResponseHeader;
  /** The header of the revision at which the key was the oldest. */
  readonly owned: ResponseHeader;
}

/** The place of an attempt in the queue. */
interface Entry {
  readonly claim: Claim;
  /** The header of the write that joined the queue. */
  readonly header: ResponseHeader;
  /** The key was the oldest at that revision. */
  readonly isOwner: boolean;
}

/** The response to a write that takes effect once. */
interface Written extends TxnResponse {
  readonly header: ResponseHeader;
  /** Another attempt of the call has made the write, and this is its response. */
  readonly isRecalled: boolean;
}

/**
 * The calls that wait for locks and elections at this member. Each watches for the deletion of the
 * key before its own, or of its own, and then does a linearizable read, so that it owns the lock at
 * the revision that it returns. There is no polling.
 *
 * A call may be cancelled at any time, even while its key is being written. The member then removes
 * the key as soon as possible, because others would wait for it until its lease expires.
 *
 * Calls with the same lease share a key, and so do the attempts of one call at several members. A
 * member therefore removes a key only if it has made its last write, and a call that finds the key
 * writes it again.
 */
export class LockQueue {
  readonly #member: RunningMember;
  readonly #waiters: Waiters;
  readonly #claims = new Claims();
  readonly crowds: Crowds;

  constructor(member: RunningMember) {
    this.#member = member;
    this.#waiters = new Waiters(member);
    this.crowds = new Crowds(member.environment);
  }

  /** The number of waiting calls. */
  get waiting(): number {
    return this.#waiters.count;
  }

  /**
   * Joins the queue and returns when the key is the oldest. Returns null if the key was deleted or
   * is attached to another lease, so that it can never own the lock.
   * @throws EtcdError also if the call is cancelled
   */
  win(
    candidacy: Candidacy,
    context: CallContext,
    signal = new AbortController().signal,
  ): Promise<Victory | null> {
    const win = () => this.#win(candidacy, context, signal);
    return this.crowds.admit(candidacy.name, context.timeoutMs, win);
  }

  async #win(
    { name, lease: given, value }: Candidacy,
    context: CallContext,
    signal: AbortSignal,
  ): Promise<Victory | null> {
    const { timeoutMs } = context;
    const deadlineMs = timeoutMs === null ? null : this.#member.environment.nowMs() + timeoutMs;
    // The deadline ends the wait for a write, but not the write, because its outcome matters.
    const inTime = { ...context, timeoutMs: null };
    const waitLimits: WaitLimits = { context: inTime, signal, deadlineMs, leaderLossMs: null };
    const lease = given || (await this.#waiters.wait(this.leaseOf(0n, inTime), waitLimits));
    const entry = await this.#enqueue({ name, lease, value }, waitLimits);
    if (entry === null) return null;
    const { claim, header: entered, isOwner } = entry;
    const { waiter } = claim;
    try {
      if (!isOwner) context.onKept?.();
      const owned = isOwner ? entered : await this.#waitUntilHeld(waiter, waitLimits);
      if (owned === null) {
        this.#claims.leave(claim);
        return null;
      }
      if (context.admission) await this.#waiters.confirm(context);
      if (signal.aborted) throw EtcdError.of('canceled');
      this.#claims.own(claim);
      return { waiter, entered, owned };
    } catch (error) {
      throw this.#failed(claim, error);
    }
  }

  /** Returns the given lease, or grants a new one for 0. */
  async leaseOf(lease: bigint, context: CallContext): Promise<bigint> {
    if (lease !== 0n) return lease;
    // An idempotency key does not cover the other steps of a lock.
    const unkeyed = { ...context, idempotency: undefined };
    const { ID } = await grantLease(this.#member, 0n, OWN_LEASE_TTL_SECONDS, unkeyed);
    return ID;
  }

  async #enqueue(candidacy: Candidacy, waitLimits: WaitLimits): Promise<Entry | null> {
    if (this.#waiters.count >= limits.contestWaitersMax) throw EtcdError.of('tooManyWaiters');
    if (waitLimits.signal.aborted) throw EtcdError.of('canceled');
    const entering = this.#enter(candidacy, waitLimits);
    try {
      return await this.#waiters.wait(entering, waitLimits);
    } catch (error) {
      inBackground(
        entering.then(
          (entry) => (entry ? this.#cancel(entry.claim) : undefined),
          () => {},
        ),
      );
      throw error;
    }
  }

  /**
   * Creates the key, or takes it over. The attempts of a call make these writes under the same
   * idempotency keys. So an attempt that comes late finds the place that the call has had, and
   * never creates the key again after its client has released the lock.
   * @returns null if that place is gone, or if the key has another lease
   */
  async #enter(candidacy: Candidacy, { context, signal }: WaitLimits): Promise<Entry | null> {
    const { name, lease, value } = candidacy;
    const call = waiterKey(context.idempotency, () => this.#random());
    const write = (request: TxnRequest, key: IdempotencyKey) =>
      this.#writeOnce(candidacy, request, { ...context, idempotency: key });
    for (let round = 0; ; round++) {
      const step = (kind: string) => ({ ...call, key: `${call.key} ${kind} ${round}` });
      const joined = await write(enqueueTxn(name, lease, value), step('join'));
      const { header, isRecalled } = joined;
      const { waiter, before, modRevision, position } = enqueuedOf(name, lease, joined);
      if (position?.kind === 'out') return null;
      const claim = this.#claims.join(waiter);
      const isOwner = position?.kind === 'owner' && !isRecalled;
      const note = (written: Written): boolean => {
        if (written.succeeded && !written.isRecalled) claim.written = written.header.revision;
        return written.succeeded;
      };
      note(joined);
      try {
        if (signal.aborted) throw EtcdError.of('canceled');
        // No member removes the key of an owner that was written again.
        const isSafe = modRevision === claim.written || (isOwner && modRevision > waiter.revision);
        const mustTake = before !== null && !(isSafe && equalBytes(before, value));
        if (mustTake && !note(await write(valueTxn(waiter, value), step('take')))) {
          this.#claims.leave(claim);
          if (isRecalled || signal.aborted) return null;
          // An earlier call has removed its key in between.
          continue;
        }
        // The member of a first attempt cannot tell these writes from its own. So a repeat makes
        // one more, and a first attempt that comes after it leaves the key to the repeat.
        if (isRecalled || (call.since > 0 && !isOwner)) {
          note(await write(touchTxn(waiter, call.since === 0), { key: this.#random(), since: 0 }));
        }
        return { claim, header, isOwner };
      } catch (error) {
        throw this.#failed(claim, error);
      }
    }
  }

  /** @param context with the idempotency key of the write */
  async #writeOnce(
    candidacy: Candidacy,
    value: TxnRequest,
    context: CallContext & { readonly idempotency: IdempotencyKey },
  ): Promise<Written> {
    const member = this.#member;
    const { key, since } = context.idempotency;
    const { revision: after } = member.machine;
    const keyed = (own: number) => ({ ...context, idempotency: { key, since: own } });
    // With a key, the write would wait until a new cluster knows its feature level.
    const hasKeys = member.machine.supports('idempotencyKeys');
    const sent = hasKeys ? keyed(0) : { ...context, idempotency: undefined };
    try {
      const result = await member.consensus.write({ case: 'txn', value }, value, sent);
      const header = member.header(result.firstRevision ?? result.revision);
      return {
        ...(result.response as TxnResponse),
        header,
        isRecalled: result.firstRevision !== null,
      };
    } catch (error) {
      // A repeat would take the write of the first attempt for its own.
      if (error instanceof EtcdError && error.code === Code.unavailable && since === 0) {
        inBackground(this.#removeStray(candidacy, value, keyed(after), error));
      }
      throw error;
    }
  }

  #random(): string {
    const { prng } = this.#member.environment;
    return `${prng.next()}/${prng.next()}`;
  }

  /** Returns the header of the revision at which the key is the oldest. Null if it was deleted. */
  async #waitUntilHeld(waiter: LockWaiter, waitLimits: WaitLimits): Promise<ResponseHeader | null> {
    for (;;) {
      await this.#waiters.wait(this.#member.consensus.linearizable(waitLimits.context), waitLimits);
      const response = await readTxn(this.#member, positionTxn(waiter), waitLimits.context);
      const position = positionOf(waiter, response);
      if (position.kind === 'owner') return response.header;
      if (position.kind === 'out') return null;
      const keys = [position.key, waiter.key];
      await this.#waitUntilDeleted(keys, Number(response.header.revision), waitLimits);
    }
  }

  /** Waits until one of the keys, which existed at that revision, may have been deleted. */
  async #waitUntilDeleted(
    keys: readonly Uint8Array[],
    revision: number,
    waitLimits: WaitLimits,
  ): Promise<void> {
    const { watches, environment } = this.#member;
    const { electionTimeoutMs } = environment.config;
    const leaderLossMs = waitLimits.context.requireLeader
      ? limits.streamLeaderLossElections * electionTimeoutMs
      : requestTimeoutMs(electionTimeoutMs);
    let stops: (() => void)[] = [];
    const deleted = new Promise<void>((resolve) => {
      const changed = () => resolve();
      const spec = { noPut: true, startRevision: revision + 1 };
      stops = keys.map((key) =>
        watches.watch({ ...spec, key }, { events: changed, compacted: changed }),
      );
    });
    try {
      await this.#waiters.wait(deleted, { ...waitLimits, leaderLossMs });
    } finally {
      for (const stop of stops) stop();
    }
  }

  /** @returns the error of a call that has joined the queue */
  #failed(claim: Claim, error: unknown): unknown {
    inBackground(this.#cancel(claim));
    // The key stays in the queue if the member cannot remove it.
    return error instanceof EtcdError ? error.afterEffect() : error;
  }

  /** Removes the key of a cancelled call, unless another call needs it. */
  async #cancel(claim: Claim): Promise<void> {
    const { waiter, written } = claim;
    if (!this.#claims.leave(claim) || written === 0n) return;
    await this.#retry(waiter.lease, async () => {
      if (written === waiter.revision) await this.#write(withdrawTxn(waiter));
      else await this.#leaveQueue(waiter, written);
    });
  }

  /**
   * Removes the key of a write whose outcome is unknown, if that was the key's last write.
   * @param context its `since` is a revision from before the write
   */
  async #removeStray(
    { name, lease }: Candidacy,
    value: TxnRequest,
    context: CallContext,
    error: EtcdError,
  ): Promise<void> {
    const { consensus, machine, requests } = this.#member;
    await this.#retry(lease, async () => {
      await consensus.linearizable(ANONYMOUS);
      const stray = strayOf(name, lease, await this.#read(strayTxn(name, lease)));
      if (stray === null || stray.modRevision <= (context.idempotency?.since ?? 0)) return;
      const first = await requests
        .recall({ case: 'txn', value }, context, error)
        .catch(() => undefined);
      // If the record cannot tell, the key goes: a call that needs it learns that at once.
      const isKnown = machine.supports('idempotencyKeys') && first !== undefined && !first?.error;
      const isDone = (first?.response as TxnResponse | undefined)?.succeeded;
      const isOwn = !isKnown || (isDone && first?.firstRevision === Number(stray.modRevision));
      if (isOwn) await this.#leaveQueue(stray.waiter, stray.modRevision);
    });
  }

  /**
   * Removes the key only while an older one exists, so never that of an owner: the call that has
   * created it may have received the lock. If a few tries fail, the key remains until its lease
   * expires.
   * @param written the revision of this member's last write of the key
   */
  async #leaveQueue(waiter: LockWaiter, written: bigint): Promise<void> {
    for (let tries = 0; tries < LEAVE_TRIES_MAX; tries++) {
      await this.#member.consensus.linearizable(ANONYMOUS);
      const position = positionOf(waiter, await this.#read(positionTxn(waiter)));
      if (position.kind !== 'waits' || position.modRevision !== written) return;
      if (await this.#write(abandonTxn(waiter, written, position.key))) return;
    }
  }

  #read(request: TxnRequest): TxnResponse | Promise<TxnResponse> {
    return this.#member.longReads.run(this.#member.machine.reads.txn(request, INTERNAL), ANONYMOUS);
  }

  /** @returns whether the comparisons succeeded */
  async #write(value: TxnRequest): Promise<boolean> {
    const { response } = await this.#member.consensus.proposeOwn({ case: 'txn', value }, ANONYMOUS);
    return (response as TxnResponse).succeeded;
  }

  /** Retries work that the cluster cannot do at the moment, until the lease has expired. */
  async #retry(lease: bigint, work: () => Promise<void>): Promise<void> {
    while (this.#member.machine.lease(lease) !== null) {
      try {
        return await work();
      } catch (error) {
        if (!(error instanceof EtcdError)) throw error;
      }
      await new Promise<void>((resolve) => {
        this.#member.environment.setTimer(resolve, limits.contestSweepMs);
      });
    }
  }
}
