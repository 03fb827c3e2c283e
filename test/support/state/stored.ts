import { readFileSync } from 'node:fs';
import { MemoryTableStore } from '../../../src/server/state/store/memory_store.ts';
import type { TableName } from '../../../src/server/state/store/table_store.ts';

/** The bytes that releases have stored. Never change them: add a file instead. */

type StoredRows = Readonly<Partial<Record<TableName, readonly (readonly [string, string])[]>>>;

export function storedRows(version: number): MemoryTableStore {
  const store = new MemoryTableStore();
  for (const [table, rows] of Object.entries(read<StoredRows>(`rows_version_${version}`))) {
    const decoded = rows.map(([key, value]) => ({ key: bytesOf(key), value: bytesOf(value) }));
    store.put(table as TableName, decoded);
  }
  return store;
}

export function storedSnapshot(version: number): Uint8Array[] {
  return read<string[]>(`snapshot_version_${version}`).map(bytesOf);
}

function read<T>(name: string): T {
  return JSON.parse(readFileSync(new URL(`./${name}.json`, import.meta.url), 'utf8'));
}

function bytesOf(base64: string): Uint8Array {
  return Buffer.from(base64, 'base64');
}
