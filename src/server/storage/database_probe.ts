import { limits } from '../../shared/config.ts';
import { messageOf } from '../../shared/lib/error.ts';
import { MetaTable } from './meta_table.ts';
import { Reserve } from './reserve.ts';
import type { Sql } from './sql.ts';

const TABLE = 'log_probe';
/**
 * Earlier releases count unfinished probes in this row, up to two, which proves nothing. They read
 * {@link REFUSED} as a small database too.
 */
const RESULT_ROW = 'probeFailures';
const REFUSED = 1_000;
/** The size to which the platform has let the database grow. */
const REACHED_ROW = 'probedBytes';
/** The size at which it has refused rows, and the quota that was set then. */
const LIMIT_ROW = 'refusedBytes';
const SETTING_ROW = 'refusedQuota';

interface Transactions {
  transactionSync<T>(body: () => T): T;
}

/**
 * The database's limit if it is the 1 GB of the Free plan; else null. No API tells that, and an
 * ordinary write beyond the limit ends the instance before it can record anything. So a member that
 * starts near that size checks that there is room for its next writes. Only a refusal counts.
 * @param setting the quota that the operator has set, or 0. Another one may come with another plan.
 */
export function freePlanLimit(sql: Sql, storage: Transactions, setting: number): number | null {
  const meta = new MetaTable(sql);
  const result = meta.number(RESULT_ROW) ?? 0;
  if (result === REFUSED && (meta.number(SETTING_ROW) ?? 0) === setting) {
    return meta.number(LIMIT_ROW) ?? limits.freePlanBytes;
  }
  if (result > 0 && result !== REFUSED) {
    sql.run(`DROP TABLE IF EXISTS ${TABLE}`);
    meta.set(RESULT_ROW, 0);
  }
  const bytes = sql.databaseBytes;
  if (bytes < limits.probeFromBytes || bytes > limits.probeToBytes) return null;
  if (bytes + limits.probeRoomBytes <= (meta.number(REACHED_ROW) ?? 0)) return null;
  const target = bytes + limits.probeBytes;
  const outcome = tryToGrow(sql, storage, target);
  if (outcome === 'grown') meta.set(REACHED_ROW, target);
  if (typeof outcome !== 'number') return null;
  new Reserve(sql, meta).release();
  meta.set(RESULT_ROW, REFUSED);
  meta.set(LIMIT_ROW, outcome);
  meta.set(SETTING_ROW, setting);
  return outcome;
}

/** The last bytes of a database of this size, which are for the work that empties it. */
export function headroomOf(bytes: number): number {
  return Math.min(limits.headroomBytes, limits.headroomShareMax * bytes);
}

/** The limit of a database of any size, if less than its headroom is left; else null. */
export function nearbyLimit(sql: Sql, storage: Transactions): number | null {
  const bytes = sql.databaseBytes;
  const outcome = tryToGrow(sql, storage, bytes + headroomOf(bytes));
  return typeof outcome === 'number' ? outcome : null;
}

/**
 * Rolls its rows back, so the storage has nothing to confirm and the member waits for nothing.
 * @returns after a refusal, the size that the database had reached
 */
function tryToGrow(sql: Sql, storage: Transactions, bytes: number): 'grown' | 'failed' | number {
  const body = new Uint8Array(limits.reserveRowBytes / 2);
  const grown = new Error('the probe is over');
  let reached = sql.databaseBytes;
  try {
    return storage.transactionSync(() => {
      sql.run(`CREATE TABLE IF NOT EXISTS ${TABLE} (at INTEGER PRIMARY KEY, body BLOB NOT NULL)`);
      for (let at = 0; reached < bytes; at += 2) {
        // With two rows, SQLite keeps a statement journal, and a refusal ends only the statement.
        // With one, it rolls back the whole transaction, for which the platform ends the instance.
        sql.run(`INSERT INTO ${TABLE} VALUES (?, ?), (?, ?)`, at, body, at + 1, body);
        reached = sql.databaseBytes;
      }
      throw grown;
    });
  } catch (error) {
    if (error === grown) return 'grown';
    return messageOf(error).includes('SQLITE_FULL') ? reached : 'failed';
  }
}
