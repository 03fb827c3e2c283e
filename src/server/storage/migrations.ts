import type { Migration, Versioned } from '../../shared/lib/migration.ts';
import { type MetaTable, SCHEMA_VERSION } from './meta_table.ts';
import type { Sql } from './sql.ts';

/** In the order of versions. The first migration will produce version 3. */
const STORAGE_MIGRATIONS: readonly Migration<Sql>[] = [];

const PLACE = 'migrationPlace';

/** The tables of the storage, in any version. */
export function versionedStorage(
  sql: Sql,
  meta: MetaTable,
  migrations = STORAGE_MIGRATIONS,
  current = SCHEMA_VERSION,
): Versioned<Sql> {
  const record = {
    read: () => ({ version: meta.schemaVersion, place: meta.text(PLACE) }),
    write: (version: number, place: string | null) => {
      meta.set('schemaVersion', version);
      meta.set(PLACE, place);
    },
  };
  return { database: sql, record, migrations, current };
}
