import { create } from '@bufbuild/protobuf';
import type { EtcdError } from '../../../shared/api/errors/error.ts';
import { LeaseCheckpointSchema } from '../../../shared/api/gen/command_pb.ts';
import { limits, requestTimeoutMs } from '../../../shared/config.ts';
import type { Lease } from '../../state/lease.ts';
import type { MemberEnvironment } from '../environment.ts';
import type { Node } from '../raft_node/node.ts';

/** The value of a checkpoint that removes it. */
const NONE = 0;

/**
 * Keeps new leaders from extending a lease for ever. A checkpoint is a replicated time by which the
 * lease ends, and no leader confirms a keepalive that reaches beyond it. So a new leader may give a
 * lease less than its full TTL. It is a time and not a remainder, as it is in etcd, so that it
 * stays true while the cluster sleeps.
 *
 *  - A long lease always has one. It is some minutes ahead, and a keepalive moves it only when
 *    these are used up.
 *  - Any other lease gets one only when elections threaten to make it too late, and its next
 *    keepalive removes it. Under a steady leader such a lease costs no entry.
 *
 * An instance belongs to one term of one leader.
 */
export class LeaseCheckpoints {
  readonly #environment: MemberEnvironment;
  readonly #node: Node;
  readonly #term: number;
  readonly #shorten: (id: bigint, leftMs: number) => void;
  /** The leases whose first checkpoint is in flight, with the keepalives that wait for it. */
  readonly #adding = new Map<bigint, (() => void)[]>();
  #granted: bigint[] = [];
  #review: 'none' | 'due' | 'running' = 'none';

  /** @param shorten lets the lease end after this time, unless it would end sooner */
  constructor(
    environment: MemberEnvironment,
    node: Node,
    term: number,
    shorten: (id: bigint, leftMs: number) => void,
  ) {
    this.#environment = environment;
    this.#node = node;
    this.#term = term;
    this.#shorten = shorten;
  }

  /** Whether work is left that a later instance would not know about. */
  get isBusy(): boolean {
    const hasWork = this.#review !== 'none' || this.#granted.length + this.#adding.size > 0;
    return hasWork && this.#isActive;
  }

  /** The leader has given the leases their full TTL, because it does not know their deadlines. */
  restarted(): void {
    if (this.#review === 'none') this.#review = 'due';
  }

  granted(lease: Pick<Lease, 'id' | 'ttlSeconds'>): void {
    // The leases that were to be reviewed have all ended.
    if (this.#review === 'due' && this.#node.machine.leaseCount === 1) this.#review = 'none';
    if (!isLong(lease) || !this.#isActive || this.#granted.push(lease.id) > 1) return;
    // Not now: the node is in the middle of a turn.
    this.#environment.setTimer(() => this.#add(this.#granted.splice(0)), 0);
  }

  /** Begins the review of all leases, once the state has the checkpoints of all earlier leaders. */
  review(): void {
    const { appliedTerm, leaseCount, electionSeriesMs } = this.#node.machine;
    if (this.#review !== 'due' || appliedTerm !== this.#term || !this.#isActive) return;
    this.#review = leaseCount > 0 ? 'running' : 'none';
    if (leaseCount === 0) return;
    const nowMs = this.#environment.wallClockMs();
    const isFirst = Math.abs(nowMs - electionSeriesMs) > limits.electionSeriesMs;
    this.#reviewAfter(null, isFirst ? nowMs : electionSeriesMs, isFirst);
  }

  /**
   * Null if the leader may renew these leases now. Otherwise it must ask again after this work.
   * @param areHeld a member revokes them on time, so they are not worth a row at each renewal
   */
  beforeRenewal(ids: readonly bigint[], areHeld: boolean): Promise<unknown> | null {
    if (!this.#isActive) return null;
    const waiters = ids.map((id) => this.#adding.get(id)).find(Boolean);
    if (waiters) return new Promise<void>((resolve) => waiters.push(resolve));
    const nowMs = this.#environment.wallClockMs();
    const passed = this.#leases(ids).filter((lease) => passesCheckpoint(lease, nowMs, areHeld));
    if (passed.length === 0) return null;
    const atMs = (lease: Lease) =>
      needsCheckpoint(lease, areHeld) ? checkpointOf(lease, nowMs) : NONE;
    return new Promise<void>((resolve, reject) =>
      this.#propose(passed, atMs, 0, (error) => (error ? reject(error) : resolve())),
    );
  }

  /** Whether this member still leads in the term, and all members know checkpoints. */
  get #isActive(): boolean {
    const { soft, machine } = this.#node;
    return (
      machine.supports('leaseCheckpoints') && soft.role === 'leader' && soft.term === this.#term
    );
  }

  /** @param seriesMs when the series of elections began, with this one if `isFirst` */
  #reviewAfter(after: bigint | null, seriesMs: number, isFirst: boolean): void {
    const slice = () => this.#node.machine.leases(after, limits.leasesPerSlice);
    const leases = (this.#isActive && this.#node.guard(slice)) || [];
    const nowMs = this.#environment.wallClockMs();
    const missing: bigint[] = [];
    for (const lease of leases) {
      const { id, checkpointMs } = lease;
      if (checkpointMs !== undefined) {
        this.#shorten(id, Math.max(checkpointMs, seriesMs + limits.leaseGraceMs) - nowMs);
      } else if (!isFirst || ttlMsOf(lease) > limits.shortLeaseMs) missing.push(id);
    }
    this.#add(missing, isFirst && after === null ? seriesMs : 0, () => {
      const last = leases[limits.leasesPerSlice - 1];
      if (last === undefined) this.#review = 'none';
      else this.#environment.nextSlice(() => this.#reviewAfter(last.id, seriesMs, isFirst));
    });
  }

  /**
   * Gives the leases a checkpoint, and holds their keepalives until it is applied. A proposal that
   * has timed out may still be applied, but not after a later one, so the leader repeats it.
   */
  #add(ids: readonly bigint[], seriesMs = 0, done = () => {}): void {
    if (ids.length === 0 && seriesMs === 0) return done();
    const environment = this.#environment;
    const waiters: (() => void)[] = [];
    for (const id of ids) this.#adding.set(id, waiters);
    const end = (): void => {
      for (const id of ids) if (this.#adding.get(id) === waiters) this.#adding.delete(id);
      for (const wake of waiters) wake();
      done();
    };
    const attempt = (): void => {
      if (!this.#isActive) return end();
      const nowMs = environment.wallClockMs();
      const atMs = (lease: Lease) => checkpointOf(lease, nowMs);
      this.#propose(this.#leases(ids), atMs, seriesMs, (error) =>
        error ? environment.setTimer(attempt, limits.taskTickMs) : end(),
      );
    };
    attempt();
  }

  #leases(ids: readonly bigint[]): Lease[] {
    return this.#node.guard(() => ids.flatMap((id) => this.#node.machine.lease(id) ?? [])) ?? [];
  }

  #propose(
    leases: readonly Lease[],
    atMs: (lease: Lease) => number,
    seriesMs: number,
    done: (error: EtcdError | null) => void,
  ): void {
    const value = create(LeaseCheckpointSchema, {
      leases: leases.map((lease) => ({
        leaseId: lease.id,
        generation: BigInt(lease.generation),
        atMs: BigInt(Math.ceil(atMs(lease))),
      })),
      electionSeriesMs: BigInt(Math.ceil(seriesMs)),
    });
    const timeoutMs = requestTimeoutMs(this.#environment.config.electionTimeoutMs);
    this.#node.propose(
      { case: 'leaseCheckpoint', value },
      timeoutMs,
      ({ result, error }) => done(error ?? result.error),
      this.#term,
    );
  }
}

export function ttlMsOf({ ttlSeconds }: Pick<Lease, 'ttlSeconds'>): number {
  return 1000 * Math.min(Number(ttlSeconds), limits.leaseTtlSecondsMax);
}

/** Whether a renewal at this time must first move, add or remove the lease's checkpoint. */
export function passesCheckpoint(lease: Lease, nowMs: number, isHeld: boolean): boolean {
  const { checkpointMs = needsCheckpoint(lease, isHeld) ? NONE : Infinity } = lease;
  return checkpointMs < nowMs + ttlMsOf(lease) + limits.leaseClockSkewMs;
}

function needsCheckpoint(lease: Lease, isHeld: boolean): boolean {
  return isLong(lease) && !isHeld;
}

function isLong(lease: Pick<Lease, 'ttlSeconds'>): boolean {
  return ttlMsOf(lease) > limits.longLeaseMs;
}

/** A time beyond every keepalive that was confirmed until now. */
function checkpointOf(lease: Lease, nowMs: number): number {
  const { leaseCheckpointSlackMs, leaseClockSkewMs } = limits;
  return nowMs + ttlMsOf(lease) + (isLong(lease) ? leaseCheckpointSlackMs : leaseClockSkewMs);
}
