import { type LogBudget, logBudget } from '../../../shared/config/disk.ts';
import { defaults, limits } from '../../../shared/config.ts';
import type { Prng } from '../../../shared/lib/prng.ts';
import type { ConfState } from '../../raft/message.ts';
import type { Raft } from '../../raft/raft.ts';
import type { SoftState } from '../../raft/ready.ts';
import type { OpenSnapshot, StateMachine } from '../../state/state_machine.ts';
import type { MemberDisk } from '../../storage/member_disk.ts';
import { IdleRecord } from './idle_record.ts';

export interface CheckpointPolicy {
  /** Applied entries between compactions of the log. */
  readonly snapshotCount: number;
  /** Entries kept behind the compaction point for slow followers. */
  readonly snapshotCatchUpEntries: number;
  /** By default that of the default quota. */
  readonly log?: LogBudget;
  readonly quotaBackendBytes?: number;
  readonly prng: Prng;
  /** Whether replicas read the log, so that even a lone member keeps it within its budget. */
  readonly isFollowed?: () => boolean;
  /** The idle time after which the group falls silent; 0: never. */
  readonly quiesceAfterMs: number;
  /** False at a replica: see sleep_record.ts. */
  readonly recordsSleep?: boolean;
}

/** What the core knows of the cluster. */
type Group = Pick<Raft, 'isAlone' | 'isQuiescent' | 'slowestPeerIndex'> &
  Partial<Pick<Raft, 'hasUncommitted'>>;

/**
 * Flushes the state to rows in batches, and compacts the log behind them. The order matters: the
 * state is flushed, its rows become durable, and only then is the log compacted. If the log were
 * compacted earlier, a crash could lose its entries.
 */
export class Checkpoints {
  readonly #disk: MemberDisk;
  readonly #policy: CheckpointPolicy;
  readonly #log: LogBudget;
  readonly #idleRecord: IdleRecord;
  /** The state up to here is in rows. The rows up to `durableIndex` are known to be durable. */
  #flushedIndex: number;
  #durableIndex = 0;
  #compactedIndex: number;
  /** The share of the limits on unflushed changes at which the next flush is due. */
  #flushShare: number;
  /** Snapshots in transfer to peers: the log after them must exist when they arrive. */
  readonly #open = new Set<OpenSnapshot>();
  /** The core knows the configurations from here on; earlier ones belong to an earlier instance. */
  #confIndex: number;

  constructor(
    disk: MemberDisk,
    policy: CheckpointPolicy,
    compactedIndex: number,
    machine: StateMachine,
  ) {
    this.#confIndex = machine.membership.confIndex;
    this.#flushedIndex = machine.flushedIndex;
    this.#log = policy.log ?? logBudget(defaults.quotaBackendBytes);
    this.#disk = disk;
    this.#policy = policy;
    this.#idleRecord = new IdleRecord(disk, policy.quiesceAfterMs);
    this.#flushShare = randomShare(policy);
    this.#compactedIndex = compactedIndex;
  }

  /** The index up to which the state is in rows; to be passed to {@link durable} after a sync. */
  get flushedIndex(): number {
    return this.#flushedIndex;
  }

  /**
   * Called in every turn: records commit index and leader when the member is idle, and flushes the
   * state when that is due.
   * @returns whether rows were flushed since the last turn, also by a compaction of keys
   */
  writeIfDue(machine: StateMachine, soft: SoftState, group: Group, nowMs: number): boolean {
    const { appliedIndex } = machine;
    const { isQuiescent: isAsleep } = group;
    // A member that sleeps under a leader has both in the record of its sleep.
    const isRecorded = isAsleep && this.#policy.recordsSleep;
    if (isRecorded) this.#idleRecord.leaderRecorded(soft);
    if (isRecorded || group.hasUncommitted) this.#idleRecord.postpone();
    else this.#idleRecord.look(appliedIndex, soft, nowMs);
    // The platform may evict a member that sleeps, and every wake would read the same rows again.
    if (isAsleep) this.#disk.saveLogSize();
    if (this.#open.size > 0 && this.#isTransferOutgrown(machine)) this.#closeSnapshots();
    const isDue =
      machine.needsFlush(this.#flushShare) ||
      (isAsleep && machine.replayRows > limits.replayRowsMax) ||
      // Entries that change nothing, such as rejected writes, fill only the log.
      this.#overflow(group, appliedIndex) > machine.flushedIndex;
    if (isDue) this.#flush(machine);
    const before = this.#flushedIndex;
    this.#flushedIndex = machine.flushedIndex;
    return this.#flushedIndex > before;
  }

  /**
   * Writes the unflushed changes to rows, which blocks the member for some ten milliseconds. All
   * members apply the same entries and would flush at the same time. The random share spreads the
   * flushes, so that the other members can form a quorum.
   */
  #flush(machine: StateMachine): void {
    machine.flush();
    this.#flushShare = randomShare(this.#policy);
  }

  /** A task has flushed. A lone member that never sleeps has no next turn to compact its log. */
  needsTurn({ flushedIndex }: StateMachine, group: Group): boolean {
    return flushedIndex > this.#flushedIndex && this.#policy.quiesceAfterMs === 0 && group.isAlone;
  }

  /** The rows flushed up to here are durable. */
  durable(flushedIndex: number): void {
    this.#durableIndex = flushedIndex;
  }

  /**
   * The index up to which to compact the log: the state is durable there, and enough entries remain
   * for slower followers. Null if compaction would gain little.
   */
  compactionDue(group: Group): number | null {
    const { snapshotCount, snapshotCatchUpEntries } = this.#policy;
    const byCount = this.#durableIndex - snapshotCatchUpEntries;
    const isLong = byCount - this.#compactedIndex >= snapshotCount && byCount >= this.#confIndex;
    let index = Math.max(isLong ? byCount : 0, this.#overflow(group, this.#durableIndex));
    // A peer on a slow link would otherwise need one snapshot after another, and never catch up.
    if (index > this.#compactedIndex && (this.#open.size > 0 || index > group.slowestPeerIndex)) {
      index = this.#transferOverflow(Math.min(this.#durableIndex, this.#oldestOpenIndex));
    }
    return index > this.#compactedIndex ? Math.max(index, this.#confIndex) : null;
  }

  /**
   * Opens a snapshot of the current state. The log after it stays until it is closed: by its
   * reader, or because that part of the log or the state has outgrown its budget.
   */
  openSnapshot(machine: StateMachine): OpenSnapshot {
    this.#flush(machine);
    const source = machine.openSnapshot();
    this.#open.add(source);
    const close = () => {
      this.#open.delete(source);
      source.close();
    };
    return { ...source, close };
  }

  /** Called after the core has processed the `compact` input: it reads nothing up to the index. */
  compact(index: number, confState: ConfState): void {
    // A snapshot that was installed in the same turn has already replaced that part of the log.
    if (index <= this.#compactedIndex) return;
    this.#disk.compact({ index, term: this.#disk.term(index), confState });
    this.#compactedIndex = index;
  }

  /** A snapshot has replaced the state, and the log up to here. */
  installed(index: number): void {
    this.#compactedIndex = index;
    this.#confIndex = index;
    // Open snapshots would continue to read, but from the rows of the new state.
    this.#closeSnapshots();
  }

  /** The index up to which the log is too large. A lone member keeps no entries for followers. */
  #overflow({ isAlone }: Group, upTo: number): number {
    const isUnread = isAlone && !this.#policy.isFollowed?.();
    return this.#disk.logOverflow(isUnread ? 0 : this.#log.bytesMax, upTo);
  }

  #isTransferOutgrown(machine: StateMachine): boolean {
    if (this.#transferOverflow(machine.appliedIndex) > this.#oldestOpenIndex) return true;
    const quotaBytes = this.#policy.quotaBackendBytes ?? defaults.quotaBackendBytes;
    return machine.space({ quotaBytes }).endsTransfers;
  }

  #transferOverflow(upTo: number): number {
    return this.#disk.logOverflow(this.#log.transferBytesMax, upTo);
  }

  get #oldestOpenIndex(): number {
    return Math.min(...[...this.#open].map(({ index }) => index));
  }

  #closeSnapshots(): void {
    for (const source of this.#open) source.close();
    this.#open.clear();
  }
}

/**
 * Picks the share at which the next flush is due, at random. A small `snapshotCount` needs frequent
 * flushes, because only flushed entries are compacted. The lower bound gives a member that returns
 * the time to catch up before the entries that it needs are compacted.
 */
function randomShare({ prng, snapshotCount }: CheckpointPolicy): number {
  const most = Math.min(1, Math.max(1 / 4, snapshotCount / limits.overlayCommandsMax));
  return (most * (1 + prng.next())) / 2;
}
