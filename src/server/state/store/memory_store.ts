import { bytesOfMapKey, mapKey } from '../../../shared/lib/bytes.ts';
import { lowerBound } from './binary_search.ts';
import type {
  Counted,
  Ends,
  KeyRange,
  Row,
  ShortValue,
  TableName,
  TableStore,
} from './table_store.ts';
import { endsOf, firstRows, within } from './table_store.ts';

interface MemoryTable {
  readonly rows: Map<string, Uint8Array>;
  /** The sorted keys; null if they must be sorted again. */
  order: string[] | null;
}

type Tables = Map<TableName, MemoryTable>;

/** The contents of a {@link MemoryTableStore} at some time. */
export interface MemoryStoreImage {
  readonly live: ReadonlyMap<TableName, MemoryTable>;
  readonly staged: ReadonlyMap<TableName, MemoryTable>;
}

/** Tables in memory. In the simulator, an image of them is what a crash leaves on disk. */
export class MemoryTableStore implements TableStore {
  #live: Tables = new Map();
  #staged: Tables = new Map();
  /** Tables shared with an image, copied before the next write. */
  #shared = new Set<MemoryTable>();
  #rowsWritten = 0;

  /** The rows that the platform would bill. */
  get rowsWritten(): number {
    return this.#rowsWritten;
  }

  get(table: TableName, key: Uint8Array): Uint8Array | null {
    return this.#live.get(table)?.rows.get(mapKey(key)) ?? null;
  }

  getAll(table: TableName, keys: readonly Uint8Array[], bytesMax?: number): ShortValue[] {
    return keys.map((key) => within(this.get(table, key), bytesMax));
  }

  getEnds(table: TableName, keys: readonly Uint8Array[], bytesMax?: number): (Ends | null)[] {
    return this.getAll(table, keys, bytesMax).map(endsOf);
  }

  scan(
    table: TableName,
    range: KeyRange,
    limit: number,
    reverse = false,
    bytesMax?: number,
  ): Row[] {
    const found = this.#live.get(table);
    if (found === undefined) return [];
    const { names, from, to } = span(found, range);
    const chosen = reverse
      ? names.slice(Math.max(from, to - limit), to).reverse()
      : names.slice(from, Math.min(to, from + limit));
    const rows: Row[] = [];
    for (const name of chosen) {
      const value = found.rows.get(name);
      if (value !== undefined) rows.push({ key: bytesOfMapKey(name), value });
    }
    return firstRows(rows, bytesMax);
  }

  count(table: TableName, range: KeyRange): number {
    const found = this.#live.get(table);
    if (found === undefined) return 0;
    const { from, to } = span(found, range);
    return to - from;
  }

  countFirst(table: TableName, range: KeyRange, limit: number): Counted {
    const found = this.#live.get(table);
    const { names, from, to } = found ? span(found, range) : { names: [], from: 0, to: 0 };
    const count = Math.min(limit, to - from);
    return { count, last: count > 0 ? bytesOfMapKey(names[from + count - 1] as string) : null };
  }

  put(table: TableName, rows: readonly Row[]): void {
    this.#rowsWritten += rows.length;
    this.#insert(this.#live, table, rows);
  }

  delete(table: TableName, keys: readonly Uint8Array[]): void {
    this.#rowsWritten += keys.length;
    const found = this.#writable(this.#live, table);
    for (const key of keys) if (found.rows.delete(mapKey(key))) found.order = null;
  }

  clear(table: TableName): void {
    this.#live.delete(table);
  }

  sizeBytes(): number {
    let bytes = 0;
    for (const { rows } of this.#live.values()) {
      for (const [name, value] of rows) bytes += name.length + value.length;
    }
    return bytes;
  }

  roomBytes(): number {
    return Number.POSITIVE_INFINITY;
  }

  stagePut(table: TableName, rows: readonly Row[]): void {
    this.#insert(this.#staged, table, rows);
  }

  stageClear(): void {
    this.#staged = new Map();
  }

  stageInstall(): void {
    this.#live = this.#staged;
    this.#staged = new Map();
  }

  /** A copy of the contents, made when a table is next written. */
  image(): MemoryStoreImage {
    for (const tables of [this.#live, this.#staged]) {
      for (const table of tables.values()) this.#shared.add(table);
    }
    return { live: new Map(this.#live), staged: new Map(this.#staged) };
  }

  restore({ live, staged }: MemoryStoreImage): void {
    this.#live = new Map(live);
    this.#staged = new Map(staged);
    this.#shared = new Set([...live.values(), ...staged.values()]);
  }

  #insert(tables: Tables, table: TableName, rows: readonly Row[]): void {
    const found = this.#writable(tables, table);
    for (const { key, value } of rows) {
      const name = mapKey(key);
      if (found.order !== null && !found.rows.has(name)) {
        const last = found.order.at(-1);
        if (last === undefined || name > last) found.order.push(name);
        else found.order = null;
      }
      found.rows.set(name, value.slice());
    }
  }

  #writable(tables: Tables, name: TableName): MemoryTable {
    const found = tables.get(name);
    if (found !== undefined && !this.#shared.has(found)) return found;
    const table: MemoryTable = { rows: new Map(found?.rows), order: found ? null : [] };
    tables.set(name, table);
    return table;
  }
}

function span(table: MemoryTable, { start, end }: KeyRange) {
  table.order ??= [...table.rows.keys()].sort((a, b) => (a < b ? -1 : 1));
  const names = table.order;
  const from = lowerBound(names, mapKey(start));
  const to = end === null ? names.length : lowerBound(names, mapKey(end));
  return { names, from, to: Math.max(from, to) };
}
