import { EtcdError } from '../../shared/api/errors/error.ts';
import { spaceOf } from '../../shared/config/space/space_of.ts';
import { limits } from '../../shared/config.ts';
import { compareBytes, concatBytes, EMPTY_BYTES } from '../../shared/lib/bytes.ts';
import { ALL_KEYS, isInRange, keyAfter, prefixRange } from './mvcc/key_range.ts';
import type { SnapshotRow } from './snapshot.ts';
import type { GuardedStore } from './store/guarded_store.ts';
import { FIRST_PAGE_ROWS, readPage } from './store/row_cursor.ts';
import type { KeyRange, Row, TableName } from './store/table_store.ts';
import { ALL_ROWS, TABLES } from './store/table_store.ts';

/** The first byte of a saved row: whether the original row existed. */
const ABSENT = Uint8Array.of(0);
const PRESENT = 1;

/** Earlier releases may have left rows in the last two. */
const KEPT_TABLES = ['kept', 'v2_kept', 'deadline_kept'] as const;

interface Open {
  readonly number: number;
  hasKept: boolean;
  isCanceled: boolean;
  readonly onCancel: (() => void) | undefined;
  /** The rows that are still to be read. */
  readonly unread: Map<TableName, KeyRange>;
}

/** The rows of some tables as of the time when the snapshot was opened. */
export interface SnapshotOverlay {
  /** @throws EtcdError once it is canceled */
  rows(): Generator<SnapshotRow>;
  isCanceled(): boolean;
  close(): void;
}

/**
 * Snapshots of tables that may be larger than memory and keep no old versions. A snapshot is read
 * page by page while flushes continue. Before a flush changes a row that is still to be read, the
 * row is saved in the table kept, which overlays the current rows.
 */
export class SnapshotOverlays {
  readonly #store: GuardedStore;
  readonly #open = new Set<Open>();
  #number = 0;
  /** What was kept since the last look at the room of the database. */
  #keptBytes = 0;

  constructor(store: GuardedStore) {
    this.#store = store;
  }

  /** Opens a snapshot of the current rows. Everything must be flushed. */
  open(tables: readonly TableName[], range = ALL_KEYS, onCancel?: () => void): SnapshotOverlay {
    // An earlier instance may have left rows that no snapshot needs.
    this.#forgetKept();
    const unread = new Map(tables.map((table) => [table, range]));
    const snapshot: Open = {
      number: ++this.#number,
      unread,
      hasKept: false,
      isCanceled: false,
      onCancel,
    };
    this.#open.add(snapshot);
    this.#store.beforeChange = (table, keys) => this.#keep(table, keys);
    return {
      rows: () => this.#rows(snapshot),
      isCanceled: () => snapshot.isCanceled,
      close: () => {
        if (this.#open.delete(snapshot)) this.#forgetKept();
      },
    };
  }

  /** Another machine has the tables now, and perhaps snapshots whose saved rows must stay. */
  abandon(): void {
    this.#open.clear();
  }

  /** Ends all snapshots and drops their saved rows, because commands need the room. */
  cancel(): void {
    for (const snapshot of this.#open) {
      snapshot.isCanceled = true;
      snapshot.onCancel?.();
    }
    this.#open.clear();
    this.#forgetKept();
  }

  #forgetKept(): void {
    if (this.#open.size > 0) return;
    this.#store.beforeChange = null;
    this.#keptBytes = 0;
    for (const table of KEPT_TABLES) {
      if (this.#store.scan(table, ALL_KEYS, 1).length > 0) this.#store.clear(table);
    }
  }

  /** A running member clears only a table that fits in its memory. */
  #keep(table: TableName, keys?: readonly Uint8Array[]): void {
    const store = this.#store;
    for (const snapshot of this.#open) {
      const { number, unread } = snapshot;
      const range = unread.get(table);
      if (range === undefined) continue;
      for (const key of keys ?? store.scan(table, range, ALL_ROWS).map((row) => row.key)) {
        const name = keptKey(number, table, key);
        if (!isInRange(key, range) || store.get('kept', name) !== null) continue;
        const row = store.get(table, key);
        const value = row === null ? ABSENT : concatBytes([Uint8Array.of(PRESENT), row]);
        if (!this.#mayKeep(name.length + value.length)) return this.cancel();
        store.put('kept', [{ key: name, value }]);
        snapshot.hasKept = true;
      }
    }
  }

  #mayKeep(bytes: number): boolean {
    this.#keptBytes += bytes;
    if (this.#keptBytes < limits.fullKeptBytes) return true;
    this.#keptBytes = 0;
    return !spaceOf({ roomBytes: this.#store.roomBytes() }).isFull;
  }

  *#rows(snapshot: Open): Generator<SnapshotRow> {
    for (const table of snapshot.unread.keys()) yield* this.#rowsOf(snapshot, table);
  }

  *#rowsOf(snapshot: Open, table: TableName): Generator<SnapshotRow> {
    const { number, unread } = snapshot;
    const prefix = keptKey(number, table, EMPTY_BYTES);
    let pageRows = FIRST_PAGE_ROWS;
    for (let range = unread.get(table); range !== undefined; range = unread.get(table)) {
      if (snapshot.isCanceled) throw EtcdError.of('snapshotCanceled');
      const now = readPage(this.#store, table, range, pageRows);
      const start = keptKey(number, table, range.start);
      const end = range.end ? keptKey(number, table, range.end) : prefixRange(prefix).end;
      const saved = snapshot.hasKept
        ? readPage(this.#store, 'kept', { start, end }, pageRows)
        : null;
      const kept = saved?.rows.map(({ key, value }) => ({ key: key.slice(prefix.length), value }));
      const ends = [now.cutAt, saved?.cutAt?.slice(prefix.length)].flatMap((key) => key ?? []);
      const last = ends.sort(compareBytes)[0] ?? null;
      const rows = merged(now.rows, kept ?? []).filter(
        ({ key }) => last === null || compareBytes(key, last) <= 0,
      );
      if (last === null) unread.delete(table);
      else unread.set(table, { start: keyAfter(last), end: range.end });
      for (const row of rows) yield [table, row];
      if (last !== null && this.#store.budget.isSpent) yield null;
      pageRows = Math.min(...[now, saved].map((page) => (page?.cutAt ? page.nextRows : Infinity)));
    }
  }
}

/** Merges the rows: a saved row replaces the current one. */
function merged(now: readonly Row[], kept: readonly Row[]): Row[] {
  const rows: Row[] = [];
  let at = 0;
  for (const row of now) {
    for (; at < kept.length; at++) {
      const old = kept[at];
      if (old === undefined || compareBytes(old.key, row.key) >= 0) break;
      addOld(rows, old);
    }
    const old = kept[at];
    if (old !== undefined && compareBytes(old.key, row.key) === 0) {
      addOld(rows, old);
      at++;
    } else rows.push(row);
  }
  for (const old of kept.slice(at)) addOld(rows, old);
  return rows;
}

function addOld(rows: Row[], { key, value }: Row): void {
  if (value[0] === PRESENT) rows.push({ key, value: value.slice(1) });
}

function keptKey(number: number, table: TableName, key: Uint8Array): Uint8Array {
  const head = Uint8Array.of(0, 0, 0, 0, TABLES.indexOf(table));
  new DataView(head.buffer).setUint32(0, number);
  return concatBytes([head, key]);
}
