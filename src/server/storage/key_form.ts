import { assert } from '../../shared/lib/assert.ts';
import { mapKey } from '../../shared/lib/bytes.ts';
import type { TableName } from '../state/store/table_store.ts';
import { blobOf, type SqlValue } from './sql.ts';

/** How the keys of a table are stored. */
export interface KeyForm {
  readonly columns: string;
  toSql(key: Uint8Array): SqlValue;
  fromSql(value: SqlValue | undefined): Uint8Array;
  /** Identifies the stored key in a Map. */
  nameOf(value: SqlValue): string | number;
}

/** A put writes one row, and the order of BLOBs is etcd's order of keys. */
const BLOBS: KeyForm = {
  columns: '(k BLOB PRIMARY KEY, v BLOB NOT NULL) WITHOUT ROWID',
  toSql: (key) => key,
  fromSql: blobOf,
  nameOf: (value) => mapKey(blobOf(value)),
};

/** The bytes of a revision and the number of a change in it, see state/mvcc/version_codec.ts. */
const REVISION_KEY_BYTES = 12;
const SUBS = 1_024;

/**
 * For the table of large values, whose keys are revisions. An ordinary table keeps rows of up to
 * 4,061 bytes in a page; one WITHOUT ROWID gives what exceeds 1,002 bytes whole pages.
 */
const REVISIONS: KeyForm = {
  columns: '(k INTEGER PRIMARY KEY, v BLOB NOT NULL)',
  toSql: (key) => {
    if (key.length === 0) return 0;
    const view = new DataView(key.buffer, key.byteOffset, key.length);
    const sub = view.getUint32(8);
    assert(sub < SUBS, `the change ${sub} of a revision is too far behind its start`);
    const number = Number(view.getBigUint64(0)) * SUBS + sub;
    return key.length > REVISION_KEY_BYTES ? number + 1 : number;
  },
  fromSql: (value) => {
    const key = new Uint8Array(REVISION_KEY_BYTES);
    const view = new DataView(key.buffer);
    view.setBigUint64(0, BigInt(Math.floor(Number(value) / SUBS)));
    view.setUint32(8, Number(value) % SUBS);
    return key;
  },
  nameOf: Number,
};

export function keyFormOf(table: TableName): KeyForm {
  return table === 'value' ? REVISIONS : BLOBS;
}
