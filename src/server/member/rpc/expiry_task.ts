import { limits } from '../../../shared/config.ts';
import { inBackground } from '../../../shared/lib/background.ts';
import { bytesOfMapKey, mapKey } from '../../../shared/lib/bytes.ts';
import type { ApplyResult } from '../../state/apply_result.ts';
import type { KeySet } from '../../state/deadlines/overdue.ts';
import { hasPrefix, keyAfter, prefixRange } from '../../state/mvcc/key_range.ts';
import { END_OF_KEYS } from '../../watch/interval_tree.ts';
import type { Part, Task } from '../part.ts';
import { isExpiryStopped } from '../raft_node/key_expirer.ts';
import type { RunningMember } from '../running_member.ts';

/** See member/scheduler.ts. */
interface Schedule {
  periodEndMs(atMs: number, periodMs: number): number;
  reschedule(task: Task): void;
}

/**
 * Deletes the overdue keys that no request meets. A member deletes those that its clients or a
 * replica watch, at their deadlines. The leader sweeps the others in batches: when they fill a
 * command, and otherwise a few times an hour.
 */
export class ExpiryTask implements Part {
  readonly tasks = {
    watchedExpiry: {
      nextMs: (isExact: boolean) => this.#watchedMs(isExact),
      run: () => this.#expire(),
    },
    keySweep: { nextMs: () => this.#firstMs, run: () => this.#expire() },
  };
  readonly #member: RunningMember;
  readonly #schedule: () => Schedule;
  /** A tick has nothing to do before this time; null: the deadlines or the watches have changed. */
  #nextMs: number | null = null;
  #isCheckingWatches = false;

  constructor(member: RunningMember, schedule: () => Schedule) {
    this.#member = member;
    this.#schedule = schedule;
  }

  applied({ changes, hasEarlierChanges, command }: ApplyResult): void {
    if (this.#nextMs === null) return;
    const isRelevant = hasEarlierChanges || command.request.case === 'replicaSubscribe';
    if (isRelevant || changes.some(({ version }) => version.lease !== 0n)) this.#nextMs = null;
  }

  restored(): void {
    this.#nextMs = null;
  }

  promoted(): void {
    this.#nextMs = null;
  }

  #expire(): void {
    const { machine, keyExpirer } = this.#member;
    const nowMs = this.#nowMs;
    if (machine.deadlines.firstMs > nowMs) return;
    const watched = this.#watched;
    this.#nextMs ??= this.#firstDueMs(watched, limits.expiriesPerCommand);
    if (nowMs < this.#nextMs) return;
    this.#nextMs = null;
    const ids = watched === null ? [] : machine.reads.overdueIn(watched, nowMs);
    if (ids.length > 0) keyExpirer.expire(ids, nowMs, () => {});
    const isLeader = this.#member.node.soft.role === 'leader';
    if (isLeader && this.#firstDueMs(null, limits.expiriesPerCommand) <= nowMs) {
      inBackground(keyExpirer.sweep());
    }
  }

  /** The first watched deadline before the next sweep. */
  #watchedMs(isExact: boolean): number | null {
    const watched = this.#firstMs === null ? null : this.#watched;
    if (watched === null) return null;
    if (!isExact) return 0;
    const dueMs = this.#firstDueMs(watched, limits.watchedSearchKeysMax);
    return dueMs < this.#sweepMs ? dueMs : null;
  }

  /** The first deadline; null if no key can expire. */
  get #firstMs(): number | null {
    const { machine } = this.#member;
    const { firstMs } = machine.deadlines;
    return firstMs === Infinity || isExpiryStopped(machine) ? null : firstMs;
  }

  get #nowMs(): number {
    return this.#member.environment.wallClockMs();
  }

  /** When the scheduler wakes this member for a sweep. */
  get #sweepMs(): number {
    const { machine, node } = this.#member;
    const fromMs = Math.max(
      machine.deadlines.firstMs,
      node.soft.role === 'leader' ? 0 : this.#nowMs,
    );
    return this.#schedule().periodEndMs(fromMs, limits.sweepMs);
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
  watchAdded(isResumed: boolean): void {
    const member = this.#member;
    this.#nextMs = null;
    if (isResumed || this.#isCheckingWatches || member.machine.deadlines.count === 0) return;
    this.#isCheckingWatches = true;
    member.environment.soon(() =>
      member.node.guard(() => {
        this.#isCheckingWatches = false;
        this.#schedule().reschedule(this.tasks.watchedExpiry);
      }),
    );
  }
}
