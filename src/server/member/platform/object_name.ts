import { hasMetaTable, MetaTable } from '../../storage/meta_table.ts';
import type { Sql } from '../../storage/sql.ts';

/**
 * The platform does not pass an object's name when an alarm wakes it, as after a restart of all
 * members. The object therefore stores its name when it is first called by it.
 */
export const OBJECT_NAME_ROW = 'objectName';
/** The row with the definition of a named cluster. Without it the object belongs to none. */
export const DEFINITION_ROW = 'definition';

export function recordName(meta: MetaTable, name: string): void {
  if (meta.text(OBJECT_NAME_ROW) === null) meta.set(OBJECT_NAME_ROW, name);
}

/** The stored name; empty if the object was never called by name. */
export function recordedName(sql: Sql): string {
  return hasDatabase(sql) ? (new MetaTable(sql).text(OBJECT_NAME_ROW) ?? '') : '';
}

/** Whether the object has rows. It writes none, because the platform keeps an object with rows. */
export function hasDatabase(sql: Sql): boolean {
  return hasMetaTable(sql);
}
