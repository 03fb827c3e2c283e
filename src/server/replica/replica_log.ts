import type { Batch } from '../../shared/api/feed.ts';
import { logBudget, withinQuota } from '../../shared/config/disk.ts';
import { replicaLimits } from '../../shared/config/reads/replicas.ts';
import { assert } from '../../shared/lib/assert.ts';
import type { Sliced } from '../../shared/lib/sliced.ts';
import { Applier } from '../member/raft_node/applier.ts';
import { Checkpoints } from '../member/raft_node/checkpoints.ts';
import { confStateOf } from '../member/raft_node/conf_state.ts';
import type { ConfState, Entry } from '../raft/message.ts';
import type { SoftState } from '../raft/ready.ts';
import type { ApplyResult } from '../state/apply_result.ts';
import type { Change } from '../state/mvcc/change.ts';
import { isComparable } from '../state/outcome_checksum.ts';
import type { StateMachine } from '../state/state_machine.ts';
import { decodeBatch } from '../storage/log_batch.ts';
import type { ReplicaEnvironment } from './environment.ts';

/** The parts of a replica that follow its state. */
export interface LogObserver {
  applied(result: ApplyResult): void;
  /** See `onSlice` of the member's node. */
  sliceApplied(changes: readonly Change[]): void;
  /** A snapshot has replaced the state. */
  restored(): void;
  /** Whether a watch wants the previous value of the key. */
  needsPrevKv(name: string): boolean;
  /** Null unless watches of an earlier instance have yet to resume, which no entry may pass. */
  resuming(): Promise<unknown> | null;
}

type Guard = <T>(work: () => T) => T | null;

/** A replica has no configuration of its own, and needs no row but the entries. */
const NO_RAFT = { sequence: 0, hardState: null } as const;

/**
 * The log and the state of a replica, in the tables of a member. All its entries are committed. It
 * writes them, and applies them once they are durable, so no later instance shows an earlier state.
 */
export class ReplicaLog {
  readonly #environment: ReplicaEnvironment;
  readonly #observer: LogObserver;
  readonly #guard: Guard;
  readonly #applier: Applier;
  readonly #checkpoints: Checkpoints;
  #compactedIndex: number;
  /** An earlier instance may have shown the entries up to here. */
  #replayIndex = 0;
  /** Pushes and responses arrive side by side, and are written one after the other. */
  #last: Promise<unknown> = Promise.resolve();
  #waiting: { readonly index: number; readonly done: () => void }[] = [];

  /** @param guard stops the replica at an error, and runs no work after that */
  constructor(environment: ReplicaEnvironment, observer: LogObserver, guard: Guard) {
    const { disk, config, prng } = environment;
    this.#environment = environment;
    this.#observer = observer;
    this.#guard = guard;
    const stateMachine = {
      memory: withinQuota(config.memory, config.quotaBackendBytes),
      needsPrevKv: (name: string) => observer.needsPrevKv(name),
      isAwaited: () => false,
    };
    const onSlice = (changes: readonly Change[]) => observer.sliceApplied(changes);
    this.#applier = new Applier(disk, { stateMachine, onSlice }, () => this.#confState);
    this.#compactedIndex = disk.load().snapshot.index;
    const log = logBudget(Math.min(config.quotaBackendBytes, replicaLimits.logQuotaBytes));
    const policy = { ...config, log, prng };
    this.#checkpoints = new Checkpoints(disk, policy, this.#compactedIndex, this.machine);
  }

  get machine(): StateMachine {
    return this.#applier.machine;
  }

  get soft(): SoftState {
    return { role: 'follower', leader: null, term: this.machine.appliedTerm };
  }

  /** The oldest entry that is not compacted. */
  get firstIndex(): number {
    return this.#compactedIndex + 1;
  }

  /** Whether the replica is busy with entries for longer than a read should wait. */
  get isBehind(): boolean {
    const isReplaying = this.machine.appliedIndex < this.#replayIndex;
    return isReplaying || this.#applier.isStalled(this.#environment.nowMs());
  }

  /** Applies the entries that an earlier instance has not flushed; the first slice at once. */
  replay(): void {
    this.#replayIndex = this.#environment.disk.load().lastIndex;
    const replaying = this.#replay();
    if (!replaying.next().done) this.#last = this.#continue(replaying).then(() => this.#release());
  }

  *#replay(): Sliced<void> {
    const { disk } = this.#environment;
    while (this.machine.appliedIndex < this.#replayIndex) {
      const next = this.machine.appliedIndex + 1;
      yield* this.#apply(
        disk.entries(next, this.#replayIndex + 1, replicaLimits.batchBytesMax),
        null,
      );
    }
  }

  async #continue(work: Sliced<void>): Promise<void> {
    do await new Promise<void>((resolve) => this.#environment.nextSlice(resolve));
    while (this.#guard(() => work.next().done) === false);
  }

  /** Takes the entries that continue the log. After a gap it takes none. */
  append({ after, entries: row, checksum }: Batch): Promise<void> {
    return this.#inTurn(async () => {
      const { appliedIndex } = this.machine;
      if (row === null || after > appliedIndex) return;
      const entries = decodeBatch(after + 1, row).entries.slice(appliedIndex - after);
      if (entries.length === 0) return;
      const commit = appliedIndex + entries.length;
      this.#guard(() => {
        this.#environment.disk.write({ ...NO_RAFT, entries, snapshot: null, commit });
        this.machine.writeLargeValues();
      });
      await this.durable();
      const applying = this.#apply(entries, checksum);
      if (this.#guard(() => applying.next().done) === false) await this.#continue(applying);
      this.checkpoint(false);
    });
  }

  /** Resolves when the entries up to this one are applied. */
  reached(index: number): Promise<void> {
    if (index <= this.machine.appliedIndex) return Promise.resolve();
    return new Promise((done) => this.#waiting.push({ index, done }));
  }

  /** Stages a chunk of a snapshot. @returns false if the replica refuses it */
  stage(...chunk: Parameters<Applier['receiveChunk']>): boolean {
    return this.#guard(() => this.#applier.receiveChunk(...chunk)) === true;
  }

  /** Replaces state and log by the staged snapshot, if that is complete and newer. */
  install(transferId: string): Promise<void> {
    return this.#inTurn(async () => {
      this.#guard(() => this.#install(transferId));
      await this.durable();
    });
  }

  /** Resolves when all rows are durable. */
  durable(): Promise<void> {
    const { flushedIndex } = this.#checkpoints;
    return new Promise((resolve) => {
      this.#environment.disk.sync((error) => {
        this.#guard(() => {
          if (error) throw error;
          this.#checkpoints.durable(flushedIndex);
        });
        resolve();
      });
    });
  }

  /** Flushes the state and compacts the log, if that is due. It waits for no other replica. */
  checkpoint(isQuiescent: boolean): void {
    const { place } = this.#environment;
    const group = { isAlone: place.number > 0, isQuiescent, slowestPeerIndex: Infinity };
    this.#guard(() => {
      this.#checkpoints.writeIfDue(this.machine, this.soft, group, this.#environment.nowMs());
      const index = this.#checkpoints.compactionDue(group);
      if (index === null) return;
      this.#checkpoints.compact(index, this.#confState);
      this.#compactedIndex = index;
    });
  }

  get #confState(): ConfState {
    return confStateOf(this.machine.membership.all);
  }

  #inTurn(work: () => Promise<void>): Promise<void> {
    const done = this.#last.then(() => this.#observer.resuming()).then(work);
    this.#last = done.then(() => this.#release()).catch(() => {});
    return done;
  }

  #release(): void {
    const { appliedIndex } = this.machine;
    for (const { index, done } of this.#waiting) if (index <= appliedIndex) done();
    this.#waiting = this.#waiting.filter(({ index }) => index > appliedIndex);
  }

  *#apply(entries: readonly Entry[], expected: Batch['checksum']): Sliced<void> {
    let results = this.#applier.apply(entries, this.#environment.nowMs());
    while (this.#applier.isBusy) {
      for (const result of results) this.#observer.applied(result);
      if (this.machine.needsFlush()) this.machine.flush();
      yield;
      results = this.#applier.apply([], this.#environment.nowMs());
    }
    const own = this.machine.chainAt(this.machine.appliedIndex);
    const differs = own && expected && isComparable(own, expected) && own.value !== expected.value;
    assert(!differs, 'the state of the replica differs from that of its parent');
    for (const result of results) this.#observer.applied(result);
  }

  #install(transferId: string): void {
    const meta = this.#applier.staged(transferId);
    const { disk } = this.#environment;
    if (meta === null || meta.index <= this.machine.appliedIndex) return disk.state.stageClear();
    const { index } = meta;
    disk.write({ ...NO_RAFT, entries: [], snapshot: { meta, transferId }, commit: index });
    this.#applier.installed(index);
    this.#checkpoints.installed(index);
    this.#compactedIndex = index;
    this.#observer.restored();
  }
}
