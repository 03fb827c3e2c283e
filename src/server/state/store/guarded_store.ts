import { MalformedError } from '../../../shared/lib/binary.ts';
import { Budget, COUNTED_PER_ROW } from './budget.ts';
import type {
  Counted,
  Ends,
  KeyRange,
  Row,
  ShortValue,
  TableName,
  TableStore,
} from './table_store.ts';
import { bytesOf } from './table_store.ts';

/** The database has failed. Unlike an error of a command, this stops the member. */
export class StorageError extends Error {
  override readonly name = 'StorageError';
}

/** Whether the error shows a failure of the database, and not a mistake in a client's request. */
export function isDatabaseError(error: unknown): boolean {
  return error instanceof StorageError || error instanceof MalformedError;
}

/**
 * Charges all work of the store to a budget, and wraps its errors, so that they are never mistaken
 * for errors of a command. Damaged rows keep their own error, which the member records.
 */
export class GuardedStore implements TableStore {
  readonly budget = new Budget();
  /** Called before rows change; without keys, all rows of the table do. */
  beforeChange: ((table: TableName, keys?: readonly Uint8Array[]) => void) | null = null;
  readonly #store: TableStore;

  constructor(store: TableStore) {
    this.#store = store;
  }

  get(table: TableName, key: Uint8Array): Uint8Array | null {
    const value = guard(() => this.#store.get(table, key));
    this.budget.chargeRows(1, value?.length);
    return value;
  }

  getAll(table: TableName, keys: readonly Uint8Array[], bytesMax?: number): ShortValue[] {
    const values = guard(() => this.#store.getAll(table, keys, bytesMax));
    for (const value of values) this.budget.chargeRows(1, value?.length);
    return values;
  }

  getEnds(table: TableName, keys: readonly Uint8Array[], bytesMax?: number): (Ends | null)[] {
    const found = guard(() => this.#store.getEnds(table, keys, bytesMax));
    // SQLite walks all pages of the row, which takes half as long as to read it.
    for (const ends of found) this.budget.chargeRows(1, (ends?.length ?? 0) / 2);
    return found;
  }

  scan(
    table: TableName,
    range: KeyRange,
    limit: number,
    reverse?: boolean,
    bytesMax?: number,
  ): Row[] {
    const rows = guard(() => this.#store.scan(table, range, limit, reverse, bytesMax));
    this.#charge(rows);
    return rows;
  }

  countFirst(table: TableName, range: KeyRange, limit: number): Counted {
    const counted = guard(() => this.#store.countFirst(table, range, limit));
    this.budget.chargeRows(1 + counted.count / COUNTED_PER_ROW);
    return counted;
  }

  put(table: TableName, rows: readonly Row[]): void {
    this.beforeChange?.(
      table,
      rows.map(({ key }) => key),
    );
    guard(() => this.#store.put(table, rows));
    this.#charge(rows);
  }

  delete(table: TableName, keys: readonly Uint8Array[]): void {
    this.beforeChange?.(table, keys);
    // SQLite walks all pages of a large row to free them.
    const bytesBefore = table === 'value' ? this.sizeBytes() : 0;
    guard(() => this.#store.delete(table, keys));
    this.budget.chargeRows(keys.length, bytesBefore && Math.max(0, bytesBefore - this.sizeBytes()));
  }

  clear(table: TableName): void {
    this.beforeChange?.(table);
    guard(() => this.#store.clear(table));
  }

  sizeBytes(): number {
    return guard(() => this.#store.sizeBytes());
  }

  roomBytes(): number {
    return guard(() => this.#store.roomBytes());
  }

  stagePut(table: TableName, rows: readonly Row[]): void {
    guard(() => this.#store.stagePut(table, rows));
  }

  stageClear(): void {
    guard(() => this.#store.stageClear());
  }

  stageInstall(): void {
    guard(() => this.#store.stageInstall());
  }

  #charge(rows: readonly Row[]): void {
    this.budget.chargeRows(Math.max(1, rows.length), bytesOf(rows));
  }
}

function guard<T>(access: () => T): T {
  try {
    return access();
  } catch (error) {
    if (error instanceof MalformedError) throw error;
    throw new StorageError(`store: ${String(error)}`, { cause: error });
  }
}
