import { limits } from '../../../shared/config.ts';
import { MalformedError } from '../../../shared/lib/binary.ts';
import { ownBytes } from '../../../shared/lib/bytes.ts';
import { READ_AHEAD_ROWS, readAheadBytes } from '../store/read_ahead.ts';
import type { Row, TableStore } from '../store/table_store.ts';
import { keyAfter } from './key_range.ts';
import { type KeyVersion, type Need, type Revision, revisionOf } from './key_version.ts';
import { decodeEnds, decodeRest, historyKey, lacks, unreadVersion } from './version_codec.ts';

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

  /** The version with what the reader needs of it. */
  read(version: KeyVersion, need: Need = 'value'): KeyVersion {
    if (!lacks(version, need)) return version;
    const [found] = this.#readAll([version], need);
    if (found) return found;
    const { modRevision, sub } = version;
    throw new MalformedError(`the table value has no row for revision ${modRevision}.${sub}`);
  }

  /** The version of a key at that place; null if it has no row in the table. */
  find(key: Uint8Array, place: Revision, need: Need = 'value'): KeyVersion | null {
    if (!this.exist || place.sub > SUB_MAX || place.revision > REVISION_MAX) return null;
    const unread = unreadVersion(ownBytes(key), place);
    if (need !== 'key') return this.#readAll([unread], need)[0] ?? null;
    const start = historyKey(place);
    return this.#store.countFirst('value', { start, end: keyAfter(start) }, 1).count
      ? unread
      : null;
  }

  /**
   * For a caller that reads these versions in their order. It reads several in one statement while
   * they prove short, because a statement costs more than a short row.
   * @param needOf is asked again when it is the turn of a version
   */
  reader(versions: readonly KeyVersion[], needOf: (version: KeyVersion) => Need) {
    const ahead = new Map<KeyVersion, KeyVersion>();
    let [at, count] = [0, 1];
    return (version: KeyVersion): KeyVersion => {
      const need = version.isApart ? needOf(version) : 'key';
      if (!lacks(version, need)) return version;
      if (count > 1 && !ahead.has(version)) {
        at = Math.max(at, versions.indexOf(version, at));
        const isAlike = (each: KeyVersion) => lacks(each, need) && needOf(each) === need;
        const next = versions[at] === version ? versions.slice(at, at + count).filter(isAlike) : [];
        const found = this.#readAll(next, need, readAheadBytes());
        ahead.clear();
        for (const [i, each] of next.entries()) ahead.set(each, found[i] ?? each);
      }
      const read = this.read(ahead.get(version) ?? version, need);
      count = read.payloadBytes > readAheadBytes() ? 1 : Math.min(2 * count, READ_AHEAD_ROWS);
      return read;
    };
  }

  #readAll(versions: readonly KeyVersion[], need: Need, bytesMax?: number): (KeyVersion | null)[] {
    const keys = versions.map((version) => historyKey(revisionOf(version)));
    const versionOf = (i: number) => versions[i] as KeyVersion;
    return need === 'value'
      ? this.#store
          .getAll('value', keys, bytesMax)
          .map((row, i) => (row ? decodeRest(versionOf(i), row) : null))
      : this.#store
          .getEnds('value', keys, bytesMax)
          .map((ends, i) => ends && decodeEnds(versionOf(i), ends));
  }
}
