import { create } from '@bufbuild/protobuf';
import { isCorrupt } from '../../../shared/api/corrupt_alarm.ts';
import { LeaseExpireSchema } from '../../../shared/api/gen/command_pb.ts';
import { limits, requestTimeoutMs } from '../../../shared/config.ts';
import type { SoftState } from '../../raft/ready.ts';
import type { ApplyResult } from '../../state/apply_result.ts';
import type { Lease } from '../../state/lease.ts';
import type { MemberEnvironment } from '../environment.ts';
import type { Part } from '../part.ts';
import type { Node } from '../raft_node/node.ts';
import { DeadlineRecord, NO_DEADLINES, type Remaining } from './deadline_record.ts';
import { LeaseCheckpoints, ttlMsOf } from './lease_checkpoints.ts';
import { allowedSleepMs, EARLY_MS, LeaseClock } from './lease_clock.ts';
import { LeaseTable, type LeaseTiming } from './lease_table.ts';
import { ShortestTtl } from './shortest_ttl.ts';

/** How soon an expiry is proposed again if it had no effect (an alarm, no quorum), as in etcd. */
const RETRY_MS = 3_000;

/** A lease of which the leader knows only the deadline, because it has not read its row yet. */
const UNREAD = { generation: 0, ttlMs: -1, isExpiring: false } as const;

/**
 * Expires leases. Only the leader runs their TTLs: when another one takes over, every lease gets
 * its full TTL again, or the time to its checkpoint, so that none ends early. The leader proposes
 * each expiry as a command, so that all members remove the keys at the same place in the log.
 *
 * Why a lease that is kept alive cannot end: the command names the generation of the lease and the
 * term of the leader that proposed it.
 *  1. In that term, the leader does not renew a lease after it has proposed the expiry.
 *  2. If the command is appended in a later term, it has no effect.
 *  3. If it was appended before a later term, it precedes everything that the later leader
 *     confirms, so no keepalive succeeds in between.
 */
export class Lessor implements Part {
  readonly tasks = {
    leaseExpiry: { nextMs: (isExact: boolean) => this.#nextMs(isExact), run: () => this.#expire() },
  };
  readonly #environment: MemberEnvironment;
  readonly #node: Node;
  readonly #clock: LeaseClock;
  readonly #record: DeadlineRecord;
  readonly #shortestTtl: ShortestTtl;
  /** What was left of the leases when the cluster fell asleep. */
  #remaining: Remaining = NO_DEADLINES;
  /** See `prolonged` in deadline_record.ts. */
  #prolonged = new Set<bigint>();
  /** The leases with a running TTL; null on a follower. */
  #tracked: LeaseTable | null = null;
  #checkpoints: LeaseCheckpoints | null = null;
  #term = 0;
  /** The last entry of the log when this leader recorded its sleep; null: it has no record. */
  #sleptIndex: number | null = null;
  /** The leases up to this id have been loaded from the state; null: all. */
  #loadedUpTo: { readonly id: bigint | null } | null = null;
  /** Callbacks of {@link whenRevoked}, by lease. */
  readonly #revocationWaiters = new Map<bigint, (() => void)[]>();
  #renewals = 0;
  #expiries = 0;

  constructor(environment: MemberEnvironment, node: Node) {
    this.#environment = environment;
    this.#node = node;
    this.#clock = new LeaseClock(
      () => environment.databaseClockMs(),
      () => node.isStalled,
    );
    this.#record = new DeadlineRecord(environment.disk);
    this.#shortestTtl = new ShortestTtl(environment.disk, node.machine);
  }

  /** The number of leases with a running TTL. */
  get leaseCount(): number {
    return this.#tracked?.size ?? 0;
  }

  get leading(): boolean {
    return this.#tracked !== null;
  }

  /** The latest term in which this member led. */
  get term(): number {
    return this.#term;
  }

  /** Successful keepalives and expired leases, counted while this instance led. */
  get totals(): { readonly renewals: number; readonly expiries: number } {
    return { renewals: this.#renewals, expiries: this.#expiries };
  }

  softStateChanged({ role, term }: SoftState): void {
    if (role !== 'leader') this.demote();
    else if (!this.leading || term !== this.#term) this.promote(term);
  }

  /**
   * The member has become the leader of the term. Its state may still lag behind its log: `applied`
   * adds the leases that are granted there.
   */
  promote(term: number): void {
    this.demote();
    this.#term = term;
    this.#checkpoints = new LeaseCheckpoints(this.#environment, this.#node, term, (id, leftMs) =>
      this.#shorten(id, leftMs),
    );
    // The entry that opens the term follows the last one of the record.
    this.#load(this.#node.status.raft.openingIndex - 1);
  }

  demote(): void {
    this.#tracked = null;
    this.#checkpoints = null;
    const waiting = [...this.#revocationWaiters.values()];
    this.#revocationWaiters.clear();
    for (const wake of waiting.flat()) wake();
  }

  /** A command has been applied: grants, revocations and expiries change the tracked leases. */
  applied({ command: { request }, error, granted }: ApplyResult): void {
    if (error) return;
    for (const lease of granted) {
      this.#shortestTtl.granted(lease.id, lease.ttlSeconds);
      this.#find(lease.id);
      if (this.#node.machine.appliedTerm === this.#term) this.#checkpoints?.granted(lease);
      else this.#checkpoints?.restarted();
    }
    if (this.#tracked === null) return;
    if (request.case === 'leaseRevoke') {
      this.#forget(request.value.ID);
    } else if (request.case === 'leaseExpire') {
      this.#expiries++;
      this.#forget(request.value.leaseId);
    } else if (request.case === 'clusterVersionSet') {
      // The members may just have learned checkpoints.
      if (this.#node.machine.leaseCount > 0) this.#checkpoints?.restarted();
    }
  }

  /** Proposes the expiry of leases whose TTL is over. */
  #expire(): void {
    if (this.#tracked === null) return;
    this.#checkpoints?.review();
    const nowMs = this.#clock.nowMs();
    const due = this.#tracked.takeDue(nowMs, limits.leaseExpiriesPerCheck, nowMs + RETRY_MS);
    for (const id of due) this.#proposeExpiry(id);
  }

  /** Shortly before the first deadline. A follower knows only its bound, the shortest TTL. */
  #nextMs(isExact: boolean): number | null {
    if (!this.#mayExpire) return null;
    // The clock of leases needs every tick.
    if (!isExact || this.#checkpoints?.isBusy) return 0;
    const leftMs = this.#tracked?.size
      ? this.#tracked.nextDeadlineMs - this.#clock.nowMs()
      : 1000 * this.#shortestTtl.seconds(this.#node.machine);
    return this.#environment.wallClockMs() + leftMs - EARLY_MS;
  }

  /** While the alarm CORRUPT is active, no lease can end. */
  get #mayExpire(): boolean {
    const { machine } = this.#node;
    return machine.leaseCount > 0 && !isCorrupt(machine);
  }

  /** The leader records the deadlines, unless that would hide unfinished work on checkpoints. */
  suspend(): void {
    const tracked = this.#tracked;
    if (!tracked?.size || !this.#mayExpire || this.#checkpoints?.isBusy) return;
    const nowMs = this.#clock.nowMs();
    const sleepMs = allowedSleepMs(tracked.nextDeadlineMs - nowMs);
    this.#clock.sleep(nowMs + sleepMs);
    const atMs = this.#environment.databaseClockMs();
    const { lastIndex: index } = this.#node.status.raft;
    this.#sleptIndex = index;
    const deadlines = tracked.deadlines();
    this.#record.write({ index, atMs, sleepMs, nowMs, deadlines, prolonged: this.#prolonged });
  }

  resume(): void {
    const isLate = this.#clock.wake();
    // The clock has stopped for the first lease. The record counts the sleep for each of them.
    if (isLate && this.#tracked !== null && this.#sleptIndex !== null) this.#load(this.#sleptIndex);
    this.#sleptIndex = null;
    this.#record.erase();
  }

  /**
   * A keepalive has arrived. Extends the lease, unless it has already expired, so that it does not
   * end while the leader confirms the request.
   */
  holdForRenewal(id: bigint): void {
    const lease = this.#find(id);
    if (lease && !this.#isOver(lease)) this.#extend(id, lease);
  }

  /** Null if {@link renew} may follow at once. Otherwise the caller waits, and asks again. */
  beforeRenewal(ids: readonly bigint[], areHeld: boolean): Promise<unknown> | null {
    return this.#checkpoints?.beforeRenewal(ids, areHeld) ?? null;
  }

  /**
   * Renews the lease. Returns its full TTL in seconds; zero if the lease does not exist; null if it
   * has expired, and then {@link whenRevoked} resolves when its keys have been removed too.
   */
  renew(id: bigint): bigint | null {
    const lease = this.#find(id);
    if (lease === null) return 0n;
    if (this.#isOver(lease)) {
      if (!lease.isExpiring) this.#proposeExpiry(id);
      return null;
    }
    this.#renewals++;
    this.#extend(id, lease);
    return BigInt(lease.ttlMs / 1000);
  }

  /** Resolves when the lease has been removed, or this member's leadership has ended. */
  whenRevoked(id: bigint): Promise<void> {
    if (!this.#tracked?.get(id)) return Promise.resolve();
    return new Promise((resolve) => {
      const others = this.#revocationWaiters.get(id);
      if (others) others.push(resolve);
      else this.#revocationWaiters.set(id, [resolve]);
    });
  }

  /** The remaining seconds, rounded down; null if the lease does not exist or we do not lead. */
  remainingTtl(id: bigint): bigint | null {
    this.#checkpoints?.review();
    const lease = this.#find(id);
    if (lease === null) return null;
    return BigInt(Math.max(0, Math.floor((lease.deadlineMs - this.#clock.nowMs()) / 1000)));
  }

  /**
   * Sorts leases as etcd lists them: soonest expiry first. Leases without a running TTL here count
   * as new.
   */
  byExpiry(leases: readonly Lease[]): bigint[] {
    const nowMs = this.#clock.nowMs();
    return leases
      .map(({ id, ttlSeconds }) => {
        const deadlineMs = this.#tracked?.get(id)?.deadlineMs ?? nowMs + Number(ttlSeconds) * 1000;
        return { id, deadlineMs };
      })
      .sort((a, b) => a.deadlineMs - b.deadlineMs || (a.id < b.id ? -1 : 1))
      .map(({ id }) => id);
  }

  /** The TTL to grant, in whole seconds: at least one and a half election timeouts, as in etcd. */
  grantedTtl(requested: bigint): bigint {
    const least = BigInt(Math.ceil((1.5 * this.#environment.config.electionTimeoutMs) / 1000));
    return requested < least ? least : requested;
  }

  /** The tracked lease. Starts its TTL if needed; null if it does not exist or we do not lead. */
  #find(id: bigint): LeaseTiming | null {
    if (this.#tracked === null) return null;
    const tracked = this.#tracked.get(id);
    if (tracked && tracked.ttlMs !== UNREAD.ttlMs) return tracked;
    const lease = this.#node.machine.lease(id);
    if (lease === null || tracked === null) return lease && this.#track(lease);
    this.#tracked.complete(id, lease.generation, ttlMsOf(lease));
    return this.#tracked.get(id);
  }

  #track(row: Lease): LeaseTiming {
    const { id, generation } = row;
    const ttlMs = ttlMsOf(row);
    const { byLeaseMs, leastMs, prolonged } = this.#remaining;
    const ownMs = byLeaseMs.get(id) ?? ttlMs;
    const leftMs = Math.max(ownMs, prolonged.has(id) ? 0 : Math.min(ttlMs, leastMs));
    if (leftMs > ownMs && leastMs > 0) this.#prolonged.add(id);
    const deadlineMs = this.#clock.nowMs() + leftMs;
    const lease = { generation, ttlMs, deadlineMs, isExpiring: false };
    this.#tracked?.add(id, lease);
    return lease;
  }

  /** Starts the TTLs anew, from the record of a sleep that began at this index. */
  #load(index: number): void {
    this.#tracked = new LeaseTable();
    this.#loadedUpTo = { id: null };
    this.#remaining = this.#record.take(index, this.#environment.databaseClockMs());
    const { byLeaseMs, leastMs, prolonged } = this.#remaining;
    this.#prolonged = new Set(prolonged);
    if (byLeaseMs.size !== this.#node.machine.leaseCount || leastMs === Infinity) {
      this.#checkpoints?.restarted();
      return this.#loadSome(this.#term);
    }
    // The record has every lease, so a wake reads only the rows of those that it renews or ends.
    const nowMs = this.#clock.nowMs();
    for (const [id, leftMs] of byLeaseMs) {
      if (leftMs < leastMs) this.#find(id);
      else this.#tracked.add(id, { ...UNREAD, deadlineMs: nowMs + leftMs });
    }
    this.#loadedUpTo = null;
    this.#remaining = NO_DEADLINES;
  }

  /**
   * Loads the leases from the state in slices, because a new leader has other work as well. A lease
   * that is granted, renewed or revoked in the meantime is handled at once.
   */
  #loadSome(term: number): void {
    if (this.#tracked === null || this.#term !== term || this.#loadedUpTo === null) return;
    const slice = this.#node.machine.leases(this.#loadedUpTo.id, limits.leasesPerSlice);
    for (const lease of slice) if (!this.#tracked.get(lease.id)) this.#track(lease);
    const last = slice.at(-1);
    const isMore = slice.length === limits.leasesPerSlice && last !== undefined;
    this.#loadedUpTo = isMore ? { id: last.id } : null;
    if (isMore) this.#environment.nextSlice(() => this.#loadSome(term));
    else this.#remaining = NO_DEADLINES;
  }

  #forget(id: bigint): void {
    this.#tracked?.delete(id);
    this.#prolonged.delete(id);
    const waiting = this.#revocationWaiters.get(id) ?? [];
    this.#revocationWaiters.delete(id);
    for (const wake of waiting) wake();
  }

  #extend(id: bigint, { ttlMs }: LeaseTiming): void {
    this.#prolonged.delete(id);
    this.#tracked?.extend(id, this.#clock.nowMs() + ttlMs);
  }

  #shorten(id: bigint, leftMs: number): void {
    const deadlineMs = this.#clock.nowMs() + leftMs;
    const lease = this.#find(id);
    if (lease && deadlineMs < lease.deadlineMs) this.#tracked?.shorten(id, deadlineMs);
  }

  #isOver({ isExpiring, deadlineMs }: LeaseTiming): boolean {
    return isExpiring || deadlineMs <= this.#clock.nowMs();
  }

  #proposeExpiry(id: bigint): void {
    this.#tracked?.setExpiring(id);
    const generation = BigInt(this.#find(id)?.generation ?? 0);
    const value = create(LeaseExpireSchema, { leaseId: id, generation });
    const timeoutMs = requestTimeoutMs(this.#environment.config.electionTimeoutMs);
    this.#node.propose({ case: 'leaseExpire', value }, timeoutMs, () => {}, this.#term);
  }
}
