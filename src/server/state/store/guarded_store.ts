import { MalformedError } from '../../../shared/lib/binary.ts';
import type { KeyRange, Row, TableName, TableStore } from './table_store.ts';

/** The database has failed. Unlike an error of a command, this stops the member. */
export class StorageError extends Error {
  override readonly name = 'StorageError';
}

/**
 * Wraps errors of the store, so that they are never mistaken for errors of a command. Damaged rows
 * keep their own error, which the member records.
 */
export class GuardedStore implements TableStore {
  readonly #store: TableStore;

  constructor(store: TableStore) {
    this.#store = store;
  }

  get(table: TableName, key: Uint8Array): Uint8Array | null {
    return guard(() => this.#store.get(table, key));
  }

  getAll(table: TableName, keys: readonly Uint8Array[]): (Uint8Array | null)[] {
    return guard(() => this.#store.getAll(table, keys));
  }

  scan(table: TableName, range: KeyRange, limit: number, reverse?: boolean): Row[] {
    return guard(() => this.#store.scan(table, range, limit, reverse));
  }

  count(table: TableName, range: KeyRange): number {
    return guard(() => this.#store.count(table, range));
  }

  put(table: TableName, rows: readonly Row[]): void {
    guard(() => this.#store.put(table, rows));
  }

  delete(table: TableName, keys: readonly Uint8Array[]): void {
    guard(() => this.#store.delete(table, keys));
  }

  clear(table: TableName): void {
    guard(() => this.#store.clear(table));
  }

  sizeBytes(): number {
    return guard(() => this.#store.sizeBytes());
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
}

function guard<T>(access: () => T): T {
  try {
    return access();
  } catch (error) {
    if (error instanceof MalformedError) throw error;
    throw new StorageError(`store: ${String(error)}`, { cause: error });
  }
}
