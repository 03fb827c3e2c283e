import type { Sql } from './sql.ts';

/** Drops all tables of the member, but not those of the platform and of SQLite. */
export function dropTables(sql: Sql): void {
  const tables = sql.rows(
    "SELECT name FROM sqlite_master WHERE type = 'table' AND substr(name, 1, 4) <> '_cf_' " +
      "AND substr(name, 1, 7) <> 'sqlite_'",
  );
  for (const [name] of tables) sql.run(`DROP TABLE "${String(name)}"`);
}
