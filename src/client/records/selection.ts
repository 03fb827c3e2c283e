import { compareBytes, concatBytes, utf8 } from '../../shared/lib/bytes.ts';
import { keyOfCursor, wrongCursor } from '../../shared/lib/cursor.ts';
import type { KeyValue } from '../index.ts';
import { type Definition, type Index, indexOf } from './collection.ts';
import {
  type Bounds,
  indexKey,
  indexRange,
  isIn,
  narrowed,
  type Range,
  recordKey,
  recordRange,
} from './keys.ts';
import type { Query } from './options.ts';
import type { Snapshot } from './snapshot.ts';
import { holds, type Version } from './version.ts';

/** A record at one of its places in a selection. */
export interface Entry {
  readonly key: Uint8Array;
  readonly id: string;
  readonly version: Version;
}

const successorOf = (key: Uint8Array) => concatBytes([key, Uint8Array.of(0)]);

/** The keys that a query selects, in its order: those of an index, or else those of the records. */
export class Selected {
  readonly of: Definition;
  readonly range: Range;
  readonly reverse: boolean;
  readonly #index: Index | null;
  /** Where a cursor may lie. A bound such as "an hour ago" moves between two pages. */
  readonly #unbounded: Range;

  constructor(of: Definition, query: Query) {
    const { equal = [] } = query;
    const index = query.index === undefined ? null : indexOf(of, query.index);
    if (!Array.isArray(equal) || (!index && equal.length > 0)) {
      throw new TypeError(
        "equal needs an index and an array, such as ['ann'] for an index on user and date",
      );
    }
    const rangeOf = (bounds: Bounds) =>
      index
        ? indexRange(indexKey(of.name, index.name, equal), equal.length > 0, bounds)
        : recordRange(of.name, bounds);
    this.of = of;
    this.range = rangeOf(query);
    this.reverse = Boolean(query.reverse);
    this.#index = index;
    this.#unbounded = rangeOf({ prefix: query.prefix });
  }

  /** @throws TypeError for the cursor of another index, order, `equal` or `prefix` */
  keyOf(cursor: string): Uint8Array {
    const key = keyOfCursor(cursor, this.reverse);
    if (isIn(this.#unbounded, key)) return key;
    throw wrongCursor();
  }

  /** The selected keys after the first one, up to and including the second. */
  between(after?: Uint8Array, last?: Uint8Array): Range {
    const [start, end] = this.reverse
      ? [last, after]
      : [after && successorOf(after), last && successorOf(last)];
    return narrowed(this.range, start, end);
  }

  compare(a: Uint8Array, b: Uint8Array): number {
    return this.reverse ? compareBytes(b, a) : compareBytes(a, b);
  }

  /** The id of the record that a selected key names. */
  idOf(kv: KeyValue): string {
    return this.#index ? kv.string() : kv.key.slice(recordKey(this.of.name, '').length);
  }

  /** Null if the key is stale. */
  async entryAt(snapshot: Snapshot, kv: KeyValue): Promise<Entry | null> {
    const id = this.idOf(kv);
    const version = await snapshot.version(this.of, id);
    if (!version || (this.#index && !holds(version, kv.key))) return null;
    return { key: kv.keyBytes, id, version };
  }

  /** The entries of these keys, without the stale ones. */
  async entriesAt(snapshot: Snapshot, kvs: readonly KeyValue[]): Promise<Entry[]> {
    const entries = await Promise.all(kvs.map((kv) => this.entryAt(snapshot, kv)));
    return entries.filter((entry) => entry !== null);
  }

  /** The entries that a record of the collection calls for. */
  entriesOf(id: string, version: Version, range = this.range): Entry[] {
    return [recordKey(this.of.name, id), ...version.entries.keys()]
      .map((key) => ({ key: utf8(key), id, version }))
      .filter(({ key }) => isIn(range, key));
  }
}
