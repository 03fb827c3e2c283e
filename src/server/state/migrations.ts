import { BinaryReader, BinaryWriter } from '../../shared/lib/binary.ts';
import { textOf, utf8 } from '../../shared/lib/bytes.ts';
import type { Migration, Versioned, VersionRecord } from '../../shared/lib/migration.ts';
import { META_KEY } from './meta.ts';
import { knownVersion, STATE_SCHEMA_VERSION, UNFINISHED_VERSION } from './schema.ts';
import type { TableStore } from './store/table_store.ts';

/**
 * In the order of versions. The first migration will produce version 6. Versions 2 to 5 are all
 * current: see schema.ts.
 */
export const STATE_MIGRATIONS: readonly Migration<TableStore>[] = [];

/** The key of the position of an unfinished migration, in the table meta. */
const PLACE_KEY = utf8('migration');

/** The rows of the state, in any version. */
export function versionedState(
  store: TableStore,
  migrations = STATE_MIGRATIONS,
  current = knownVersion(versionIn(store) ?? STATE_SCHEMA_VERSION),
): Versioned<TableStore> {
  return { database: store, record: recordIn(store, current), migrations, current };
}

/** Whether the rows have a part of an entry. It decodes nothing else, which may be damaged. */
export function isTornIn(store: TableStore): boolean {
  return versionIn(store) === UNFINISHED_VERSION;
}

/** Null for an empty store. */
function versionIn(store: TableStore): number | null {
  const row = store.get('meta', META_KEY);
  return row === null ? null : new BinaryReader(row).varint();
}

/** The version is the first number of the state's meta row. A migration may change the rest. */
function recordIn(store: TableStore, current: number): VersionRecord {
  return {
    read: () => {
      const place = store.get('meta', PLACE_KEY);
      return { version: versionIn(store) ?? current, place: place === null ? null : textOf(place) };
    },
    write: (version, place) => {
      const row = store.get('meta', META_KEY);
      if (row !== null) {
        const reader = new BinaryReader(row);
        reader.varint();
        const value = new BinaryWriter(row.length + 8).varint(version);
        store.put('meta', [
          { key: META_KEY, value: value.raw(row.subarray(reader.offset)).finish() },
        ]);
      }
      if (place === null) store.delete('meta', [PLACE_KEY]);
      else store.put('meta', [{ key: PLACE_KEY, value: utf8(place) }]);
    },
  };
}
