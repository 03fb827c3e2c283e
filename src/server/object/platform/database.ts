import { RELEASE } from '../../../shared/config/release.ts';
import { inBackground } from '../../../shared/lib/background.ts';
import { messageOf } from '../../../shared/lib/error.ts';
import { isReachable, migrateStep, type Versioned } from '../../../shared/lib/migration.ts';
import { schemaMismatch } from '../../../shared/lib/schema.ts';
import { recordName } from '../../member/platform/object_name.ts';
import type { MemberConfig } from '../../settings/member_config.ts';
import { versionedState } from '../../state/migrations.ts';
import { TABLES, type TableStore } from '../../state/store/table_store.ts';
import { type ProbeHost, probeAgain } from '../../storage/database_probe.ts';
import { MetaTable } from '../../storage/meta_table.ts';
import { versionedStorage } from '../../storage/migrations.ts';
import type { Sql } from '../../storage/sql.ts';
import { type Durability, SqlDisk } from '../../storage/sql_disk.ts';
import { SqlTableStore } from '../../storage/sql_table_store.ts';
import { findLimit, type Limit, makeRoomToStart } from './full_database.ts';

/**
 * Opens the database of a member or a replica, and fits the settings to its limit.
 * @throws Error when its rows do not have the current version
 */
export async function openDatabase(
  host: ProbeHost,
  name: string,
  configured: MemberConfig,
): Promise<{ disk: SqlDisk; limit: Limit }> {
  const { sql, storage } = host;
  const open = (limit: Limit) => {
    const disk = new SqlDisk(sql, storage, TABLES, limit.config.quotaBackendBytes, limit.bytesMax);
    makeRoomToStart(disk);
    return { disk, limit };
  };
  const found = findLimit(host, configured);
  // Without a pause, the reads below are shared with those of the caller.
  let opened = open(found instanceof Promise ? await found : found);
  // The rows that a full database has just dropped may have made room for a step.
  if (opened.limit.probed?.isConfirmed === false && sql.databaseBytes < opened.limit.bytesMax) {
    probeAgain(opened.disk.meta);
    opened = open(await findLimit(host, configured));
  }
  recordName(opened.disk.meta, name);
  return opened;
}

/** The parts with a version of their own. The state is read only once the storage is current. */
export interface VersionedParts {
  readonly storage: (sql: Sql, meta: MetaTable) => Versioned<Sql>;
  readonly state: (store: TableStore) => Versioned<TableStore>;
}

const PARTS: VersionedParts = { storage: versionedStorage, state: versionedState };

/**
 * Migrates the rows of an earlier release to the current versions. Each step is a transaction that
 * is durable before the next one begins: an interrupted migration resumes where it ended, and
 * memory holds only one step.
 */
export class DatabaseMigration {
  readonly #durability: Durability;
  readonly #meta: MetaTable;
  readonly #storage: Versioned<Sql>;
  readonly #openStore: () => SqlTableStore;
  readonly #parts: VersionedParts;
  #state: Versioned<TableStore> | null = null;

  constructor(sql: Sql, durability: Durability, parts: VersionedParts = PARTS) {
    const meta = new MetaTable(sql);
    this.#durability = durability;
    this.#meta = meta;
    this.#storage = parts.storage(sql, meta);
    this.#openStore = () => new SqlTableStore(sql, meta, TABLES);
    this.#parts = parts;
  }

  /** @throws Error when the rows cannot be migrated to the current versions */
  get isDue(): boolean {
    return this.#isOlder(this.#storage) || this.#isOlder(this.#stateRows);
  }

  /**
   * Migrates outside the start of the object, which the platform limits to 30 seconds, then ends
   * this instance. The next one opens the migrated database.
   */
  begin(object: Pick<DurableObjectState, 'abort'>, reportFailure: (reason: string) => void): void {
    const restart = () => object.abort('the data is migrated');
    inBackground(this.run().then(restart, (error: unknown) => reportFailure(messageOf(error))));
  }

  /** Returns when all steps are durable. */
  async run(): Promise<void> {
    this.#openStore().dropUnfinished();
    while (this.#step()) await this.#durability.sync();
    this.#meta.set('release', RELEASE);
    await this.#durability.sync();
  }

  #step(): boolean {
    return this.#durability.transactionSync(
      () => migrateStep(this.#storage) || migrateStep(this.#stateRows),
    );
  }

  get #stateRows(): Versioned<TableStore> {
    this.#state ??= this.#parts.state(this.#openStore());
    return this.#state;
  }

  #isOlder(versioned: Pick<Versioned<never>, 'record' | 'current' | 'migrations'>): boolean {
    const { version } = versioned.record.read();
    if (isReachable(version, versioned)) return version < versioned.current;
    throw new Error(schemaMismatch(version, versioned.current, this.#meta.text('release')) ?? '');
  }
}
