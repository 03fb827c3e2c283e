import { logBudget } from '../../shared/config/disk.ts';
import { type Space, spaceOf } from '../../shared/config/space/space_of.ts';
import { limits } from '../../shared/config.ts';
import { assert } from '../../shared/lib/assert.ts';
import { inBackground } from '../../shared/lib/background.ts';
import type { ConfState, Entry, SnapshotMeta } from '../raft/message.ts';
import type { PersistBatch } from '../raft/ready.ts';
import type { TableName } from '../state/store/table_store.ts';
import { LogTable } from './log_table.ts';
import type { KnownLeader, LoadedLog, MemberDisk, ValueName, Voter } from './member_disk.ts';
import { MetaTable } from './meta_table.ts';
import { NodeRecords } from './node_records.ts';
import { Reserve } from './reserve.ts';
import type { Sql } from './sql.ts';
import { SqlTableStore } from './sql_table_store.ts';

const NOTHING: SnapshotMeta = {
  index: 0,
  term: 0,
  confState: { voters: [], votersOutgoing: [], learners: [], learnersNext: [], autoLeave: false },
};

/**
 * What the platform's storage offers besides SQL: transactions, and a way to wait for durability.
 */
export interface Durability {
  /** Runs the function as a transaction, and rolls back when it throws. */
  transactionSync<T>(body: () => T): T;
  sync(): Promise<void>;
}

/** A member's database in the SQLite storage of a Durable Object. */
export class SqlDisk implements MemberDisk {
  readonly state: SqlTableStore;
  readonly meta: MetaTable;
  readonly #log: LogTable;
  readonly #records: NodeRecords;
  readonly #reserve: Reserve;
  readonly #quotaBytes: number;
  readonly #durability: Durability;
  #snapshot: SnapshotMeta;

  /**
   * @param tables the tables of the state machine, opaque to the storage
   * @param bytesMax the size at which the platform refuses rows
   */
  constructor(
    sql: Sql,
    durability: Durability,
    tables: readonly TableName[],
    quotaBytes: number,
    bytesMax?: number,
  ) {
    this.#quotaBytes = quotaBytes;
    this.#durability = durability;
    this.meta = new MetaTable(sql);
    this.meta.checkSchema();
    this.#snapshot = this.#loadJson<SnapshotMeta>('snapshot') ?? NOTHING;
    this.state = new SqlTableStore(
      sql,
      this.meta,
      tables,
      () => this.#log.bytes + this.#reserve.bytes,
      bytesMax,
    );
    this.state.dropUnfinished();
    const { segmentBytes } = logBudget(quotaBytes);
    this.#log = new LogTable(sql, this.meta, this.#snapshot.index, () =>
      this.isFull ? Math.min(segmentBytes, limits.fullSegmentBytes) : segmentBytes,
    );
    const index = () => this.#log.lastIndex;
    this.#records = new NodeRecords(this.meta, { index, term: () => this.term(index()) });
    this.#reserve = new Reserve(sql, this.meta);
    if (this.#reserve.bytes > 0 && !this.#space.keepsReserve) this.#reserve.release();
  }

  load(): LoadedLog {
    const snapshot = this.#snapshot;
    const commit = Math.max(this.#log.commit, snapshot.index, this.meta.number('commit') ?? 0);
    return { ...this.#records.load(commit), snapshot };
  }

  bootstrap(meta: SnapshotMeta): void {
    assert(this.#snapshot.index === 0, 'bootstrap of a member that has state');
    this.#log.reset(meta.index);
    this.#saveSnapshot(meta);
  }

  saveEpoch(epoch: number): void {
    this.#records.saveEpoch(epoch);
  }

  saveCommit(index: number): void {
    this.meta.set('commit', index);
  }

  saveLeader(known: KnownLeader): void {
    this.#records.saveLeader(known);
  }

  spellOutRecords(): void {
    this.#records.spellOut();
  }

  loadValue(name: ValueName): Uint8Array | null {
    return this.meta.bytes(name);
  }

  saveValue(name: ValueName, value: Uint8Array): void {
    this.meta.set(name, value);
  }

  write(batch: PersistBatch, voter?: Voter): void {
    const { hardState, snapshot, entries } = batch;
    const extending = entries[0]?.index === this.#log.lastIndex + 1;
    // The common case is a single statement, which is atomic by itself. Everything else needs a
    // transaction: if one statement fails, the implicit one would keep half of the batch.
    if (extending && !hardState && !snapshot) this.#log.append(entries, batch.commit);
    else this.#durability.transactionSync(() => this.#writeAll(batch, voter));
  }

  /** For work outside a member, whose failure does not end the instance. */
  transaction(work: () => void): void {
    this.#durability.transactionSync(work);
  }

  #writeAll(batch: PersistBatch, voter?: Voter): void {
    const { snapshot, entries, commit } = batch;
    this.#records.write(batch, voter);
    if (snapshot) this.#install(snapshot.meta);
    if (entries.length > 0) this.#log.append(entries, commit);
  }

  /** A row that does not exist is not billed, and an awake member checks ten times a second. */
  checkCurrentInstance(): void {
    this.meta.number('none');
  }

  compact(meta: SnapshotMeta): void {
    this.#saveSnapshot(meta);
    this.#log.compact(meta.index);
    if (this.#space.growsReserve) this.#reserve.grow();
  }

  /**
   * Before the core has loaded the log: drops applied entries if the database is full. It keeps
   * those that fit, because a follower may have no room for a snapshot.
   * @param confState the configuration from `confIndex` on
   */
  shortenLog(appliedIndex: number, confIndex: number, confState: ConfState): void {
    const overflow = this.logOverflow(Number.POSITIVE_INFINITY, appliedIndex);
    for (const index of [overflow && Math.max(overflow, confIndex), appliedIndex]) {
      if (!this.isFull || this.#log.bytes <= 2 * limits.fullSegmentBytes) return;
      if (index <= this.#snapshot.index) continue;
      this.compact({ index, term: this.term(index), confState });
      this.#log.trim(index);
    }
  }

  logOverflow(bytesMax: number, upTo: number): number {
    const fitting = this.#log.bytes + this.state.roomBytes();
    return this.#log.overflow(Math.min(bytesMax, fitting), upTo);
  }

  saveLogSize(): void {
    this.#log.saveSize();
  }

  entries(low: number, high: number, bytesMax: number): readonly Entry[] {
    return this.#log.entries(low, high, bytesMax);
  }

  term(index: number): number {
    return index === this.#snapshot.index ? this.#snapshot.term : this.#log.term(index);
  }

  /**
   * Sends at once. The platform's output gate holds responses, requests and WebSocket messages
   * until every earlier write is durable, and drops them with the instance when one fails. Waiting
   * for `sync` instead would cost another event.
   */
  gate(send: () => void): void {
    send();
  }

  sync(done: (error: Error | null) => void): void {
    inBackground(
      this.#durability.sync().then(
        () => done(null),
        (error: unknown) => done(error instanceof Error ? error : new Error(String(error))),
      ),
    );
  }

  get isFull(): boolean {
    return spaceOf({ roomBytes: this.state.roomBytes() }).isFull;
  }

  get #space(): Space {
    const [roomBytes, sizeBytes] = [this.state.roomBytes(), this.state.sizeBytes()];
    return spaceOf({ roomBytes, sizeBytes }, { quotaBytes: this.#quotaBytes });
  }

  #install(meta: SnapshotMeta): void {
    this.state.stageInstall();
    this.#log.reset(meta.index);
    this.#saveSnapshot(meta);
  }

  #saveSnapshot(meta: SnapshotMeta): void {
    this.#snapshot = meta;
    this.meta.set('snapshot', JSON.stringify(meta));
  }

  #loadJson<T>(name: string): T | null {
    const text = this.meta.text(name);
    return text === null ? null : (JSON.parse(text) as T);
  }
}
