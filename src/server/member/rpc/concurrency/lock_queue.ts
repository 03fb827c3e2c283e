import { INTERNAL } from '../../../../shared/api/auth/caller.ts';
import { ANONYMOUS, type CallContext } from '../../../../shared/api/call.ts';
import { Code, EtcdError } from '../../../../shared/api/errors/error.ts';
import type { ResponseHeader, TxnRequest, TxnResponse } from '../../../../shared/api/gen/rpc_pb.ts';
import { limits, requestTimeoutMs } from '../../../../shared/config.ts';
import { inBackground } from '../../../../shared/lib/background.ts';
import { equalBytes } from '../../../../shared/lib/bytes.ts';
import type { RunningMember } from '../../running_member.ts';
import { readTxn, writeTxn } from '../kv_service.ts';
import { grantLease } from '../lease_service.ts';
import { Claims } from './lock_claims.ts';
import { Crowds } from './lock_crowds.ts';
import {
  abandonTxn,
  type Enqueued,
  enqueuedOf,
  enqueueTxn,
  type LockWaiter,
  positionOf,
  positionTxn,
  strayOf,
  strayTxn,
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

/**
 * The calls that wait for locks and elections at this member. Each watches for the deletion of the
 * key before its own, and then does a linearizable read, so that it owns the lock at the revision
 * that it returns. There is no polling.
 *
 * A call may be cancelled at any time, even while its key is being written. The member then removes
 * the key as soon as possible, because others would wait for it until its lease expires.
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
    for (;;) {
      const entry = await this.#enqueue({ name, lease, value }, waitLimits);
      const { waiter, position, header: entered } = entry;
      if (position?.kind === 'out') return null;
      try {
        if (!(await this.#claim(entry, value, waitLimits))) continue;
        const isOwner = position?.kind === 'owner';
        if (!isOwner) context.onKept?.();
        const owned = isOwner ? entered : await this.#waitUntilHeld(waiter, waitLimits);
        if (owned === null) return null;
        if (context.admission) await this.#waiters.confirm(context);
        if (signal.aborted) throw EtcdError.of('canceled');
        this.#claims.own(waiter);
        return { waiter, entered, owned };
      } catch (error) {
        inBackground(this.#cancel(waiter));
        // The key is in the queue, and stays there if the member cannot remove it.
        throw error instanceof EtcdError ? error.afterEffect() : error;
      }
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

  async #enqueue(
    { name, lease, value }: Candidacy,
    waitLimits: WaitLimits,
  ): Promise<Enqueued & { header: ResponseHeader }> {
    if (this.#waiters.count >= limits.contestWaitersMax) throw EtcdError.of('tooManyWaiters');
    if (waitLimits.signal.aborted) throw EtcdError.of('canceled');
    const { revision } = this.#member.machine;
    const writing = this.#writeOnce(enqueueTxn(name, lease, value), waitLimits);
    const enqueuing = writing.then((response) => {
      const entry = { ...enqueuedOf(name, lease, response), header: response.header };
      if (entry.before === null) this.#claims.add(entry.waiter);
      return entry;
    });
    try {
      return await this.#waiters.wait(enqueuing, waitLimits);
    } catch (error) {
      inBackground(
        enqueuing.then(
          ({ waiter, before }) => {
            if (before === null) inBackground(this.#cancel(waiter));
          },
          (failure) => this.#removeStray(name, lease, BigInt(revision), failure),
        ),
      );
      throw error;
    }
  }

  /**
   * Two attempts of a call share an idempotency key. So the write of a stalled member has no effect
   * if it arrives after the other attempt, whose client may have unlocked by then. An attempt that
   * still waits writes again, because it needs the queue as it is now.
   */
  async #writeOnce(value: TxnRequest, { context, signal }: WaitLimits) {
    const member = this.#member;
    if (context.idempotency) {
      const keyed = { ...context, idempotency: { key: context.idempotency.key, since: 0 } };
      const result = await member.consensus
        .write({ case: 'txn', value }, value, keyed)
        .catch((error: unknown) => {
          // The key may be that of another request. Any other such error comes again below.
          if (error instanceof EtcdError && error.code === Code.invalidArgument) return null;
          throw error;
        });
      if (result?.firstRevision === null) {
        return { ...(result.response as TxnResponse), header: member.header(result.revision) };
      }
      if (signal.aborted) throw EtcdError.of('canceled');
    }
    return writeTxn(member, value, context);
  }

  /**
   * Takes over a key that already exists, and updates its value. A key that was created at another
   * member is written even if the value is the same, because that member could remove it otherwise:
   *
   * 1. A call at that member creates the key.
   * 2. The client repeats the call here, with the same lease.
   * 3. The first call is cancelled, and that member removes the key unless it was written again.
   * @returns false if the key was deleted in between
   */
  async #claim(
    { waiter, before, isRewritten }: Enqueued,
    value: Uint8Array,
    waitLimits: WaitLimits,
  ): Promise<boolean> {
    if (before === null) return true;
    const isSafe = this.#claims.join(waiter) || isRewritten;
    if (isSafe && equalBytes(before, value)) return true;
    const writing = writeTxn(this.#member, valueTxn(waiter, value), waitLimits.context);
    return (await this.#waiters.wait(writing, waitLimits)).succeeded;
  }

  /** Returns the header of the revision at which the key is the oldest. Null if it was deleted. */
  async #waitUntilHeld(waiter: LockWaiter, waitLimits: WaitLimits): Promise<ResponseHeader | null> {
    for (;;) {
      await this.#waiters.wait(this.#member.consensus.linearizable(waitLimits.context), waitLimits);
      const response = await readTxn(this.#member, positionTxn(waiter), waitLimits.context);
      const position = positionOf(waiter, response);
      if (position.kind === 'owner') return response.header;
      if (position.kind === 'out') return null;
      await this.#waitUntilDeleted(position.key, Number(response.header.revision), waitLimits);
    }
  }

  /** Waits until a key that existed at that revision may have been deleted. */
  async #waitUntilDeleted(
    key: Uint8Array,
    revision: number,
    waitLimits: WaitLimits,
  ): Promise<void> {
    const { watches, environment } = this.#member;
    const { electionTimeoutMs } = environment.config;
    const leaderLossMs = waitLimits.context.requireLeader
      ? limits.streamLeaderLossElections * electionTimeoutMs
      : requestTimeoutMs(electionTimeoutMs);
    let stop = () => {};
    const deleted = new Promise<void>((resolve) => {
      const changed = () => resolve();
      const spec = { key, noPut: true, startRevision: revision + 1 };
      stop = watches.watch(spec, { events: changed, compacted: changed });
    });
    try {
      await this.#waiters.wait(deleted, { ...waitLimits, leaderLossMs });
    } finally {
      stop();
    }
  }

  /** Removes the key of a cancelled call, unless another call needs it. */
  async #cancel(waiter: LockWaiter): Promise<void> {
    const action = this.#claims.leave(waiter);
    if (action === 'keep') return;
    await this.#retry(waiter.lease, async () => {
      const isRemoved = action === 'remove' && (await this.#write(withdrawTxn(waiter)));
      if (!isRemoved) await this.#leaveQueue(waiter);
    });
  }

  /** Removes the key of a failed write, which may still be applied later. */
  async #removeStray(
    name: Uint8Array,
    lease: bigint,
    after: bigint,
    failure: unknown,
  ): Promise<void> {
    if (!(failure instanceof EtcdError) || failure.code !== Code.unavailable) return;
    await this.#retry(lease, async () => {
      await this.#member.consensus.linearizable(ANONYMOUS);
      const response = await this.#read(strayTxn(name, lease));
      const waiter = strayOf(name, lease, response);
      if (waiter !== null && waiter.revision > after) await this.#leaveQueue(waiter);
    });
  }

  /**
   * Removes the key only while an older one exists, so never that of an owner: the client may have
   * repeated the call with the same lease at another member and received the lock. If a few tries
   * fail, the key remains until its lease expires.
   */
  async #leaveQueue(waiter: LockWaiter): Promise<void> {
    for (let tries = 0; tries < LEAVE_TRIES_MAX; tries++) {
      await this.#member.consensus.linearizable(ANONYMOUS);
      const response = await this.#read(positionTxn(waiter));
      const position = positionOf(waiter, response);
      if (position.kind !== 'waits') return;
      if (await this.#write(abandonTxn(waiter, position.key))) return;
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
