import type { LoadedLog } from '../../src/server/member/node_environment.ts';
import type { ConfState, Entry, SnapshotMeta } from '../../src/server/raft/message.ts';
import type { HardState, PersistBatch } from '../../src/server/raft/ready.ts';
import { TABLES, type TableName } from '../../src/server/state/store/table_store.ts';
import type { KnownLeader, ValueName, Voter } from '../../src/server/storage/member_disk.ts';
import { NodeRecords } from '../../src/server/storage/node_records.ts';
import { assert, must } from '../../src/shared/lib/assert.ts';
import { OrderedTable } from './ordered_table.ts';
import { holds } from './violation.ts';

/** One change of a member's database. It is first written, and later becomes durable. */
export type DiskChange =
  | { readonly type: 'bootstrap'; readonly meta: SnapshotMeta }
  | { readonly type: 'epoch'; readonly epoch: number }
  | { readonly type: 'commit'; readonly index: number }
  | { readonly type: 'leader'; readonly known: KnownLeader }
  | { readonly type: 'value'; readonly name: ValueName; readonly value: Uint8Array }
  | { readonly type: 'batch'; readonly batch: PersistBatch; readonly voter?: Voter | undefined }
  | { readonly type: 'spellOut' }
  | { readonly type: 'compact'; readonly meta: SnapshotMeta }
  | {
      readonly type: 'put';
      readonly table: TableName;
      readonly staged: boolean;
      readonly rows: readonly { readonly key: string; readonly value: Uint8Array }[];
    }
  | { readonly type: 'delete'; readonly table: TableName; readonly keys: readonly string[] }
  | { readonly type: 'clear'; readonly table: TableName }
  | { readonly type: 'stageClear' }
  | { readonly type: 'stageInstall' };

type Tables = Record<TableName, OrderedTable>;

const NO_CONFIGURATION: ConfState = {
  voters: [],
  votersOutgoing: [],
  learners: [],
  learnersNext: [],
  autoLeave: false,
};

/**
 * The contents of a member's database at one time. Each member has two: the durable image, which
 * survives a crash, and the live image of its instance, which also has the writes that are not yet
 * synced.
 */
export class DiskImage {
  /** This and the epoch are what the member has written. Its rows may only imply them. */
  hardState: HardState = { term: 0, vote: null };
  snapshot: SnapshotMeta = { index: 0, term: 0, confState: NO_CONFIGURATION };
  epoch = 0;
  commitHint = 0;
  /** Beyond this size of its tables, the database uses its headroom. */
  fullBytes = Number.POSITIVE_INFINITY;
  rows = new Map<string, number | string>();
  values = new Map<ValueName, Uint8Array>();
  tables: Tables = emptyTables();
  #staged: Tables = emptyTables();
  /** Entries after the compaction point. */
  #log: Entry[] = [];
  readonly #records = new NodeRecords(
    {
      number: (name) => (this.rows.get(name) as number) ?? null,
      text: (name) => (this.rows.get(name) as string) ?? null,
      set: (name, value) => this.rows.set(name, value),
    },
    { index: () => this.lastIndex, term: () => must(this.termAt(this.lastIndex), 'the last term') },
  );

  clone(): DiskImage {
    const copy = new DiskImage();
    copy.hardState = this.hardState;
    copy.snapshot = this.snapshot;
    copy.fullBytes = this.fullBytes;
    copy.epoch = this.epoch;
    copy.commitHint = this.commitHint;
    copy.rows = new Map(this.rows);
    copy.values = new Map(this.values);
    copy.tables = copyTables(this.tables);
    copy.#staged = copyTables(this.#staged);
    copy.#log = this.#log.slice();
    return copy;
  }

  get lastIndex(): number {
    return this.snapshot.index + this.#log.length;
  }

  load(): LoadedLog {
    const { hardState, epoch, snapshot } = this;
    const loaded = this.#records.load(Math.max(this.commitHint, snapshot.index));
    const [found, written] = [loaded, { hardState, epoch }].map(
      (each) => `term ${each.hardState.term}, vote ${each.hardState.vote}, epoch ${each.epoch}`,
    );
    holds(found === written, 'P2', () => `the rows imply ${found} instead of ${written}`);
    return { ...loaded, snapshot };
  }

  /** The entry, or null if it has been compacted or does not exist yet. */
  entry(index: number): Entry | null {
    return this.#log[index - this.snapshot.index - 1] ?? null;
  }

  /** The term of the entry or of the compaction point; null if unknown. */
  termAt(index: number): number | null {
    if (index === this.snapshot.index) return this.snapshot.term;
    return this.entry(index)?.term ?? null;
  }

  apply(change: DiskChange): void {
    switch (change.type) {
      case 'bootstrap':
        this.snapshot = change.meta;
        return;
      case 'epoch':
        this.epoch = change.epoch;
        return this.#records.saveEpoch(change.epoch);
      case 'commit':
        this.commitHint = change.index;
        return;
      case 'leader':
        return this.#records.saveLeader(change.known);
      case 'spellOut':
        return this.#records.spellOut();
      case 'value':
        this.values.set(change.name, change.value);
        return;
      case 'batch':
        return this.#applyBatch(change.batch, change.voter);
      case 'compact':
        return this.#compact(change.meta);
      case 'put': {
        const table = (change.staged ? this.#staged : this.tables)[change.table];
        for (const { key, value } of change.rows) table.put(key, value);
        return;
      }
      case 'delete':
        for (const key of change.keys) this.tables[change.table].delete(key);
        return;
      case 'clear':
        this.tables[change.table] = new OrderedTable();
        return;
      case 'stageClear':
        this.#staged = emptyTables();
        return;
      case 'stageInstall':
        this.tables = this.#staged;
        this.#staged = emptyTables();
    }
  }

  #applyBatch(batch: PersistBatch, voter?: Voter): void {
    this.#records.write(batch, voter);
    this.epoch = voter?.epoch ?? this.epoch;
    if (batch.hardState !== null) this.hardState = batch.hardState;
    if (batch.snapshot !== null) {
      this.apply({ type: 'stageInstall' });
      this.snapshot = batch.snapshot.meta;
      this.#log = [];
    }
    const first = batch.entries[0];
    if (first === undefined) return;
    assert(first.index > this.snapshot.index, 'an entry below the compaction point is written');
    assert(first.index <= this.lastIndex + 1, `the log gets a hole before ${first.index}`);
    this.#log.length = first.index - this.snapshot.index - 1;
    for (const entry of batch.entries) {
      assert(entry.index === this.lastIndex + 1, `entries are not contiguous at ${entry.index}`);
      this.#log.push(entry);
    }
    this.commitHint = batch.commit;
  }

  #compact(meta: SnapshotMeta): void {
    assert(meta.index <= this.lastIndex, 'compaction beyond the log');
    const dropped = meta.index - this.snapshot.index;
    assert(dropped >= 0, 'compaction goes back');
    const term = must(this.termAt(meta.index), 'compaction at an unknown entry');
    assert(term === meta.term, 'compaction names a wrong term');
    this.#log = this.#log.slice(dropped);
    this.snapshot = meta;
  }
}

function emptyTables(): Tables {
  return mapTables(() => new OrderedTable());
}

function copyTables(tables: Tables): Tables {
  return mapTables((name) => new OrderedTable(tables[name]));
}

function mapTables(make: (name: TableName) => OrderedTable): Tables {
  return Object.fromEntries(TABLES.map((name) => [name, make(name)])) as Tables;
}
