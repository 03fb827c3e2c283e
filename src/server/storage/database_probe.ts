import { limits } from '../../shared/config.ts';
import { messageOf } from '../../shared/lib/error.ts';
import { MetaTable } from './meta_table.ts';
import { Reserve } from './reserve.ts';
import type { Sql } from './sql.ts';
import type { Durability } from './sql_disk.ts';

const TABLE = 'log_probe';
/**
 * Earlier releases count unfinished probes in this row, up to two, which proves nothing. They read
 * {@link REFUSED} as a small database too.
 */
const RESULT_ROW = 'probeFailures';
const REFUSED = 1_000;
/** The size to which the platform has let the database grow. */
const REACHED_ROW = 'probedBytes';

type Transactions = Pick<Durability, 'transactionSync'>;

/**
 * Whether the platform limits the database to the 1 GB of the Free plan. No API tells that, and an
 * ordinary write beyond the limit ends the instance before it can record anything. So a member that
 * starts near that size checks that there is room for its next writes. Only a refusal counts.
 */
export function hasSmallDatabase(sql: Sql, storage: Transactions): boolean {
  const meta = new MetaTable(sql);
  const result = meta.number(RESULT_ROW) ?? 0;
  if (result === REFUSED) return true;
  if (result > 0) {
    sql.run(`DROP TABLE IF EXISTS ${TABLE}`);
    meta.set(RESULT_ROW, 0);
  }
  const bytes = sql.databaseBytes;
  if (bytes < limits.probeFromBytes || bytes > limits.probeToBytes) return false;
  if (bytes + limits.probeRoomBytes <= (meta.number(REACHED_ROW) ?? 0)) return false;
  const target = bytes + limits.probeBytes;
  const outcome = tryToGrow(sql, storage, target);
  if (outcome === 'grown') meta.set(REACHED_ROW, target);
  if (outcome !== 'refused') return false;
  new Reserve(sql, meta).release();
  meta.set(RESULT_ROW, REFUSED);
  return true;
}

/** Rolls its rows back, so the storage has nothing to confirm and the member waits for nothing. */
function tryToGrow(sql: Sql, storage: Transactions, bytes: number): 'grown' | 'refused' | 'failed' {
  const body = new Uint8Array(limits.reserveRowBytes / 2);
  const grown = new Error('the probe is over');
  try {
    return storage.transactionSync(() => {
      sql.run(`CREATE TABLE IF NOT EXISTS ${TABLE} (at INTEGER PRIMARY KEY, body BLOB NOT NULL)`);
      for (let at = 0; sql.databaseBytes < bytes; at += 2) {
        // With two rows, SQLite keeps a statement journal, and a refusal ends only the statement.
        // With one, it rolls back the whole transaction, for which the platform ends the instance.
        sql.run(`INSERT INTO ${TABLE} VALUES (?, ?), (?, ?)`, at, body, at + 1, body);
      }
      throw grown;
    });
  } catch (error) {
    if (error === grown) return 'grown';
    return messageOf(error).includes('SQLITE_FULL') ? 'refused' : 'failed';
  }
}
