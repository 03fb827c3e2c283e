import { limits } from '../../../shared/config.ts';
import { bytesOfMapKey, mapKey } from '../../../shared/lib/bytes.ts';
import type { ApplyResult } from '../../state/apply_result.ts';
import type { KeySet } from '../../state/deadlines/overdue.ts';
import { hasPrefix, keyAfter, prefixRange } from '../../state/mvcc/key_range.ts';
import { END_OF_KEYS } from '../../watch/interval_tree.ts';
import type { TimedTask } from '../environment.ts';
import { isExpiryStopped } from '../raft_node/key_expirer.ts';
import type { RunningMember } from './running_member.ts';

/**
 * Deletes the overdue keys that no request meets. A member deletes those that its clients or a
 * replica watch, at their deadlines. The leader sweeps the others in batches: when they fill a
 * command, and otherwise a few times an hour.
 */
export class ExpiryTask implements TimedTask {
  readonly #member: RunningMember;
  readonly #sweepAfter: (atMs: number) => number;
  /** A tick has nothing to do before this time; null: the deadlines or the watches have changed. */
  #nextMs: number | null = null;
  #isCheckingWatches = false;

  /** @param sweepAfter returns the time of the first sweep from a time on */
  constructor(member: RunningMember, sweepAfter: (atMs: number) => number) {
    this.#member = member;
    this.#sweepAfter = sweepAfter;
    member.watches.onAdded = (isResumed) => this.#watchAdded(isResumed);
  }

  get isPending(): boolean {
    const sweepMs = this.#sweepMs;
    return sweepMs <= this.#nowMs || (sweepMs < Infinity && this.#watched !== null);
  }

  get laterMs(): number | null {
    const sweepMs = this.#sweepMs;
    return sweepMs > this.#nowMs ? sweepMs : null;
  }

  applied({ changes, hasEarlierChanges, command }: ApplyResult): void {
    if (this.#nextMs === null) return;
    const isRelevant = hasEarlierChanges || command.request.case === 'replicaSubscribe';
    if (isRelevant || changes.some(({ version }) => version.lease !== 0n)) this.#nextMs = null;
  }

  /** The state or the role of the member has changed. */
  reset(): void {
    this.#nextMs = null;
  }

  tick(): void {
    const { machine, keyExpirer } = this.#member;
    const nowMs = this.#nowMs;
    if (machine.deadlines.firstMs > nowMs || isExpiryStopped(machine)) return;
    const watched = this.#watched;
    this.#nextMs ??= this.#firstDueMs(watched, limits.expiriesPerCommand);
    if (nowMs < this.#nextMs) return;
    this.#nextMs = null;
    const ids = watched === null ? [] : machine.overdueIn(watched, nowMs);
    if (ids.length > 0) keyExpirer.expire(ids, nowMs, () => {});
    const isLeader = this.#member.node.soft.role === 'leader';
    if (isLeader && this.#firstDueMs(null, limits.expiriesPerCommand) <= nowMs) {
      void keyExpirer.sweep();
    }
  }

  /** A follower waits a little for the sweep of its leader, which may be lost. */
  sleep(): number | null {
    const sweepMs = this.#sweepMs;
    const watched = this.#watched;
    if (sweepMs === Infinity) return null;
    const dueMs = watched ? this.#firstDueMs(watched, limits.watchedSearchKeysMax) : sweepMs;
    const isOwn = dueMs < sweepMs || this.#member.node.soft.role === 'leader';
    return isOwn ? dueMs : dueMs + limits.followerWakeDelayMs;
  }

  get #nowMs(): number {
    return this.#member.environment.wallClockMs();
  }

  /** When the leader sweeps at the latest; Infinity if no key can expire. */
  get #sweepMs(): number {
    const { machine, node } = this.#member;
    const { firstMs } = machine.deadlines;
    if (firstMs === Infinity || isExpiryStopped(machine)) return Infinity;
    // A follower whose clock is ahead would wake its leader again and again.
    return this.#sweepAfter(node.soft.role === 'leader' ? firstMs : Math.max(firstMs, this.#nowMs));
  }

  /** The first deadline that is watched, or is the last of so many, or else the next sweep. */
  #firstDueMs(watched: KeySet | null, countMax: number): number {
    const sweepMs = this.#sweepMs;
    let count = 0;
    for (const { key, atMs } of this.#member.machine.deadlines.upTo(sweepMs)) {
      if (++count === countMax || watched?.has(key)) return atMs;
    }
    return sweepMs;
  }

  /** The keys that this member's clients and the replicas watch; null if there are none. */
  get #watched(): KeySet | null {
    const { watches, machine } = this.#member;
    const prefixes = machine.subscriptions.open.flatMap((each) => each.prefixes);
    if (!watches.isWatched && prefixes.length === 0) return null;
    return {
      has: (key) => watches.covers(mapKey(key)) || prefixes.some((each) => hasPrefix(key, each)),
      *ranges() {
        for (const { key, end } of watches.watchers) {
          const start = bytesOfMapKey(key);
          if (end === END_OF_KEYS) yield { start, end: null };
          else yield { start, end: end === null ? keyAfter(start) : bytesOfMapKey(end) };
        }
        yield* prefixes.map(prefixRange);
      },
    };
  }

  /** The alarm of a sleeping member covers only the watches that it had when it fell asleep. */
  #watchAdded(isResumed: boolean): void {
    const member = this.#member;
    this.#nextMs = null;
    if (isResumed || this.#isCheckingWatches || !member.node.isQuiescent) return;
    if (member.machine.deadlines.count === 0) return;
    this.#isCheckingWatches = true;
    member.environment.soon(() =>
      member.node.guard(() => {
        this.#isCheckingWatches = false;
        const dueMs = this.#firstDueMs(this.#watched, limits.watchedSearchKeysMax);
        if (dueMs < this.#sweepMs) member.wake().catch(() => {});
      }),
    );
  }
}
