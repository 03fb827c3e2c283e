import { create } from '@bufbuild/protobuf';
import type { ApplyResult } from '../../../../src/server/state/apply_result.ts';
import { AS_SENT } from '../../../../src/server/state/mvcc/stored_form.ts';
import type { StateMachineOptions } from '../../../../src/server/state/options.ts';
import { SnapshotReceiver } from '../../../../src/server/state/snapshot.ts';
import { StateMachine } from '../../../../src/server/state/state_machine.ts';
import { TABLES } from '../../../../src/server/state/store/table_store.ts';
import { MetaTable } from '../../../../src/server/storage/meta_table.ts';
import { Sql, type SqlCursor, type SqlValue } from '../../../../src/server/storage/sql.ts';
import { SqlTableStore } from '../../../../src/server/storage/sql_table_store.ts';
import { type Command, KeysExpireSchema } from '../../../../src/shared/api/gen/command_pb.ts';
import type { RangeRequest, RangeResponse } from '../../../../src/shared/api/gen/rpc_pb.ts';
import { textOf } from '../../../../src/shared/lib/bytes.ts';
import { Database } from '../../../../src/testing/sql/database.ts';
import { lengthOf } from '../../../../src/testing/sql/sql_table.ts';
import { Single } from '../single.ts';

/** What the statements of a request have read. */
export interface Cost {
  rows: number;
  bytes: number;
  /** Of the largest result, which is in memory as a whole. */
  statementBytes: number;
  /** Of the largest step of upkeep, which is one event. */
  stepBytes: number;
}

/** A version of a key, as far as its cost goes. */
export interface Version {
  readonly name: string;
  readonly revision: number;
  /** Of its entry. */
  readonly index: number;
  /** Of key and value. */
  readonly bytes: number;
  readonly deleted: boolean;
  readonly previous: Version | undefined;
}

/** A state machine above the member's own SQL, which counts what each statement reads. */
export class MeteredMember extends Single {
  /** All versions in the order of history, and the newest of each key. */
  readonly versions: Version[] = [];
  readonly newest = new Map<string, Version>();
  /** Up to this revision, large values are in the rows of their keys and of history. */
  restoredRevision = 0;
  #cost: Cost = { rows: 0, bytes: 0, statementBytes: 0, stepBytes: 0 };
  readonly #tables: SqlTableStore;
  readonly #options: StateMachineOptions;

  constructor(memory: StateMachineOptions['memory']) {
    super();
    const database = new Database();
    const exec = (query: string, ...bindings: SqlValue[]) => {
      const cursor = database.exec(query, ...bindings);
      if (query.startsWith('SELECT')) this.#count(cursor);
      return cursor;
    };
    const sql = new Sql({ exec, databaseSize: 0 });
    this.#tables = new SqlTableStore(sql, new MetaTable(sql), TABLES);
    this.#options = { memory, needsPrevKv: () => false };
    this.machine = new StateMachine(this.#tables, this.#options);
    this.timeMs = Date.UTC(2030, 0, 1);
    this.enableFeatures();
  }

  override apply(request: Command['request']): ApplyResult {
    const result = super.apply(request);
    for (const { version } of result.changes) {
      const { modRevision: revision, payloadBytes: bytes, deleted } = version;
      const name = textOf(version.key);
      const previous = this.newest.get(name);
      const added = {
        name,
        revision,
        index: result.index,
        bytes,
        deleted,
        previous,
      };
      this.versions.push(added);
      this.newest.set(name, added);
    }
    if (this.machine.needsFlush()) this.machine.flush();
    return result;
  }

  override restart(): void {
    this.machine.flush();
    this.machine = new StateMachine(this.#tables, this.#options);
  }

  /** With a backup as an earlier release stages it, whose large values are still to be moved. */
  restore(): void {
    const receiver = new SnapshotReceiver(this.#tables, AS_SENT);
    for (const chunk of this.snapshotChunks()) receiver.write(chunk);
    receiver.finish();
    this.#tables.stageInstall();
    this.restoredRevision = this.machine.revision;
    this.machine = new StateMachine(this.#tables, this.#options);
  }

  /** A range with all its slices, after the deletion of the overdue keys that it would meet. */
  read(value: RangeRequest): RangeResponse {
    const { reads, budget } = this.machine;
    const request = { case: 'requestRange', value } as const;
    this.expire(() => budget.runWhole(reads.overdueForRead(request, this.timeMs)));
    return this.machine.range(value);
  }

  /** A command, after the same. */
  write(request: Command['request']): void {
    this.expire(() => this.machine.reads.overdueFor(request, this.timeMs));
    const { error } = this.apply(request);
    if (error) throw error;
  }

  expire(search: () => readonly bigint[]): void {
    for (let ids = search(); ids.length > 0; ids = search()) {
      const value = create(KeysExpireSchema, { leaseIds: [...ids] });
      this.apply({ case: 'keysExpire', value });
    }
  }

  measure(work: () => void): Cost {
    this.#cost = { rows: 0, bytes: 0, statementBytes: 0, stepBytes: 0 };
    work();
    return { ...this.#cost };
  }

  /** Repeats a step of upkeep while it returns true. */
  inSteps(step: () => boolean): void {
    for (let isMore = true; isMore; ) {
      const { bytes } = this.#cost;
      isMore = step();
      this.#cost.stepBytes = Math.max(this.#cost.stepBytes, this.#cost.bytes - bytes);
    }
  }

  /** A statement without a result counts as a row. */
  #count(cursor: SqlCursor): void {
    let bytes = 0;
    for (const row of cursor.raw()) for (const cell of row) bytes += lengthOf(cell);
    this.#cost.rows += Math.max(1, cursor.rowsRead);
    this.#cost.bytes += bytes;
    this.#cost.statementBytes = Math.max(this.#cost.statementBytes, bytes);
  }
}
