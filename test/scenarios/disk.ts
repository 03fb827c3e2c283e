import type { InitialState, LogReader } from '../../src/server/raft/log_reader.ts';
import {
  type ConfState,
  type Entry,
  EntryKind,
  type Message,
} from '../../src/server/raft/message.ts';
import type { HardState, PersistBatch } from '../../src/server/raft/ready.ts';
import { assert, must } from '../../src/shared/lib/assert.ts';
import { textOf, toHex } from '../../src/shared/lib/bytes.ts';

/** The state machine of a scenario: one line per applied entry, `term=data`. */
export type AppliedState = readonly string[];

/** One write of an instance. It is pending until the disk confirms it. */
export interface Write {
  /** Null when the turn only applied entries. */
  readonly batch: PersistBatch | null;
  /**
   * The state of the state machine at the time of the write. It is part of the same transaction.
   */
  readonly state: AppliedState;
  /** The configuration as of that state. */
  readonly confState: ConfState;
  /** Messages that the instance sends once the write is durable. */
  readonly held: Message[];
}

/**
 * The durable rows of one member. They include only confirmed writes, so a crash loses exactly the
 * unconfirmed ones.
 */
export class Disk implements LogReader {
  hardState: HardState = { term: 0, vote: null };
  epoch = 0;
  state: AppliedState = [];
  #snapshot: { index: number; term: number };
  #confState: ConfState;
  #entries: Entry[] = [];
  #commit = 0;
  /** Received snapshots that are not installed yet. */
  readonly staged = new Map<string, AppliedState>();

  constructor(confState: ConfState) {
    this.#snapshot = { index: 0, term: 0 };
    this.#confState = confState;
  }

  get firstIndex(): number {
    return this.#snapshot.index + 1;
  }

  get lastIndex(): number {
    return this.#snapshot.index + this.#entries.length;
  }

  get confState(): ConfState {
    return this.#confState;
  }

  get log(): readonly Entry[] {
    return this.#entries;
  }

  entries(low: number, high: number, bytesMax: number): readonly Entry[] {
    assert(low >= this.firstIndex, `reads entry ${low}, compacted up to ${this.#snapshot.index}`);
    assert(low < high && high <= this.lastIndex + 1, `reads [${low}, ${high}), not all durable`);
    const found: Entry[] = [];
    let bytes = 0;
    for (const entry of this.#entries.slice(low - this.firstIndex, high - this.firstIndex)) {
      bytes += entry.data.length;
      if (found.length > 0 && bytes > bytesMax) break;
      found.push(entry);
    }
    return found;
  }

  term(index: number): number {
    if (index === this.#snapshot.index) return this.#snapshot.term;
    return must(this.#entries[index - this.firstIndex], `term of ${index} is not on disk`).term;
  }

  /** Makes a write durable. */
  confirm({ batch, state, confState }: Write): void {
    if (batch) this.#confirmBatch(batch);
    this.state = state;
    this.#confState = confState;
  }

  #confirmBatch(batch: PersistBatch): void {
    if (batch.hardState) this.hardState = batch.hardState;
    if (batch.snapshot) {
      const { index, term } = batch.snapshot.meta;
      this.#snapshot = { index, term };
      this.#entries = [];
      this.staged.delete(batch.snapshot.transferId);
    }
    const first = batch.entries[0];
    if (first) {
      const keep = first.index - this.firstIndex;
      assert(keep >= 0 && keep <= this.#entries.length, `row ${first.index} leaves a gap`);
      this.#entries = [...this.#entries.slice(0, keep), ...batch.entries];
    }
    this.#commit = Math.max(this.#commit, Math.min(batch.commit, this.lastIndex));
  }

  /** Compacts the log up to an index that the durable state has reached. */
  compact(index: number): void {
    assert(index <= this.state.length, `compacts to ${index}, state at ${this.state.length}`);
    const term = this.term(index);
    this.#entries = this.#entries.slice(index + 1 - this.firstIndex);
    this.#snapshot = { index, term };
  }

  /** Writes the rows that an earlier instance would have left. */
  prepare(rows: {
    readonly hardState: HardState;
    readonly entries: readonly Entry[];
    readonly applied: number;
    readonly confState: ConfState;
  }): void {
    this.hardState = rows.hardState;
    this.#entries = [...rows.entries];
    this.#confState = rows.confState;
    this.#commit = rows.applied;
    this.state = rows.entries.slice(0, rows.applied).map(stateLine);
  }

  /** The state from which a new instance starts. */
  initial(): InitialState {
    return {
      hardState: this.hardState,
      snapshot: { ...this.#snapshot, confState: this.#confState },
      lastIndex: this.lastIndex,
      commit: Math.max(this.#commit, this.state.length),
      applied: this.state.length,
      confState: this.#confState,
      epoch: this.epoch,
    };
  }
}

/** The line that an applied entry adds to the state machine. */
export function stateLine(entry: Entry): string {
  const { term, kind, data } = entry;
  return kind === EntryKind.normal ? `${term}=${textOf(data)}` : `${term}=conf:${toHex(data)}`;
}
