import { limits } from '../../shared/config.ts';
import { MetaTable } from './meta_table.ts';
import { Reserve } from './reserve.ts';
import type { Sql } from './sql.ts';

/** The prefix of the log's tables, so that the deletion of a cluster drops it with them. */
const TABLE = 'log_probe';
/** The probes that have begun and not ended, or {@link PASSED}. */
const FAILURES_ROW = 'probeFailures';
const PASSED = -1;

/**
 * Whether the platform limits the database to the 1 GB of the Free plan. No API tells that, and a
 * write beyond the limit may end the instance before it can record anything. So once the database
 * is near that size, a starting member records an attempt and then fills a table beyond the limit.
 * A member whose database has filled up starts again, and so gets here too.
 * @param sync resolves when all rows are durable
 * @throws Error if the platform refuses the rows; a later instance then has the result
 */
export async function hasSmallDatabase(sql: Sql, sync: () => Promise<void>): Promise<boolean> {
  const meta = new MetaTable(sql);
  const failures = meta.number(FAILURES_ROW) ?? 0;
  if (failures === PASSED) return false;
  if (failures > 0) sql.run(`DROP TABLE IF EXISTS ${TABLE}`);
  if (failures >= limits.probeFailuresMax) return true;
  if (failures === 0 && sql.databaseBytes < limits.probeFromBytes) return false;
  new Reserve(sql, meta).release();
  meta.set(FAILURES_ROW, failures + 1);
  sql.run(`CREATE TABLE IF NOT EXISTS ${TABLE} (at INTEGER PRIMARY KEY, body BLOB NOT NULL)`);
  const body = new Uint8Array(limits.reserveRowBytes);
  for (let at = 0; sql.databaseBytes < limits.probeToBytes; at++) {
    if (at % limits.probeRowsPerSync === 0) await sync();
    sql.run(`INSERT OR REPLACE INTO ${TABLE} VALUES (?, ?)`, at, body);
  }
  await sync();
  sql.run(`DROP TABLE IF EXISTS ${TABLE}`);
  meta.set(FAILURES_ROW, PASSED);
  return false;
}
