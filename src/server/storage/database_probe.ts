import { limits } from '../../shared/config.ts';
import type { MetaTable } from './meta_table.ts';
import { Reserve } from './reserve.ts';
import type { Sql } from './sql.ts';
import type { Durability } from './sql_disk.ts';

/** The attempts at the next step of a probe, or {@link REFUSED}; 0 outside a probe. */
const ATTEMPTS_ROW = 'probeFailures';
const REFUSED = 1_000;
/** The size at which the database has been durable. */
const REACHED_ROW = 'probedBytes';
/** The size beyond which it has not, and the quota that was set then. */
const LIMIT_ROW = 'refusedBytes';
const SETTING_ROW = 'refusedQuota';

/**
 * The recorded limit of the Free plan, or null.
 * @param setting the quota that the operator has set, or 0. Another one may come with another plan.
 */
export function freePlanLimit(meta: MetaTable, setting: number): number | null {
  const isKnown =
    meta.number(ATTEMPTS_ROW) === REFUSED && (meta.number(SETTING_ROW) ?? 0) === setting;
  return isKnown ? (meta.number(LIMIT_ROW) ?? limits.freePlanBytes) : null;
}

/** Whether the database may be at the Free plan's limit, and knows of no room for an event. */
export function isNearFreePlan({ databaseBytes: bytes }: Sql, meta: MetaTable): boolean {
  return mayBeFreePlan(bytes) && bytes + limits.probeRoomBytes > (meta.number(REACHED_ROW) ?? 0);
}

/** Whether the database is, or has been, larger than the Free plan allows. */
export function exceedsFreePlan({ databaseBytes }: Sql, meta: MetaTable): boolean {
  return Math.max(databaseBytes, meta.number(REACHED_ROW) ?? 0) > limits.probeToBytes;
}

export function isProbing(meta: MetaTable): boolean {
  return attemptsIn(meta) > 0;
}

/**
 * Finds out whether the database can grow. No API tells its limit, and the platform refuses rows in
 * many words: at their statement, or at the commit by ending the instance. So the probe grows the
 * reserve step by step, and counts each attempt in a row that is durable before it. The limit is
 * the size at which all attempts have failed, while rows as large that needed no room were written.
 * @param setting records a limit of the Free plan, see {@link freePlanLimit}; null: no plan applies
 * @returns the limit; null if none is near
 */
export async function probe(
  sql: Sql,
  storage: Durability,
  meta: MetaTable,
  setting: number | null,
): Promise<number | null> {
  const wanted = Math.min(limits.probeBytes, limits.headroomShareMax * sql.databaseBytes);
  for (let failed = attemptsIn(meta); failed < limits.probeAttempts; failed = attemptsIn(meta)) {
    const reserve = new Reserve(sql, meta);
    // A database at its limit has room for the count only without the reserve.
    if (failed === 0) reserve.release();
    else reserve.rewrite();
    meta.set(ATTEMPTS_ROW, failed + 1);
    await storage.sync();
    try {
      while (reserve.bytes < wanted) {
        storage.transactionSync(() => {
          reserve.add();
          meta.set(ATTEMPTS_ROW, 1);
        });
        await storage.sync();
      }
    } catch {
      continue;
    }
    const reached = sql.databaseBytes;
    reserve.trim();
    meta.set(REACHED_ROW, reached);
    meta.set(ATTEMPTS_ROW, 0);
    return null;
  }
  const [limit, reserve] = [sql.databaseBytes, new Reserve(sql, meta)];
  // If no step at all was durable, the cause may be another one, and the next start asks again.
  const isPlan = setting !== null && reserve.bytes > 0 && mayBeFreePlan(limit);
  reserve.release();
  meta.set(ATTEMPTS_ROW, isPlan ? REFUSED : 0);
  if (!isPlan) return limit;
  meta.set(LIMIT_ROW, limit);
  meta.set(SETTING_ROW, setting);
  return limit;
}

function attemptsIn(meta: MetaTable): number {
  return (meta.number(ATTEMPTS_ROW) ?? 0) % REFUSED;
}

function mayBeFreePlan(bytes: number): boolean {
  return bytes >= limits.probeFromBytes && bytes <= limits.probeToBytes;
}
