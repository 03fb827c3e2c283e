import { MetaTable } from '../../storage/meta_table.ts';
import type { Sql } from '../../storage/sql.ts';
import { hasDatabase } from './object_name.ts';

/** The row with the usage that the platform bills, over all instances of the object. */
export const USAGE_ROW = 'usage';

export function recordUsage(sql: Sql, text: string): void {
  new MetaTable(sql).set(USAGE_ROW, text);
}

/** The recorded usage, or null. A new object stays empty: only the start of a member fills it. */
export function recordedUsage(sql: Sql): string | null {
  return hasDatabase(sql) ? new MetaTable(sql).text(USAGE_ROW) : null;
}
