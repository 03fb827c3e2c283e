import { runInDurableObject } from 'cloudflare:test';
import { env } from 'cloudflare:workers';
import { TABLES } from '../../src/server/state/store/table_store.ts';
import { LogTable } from '../../src/server/storage/log_table.ts';
import { MetaTable } from '../../src/server/storage/meta_table.ts';
import { Sql, type SqlBackend } from '../../src/server/storage/sql.ts';
import { SqlDisk } from '../../src/server/storage/sql_disk.ts';
import { SqlTableStore } from '../../src/server/storage/sql_table_store.ts';
import { logBudget } from '../../src/shared/config/disk.ts';
import { defaults } from '../../src/shared/config.ts';

const SEGMENT_BYTES = logBudget(defaults.quotaBackendBytes).segmentBytes;

/** The database of an object, opened as by an instance that has just started. */
export class Scratch {
  readonly sql: Sql;
  readonly #storage: DurableObjectStorage;

  constructor(storage: DurableObjectStorage) {
    this.#storage = storage;
    this.sql = new Sql(storage.sql as unknown as SqlBackend);
  }

  get meta(): MetaTable {
    return new MetaTable(this.sql);
  }

  log(snapshotIndex = 0, segmentBytes = SEGMENT_BYTES): LogTable {
    return new LogTable(this.sql, this.meta, snapshotIndex, () => segmentBytes);
  }

  store(): SqlTableStore {
    const store = new SqlTableStore(this.sql, this.meta, TABLES);
    store.dropUnfinished();
    return store;
  }

  disk(quotaBytes: number = defaults.quotaBackendBytes): SqlDisk {
    return new SqlDisk(
      this.sql,
      {
        transactionSync: (body) => this.#storage.transactionSync(body),
        sync: () => this.#storage.sync(),
      },
      TABLES,
      quotaBytes,
    );
  }

  /** The number of written rows that the platform bills for the work. */
  rowsWritten(work: () => void): number {
    const before = this.sql.counters.rowsWritten;
    work();
    return this.sql.counters.rowsWritten - before;
  }

  /** The names of the tables with this prefix. */
  tables(prefix: string): string[] {
    const rows = this.sql.rows("SELECT name FROM sqlite_schema WHERE type = 'table'");
    const names = rows.map(([name]) => String(name));
    return names.filter((name) => name.startsWith(prefix)).sort();
  }
}

/**
 * Runs a function inside an object of this name, with its SQLite. ETCD_INITIAL_CLUSTER does not
 * name the object, so the object itself does not use its database.
 */
export function inScratch<R>(
  name: string,
  work: (scratch: Scratch, state: DurableObjectState) => R | Promise<R>,
): Promise<R> {
  const stub = env.MEMBER.getByName(`scratch/${name}`);
  return runInDurableObject(stub, (_, state) => work(new Scratch(state.storage), state));
}
