import { limits } from '../../../shared/config.ts';
import { must } from '../../../shared/lib/assert.ts';
import { MalformedError } from '../../../shared/lib/binary.ts';
import { ownBytes } from '../../../shared/lib/bytes.ts';
import type { Row, TableStore } from '../store/table_store.ts';
import type { KeyMeta } from './key_index.ts';
import { type KeyVersion, revisionOf } from './key_version.ts';
import { decodeRest, historyKey, isUnread } from './version_codec.ts';

/**
 * Rows of the table value have one exact number for a revision and a change in it. Transactions are
 * rarely longer, and only a restore that raises the revision reaches a higher one.
 */
const SUB_MAX = 1_023;
const REVISION_MAX = 2 ** 43 - 1;

/** Whether a version gets a row of its own, if members may have such rows. */
export function isLarge(payloadBytes: number, revision: number, sub: number): boolean {
  return payloadBytes >= limits.largeVersionBytes && sub <= SUB_MAX && revision <= REVISION_MAX;
}

/**
 * Large versions of keys. Each has a row in the table value, by its revision, and the tables kv and
 * history refer to it. So the member stores a large value once, where SQLite needs no further pages
 * for it, and removes it with its record in history.
 */
export class LargeValues {
  readonly #store: TableStore;
  readonly #isEnabled: () => boolean;
  /** Whether other rows may refer to the table, which earlier releases do not know. */
  exist: boolean;

  /** @param isEnabled whether all members know the table */
  constructor(store: TableStore, exist: boolean, isEnabled: () => boolean) {
    this.#store = store;
    this.exist = exist;
    this.#isEnabled = isEnabled;
  }

  /** Whether a new version gets a row there. */
  takes(payloadBytes: number, revision: number, sub: number): boolean {
    return isLarge(payloadBytes, revision, sub) && this.#isEnabled();
  }

  put(rows: readonly Row[]): void {
    if (rows.length === 0) return;
    this.exist = true;
    this.#store.put('value', rows);
  }

  /** The same versions, with what this table has of them. */
  read(versions: readonly KeyVersion[]): readonly KeyVersion[] {
    const unread = versions.filter(isUnread);
    if (unread.length === 0) return versions;
    const keys = unread.map((version) => historyKey(revisionOf(version)));
    const rows = this.#store.getAll('value', keys);
    let at = 0;
    return versions.map((version) => {
      return isUnread(version) ? completed(version, rows[at++] ?? null) : version;
    });
  }

  /** The version of a key at that place; null if it has no row in the table. */
  find(key: Uint8Array, { modRevision, sub }: KeyMeta): KeyVersion | null {
    const row = this.#store.get('value', historyKey({ revision: modRevision, sub }));
    return row && decodeRest({ key: ownBytes(key), modRevision, sub }, row);
  }

  readOne(version: KeyVersion): KeyVersion {
    return isUnread(version) ? must(this.read([version])[0], 'one version') : version;
  }
}

function completed(version: KeyVersion, row: Uint8Array | null): KeyVersion {
  if (row !== null) return decodeRest(version, row);
  const { modRevision, sub } = version;
  throw new MalformedError(`the table value has no row for revision ${modRevision}.${sub}`);
}
