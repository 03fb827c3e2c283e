import { limits } from '../../../shared/config.ts';

/**
 * The ordered tables below the state machine: SQLite in a Durable Object (storage/), or a map in
 * memory for tests and the simulator. All calls are synchronous. The writes of a turn become
 * durable together.
 */

/**
 * kv: the latest version of each live key. dead: tombstones, until they are compacted. history: all
 * versions in revision order, packed. v2: the tree of the v2 API; kept: earlier rows that open
 * snapshots need. revision: time and user of each revision, packed. value: large versions, see
 * mvcc/large_values.ts. idempotency: the keys of recent writes, packed. deadline: when keys
 * expire, packed; only earlier releases write v2_kept and deadline_kept. Snapshots name a table by
 * its place in this list: add new ones at the end.
 */
export const TABLES = [
  'kv',
  'dead',
  'history',
  'lease',
  'alarm',
  'member',
  'meta',
  'auth',
  'token',
  'version',
  'v2',
  'v2_kept',
  'revision',
  'value',
  'idempotency',
  'seal',
  'subscription',
  'deadline',
  'deadline_kept',
  'kept',
] as const;
export type TableName = (typeof TABLES)[number];

export interface Row {
  readonly key: Uint8Array;
  readonly value: Uint8Array;
}

/** Keys from `start` up to but excluding `end`; null means no end. */
export interface KeyRange {
  readonly start: Uint8Array;
  readonly end: Uint8Array | null;
}

/** A limit that no table reaches. */
export const ALL_ROWS = 2 ** 31 - 1;

/** The first rows of a range. */
export interface Counted {
  readonly count: number;
  /** The key of the last one; null if there is none. */
  readonly last: Uint8Array | null;
}

/** The first and the last bytes of a row's value. Those of a short one overlap. */
export interface Ends {
  readonly head: Uint8Array;
  readonly tail: Uint8Array;
  readonly length: number;
}

/** Null: there is no such row. Undefined: it is too long, and was not read. */
export type ShortValue = Uint8Array | null | undefined;

export interface TableStore {
  /** The value as bytes that the caller may keep; null when there is no such row. */
  get(table: TableName, key: Uint8Array): Uint8Array | null;
  /** The values of several rows, in the order of the keys. @param bytesMax of each value */
  getAll(table: TableName, keys: readonly Uint8Array[], bytesMax?: number): ShortValue[];
  /** The same with only the ends of each value. One that is too long is null too. */
  getEnds(table: TableName, keys: readonly Uint8Array[], bytesMax?: number): (Ends | null)[];
  /**
   * Up to `limit` rows in key order, as a complete list: no cursor stays open.
   * @param bytesMax the list ends with the row that makes its keys and values this long
   */
  scan(
    table: TableName,
    range: KeyRange,
    limit: number,
    reverse?: boolean,
    bytesMax?: number,
  ): Row[];
  /** Counts up to `limit` rows without reading them. */
  countFirst(table: TableName, range: KeyRange, limit: number): Counted;
  /** Inserts or replaces rows; each counts as one row written. */
  put(table: TableName, rows: readonly Row[]): void;
  delete(table: TableName, keys: readonly Uint8Array[]): void;
  /** Empties a table without writing rows. */
  clear(table: TableName): void;
  /** The bytes in use, for quota and status. */
  sizeBytes(): number;
  /**
   * What the database can take before it is full. Below zero it uses its headroom, which is for the
   * work that empties it. No result may depend on this.
   */
  roomBytes(): number;

  /** The staging tables receive a snapshot while the live ones stay in use. */
  stagePut(table: TableName, rows: readonly Row[]): void;
  stageClear(): void;
  /** Replaces the live tables by the staged ones, which are empty afterwards. */
  stageInstall(): void;
}

export function bytesOf(rows: readonly Row[]): number {
  let bytes = 0;
  for (const { key, value } of rows) bytes += key.length + value.length;
  return bytes;
}

// The rest is for stores whose rows are in memory.

export function within(value: Uint8Array | null, bytesMax = Infinity): ShortValue {
  return value === null || value.length <= bytesMax ? value : undefined;
}

export function endsOf(value: ShortValue): Ends | null {
  if (!value) return null;
  return {
    head: value.slice(0, limits.valueHeadBytes),
    tail: value.slice(-limits.valueTailBytes),
    length: value.length,
  };
}

export function firstRows(rows: Row[], bytesMax = Infinity): Row[] {
  let bytes = 0;
  const last = rows.findIndex(({ key, value }) => {
    bytes += key.length + value.length;
    return bytes >= bytesMax;
  });
  return last < 0 ? rows : rows.slice(0, last + 1);
}

export function counted(rows: readonly Row[]): Counted {
  return { count: rows.length, last: rows.at(-1)?.key ?? null };
}
