import { limits } from '../../shared/config.ts';
import type { MetaTable } from './meta_table.ts';
import { Reserve } from './reserve.ts';
import type { Sql } from './sql.ts';
import type { Durability } from './sql_disk.ts';

/** The attempts at the next step of a probe, or {@link REFUSED}; 0 outside a probe. */
const ATTEMPTS_ROW = 'probeFailures';
const REFUSED = 1_000;
/** The next probe begins from the start. Earlier releases read it as one attempt. */
const ANEW = REFUSED + 1;
/** The size at which the database has been durable. */
const REACHED_ROW = 'probedBytes';
/** The size beyond which it has not, and the quota that was set then. */
const LIMIT_ROW = 'refusedBytes';
const SETTING_ROW = 'refusedQuota';
const TIME_ROW = 'refusedMs';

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

/** When a probe has found the recorded limit. Releases before 0.6.0 recorded no time. */
export function recordedLimitMs(meta: MetaTable): number {
  return meta.number(TIME_ROW) ?? 0;
}

/** Forgets the limit, and makes the next instance probe. */
export function probeAgain(meta: MetaTable): void {
  meta.set(ATTEMPTS_ROW, ANEW);
}

/** How far a probe lets a database of this size grow. */
export function probeReachBytes(databaseBytes: number): number {
  return Math.min(limits.probeBytes, 2 * limits.headroomShareMax * databaseBytes);
}

/** What a probe needs of its object. */
export interface ProbeHost {
  readonly sql: Sql;
  readonly storage: Durability;
  sleep(ms: number): Promise<void>;
  wallClockMs(): number;
}

export interface ProbedLimit {
  readonly bytes: number;
  /** False if no step was durable: a fault that lets no row pass looks the same. */
  readonly isConfirmed: boolean;
}

/**
 * Finds out whether the database can grow. No API tells its limit, and the platform refuses rows in
 * many words: at their statement, or at the commit by ending the instance. So the probe grows the
 * reserve step by step, and counts each attempt in a row that is durable before it. The limit is
 * the size at which all attempts have failed, with a pause and a control before each repetition.
 * @param setting records a limit of the Free plan, see {@link freePlanLimit}; null: no plan applies
 * @returns the limit; null if none is near
 */
export async function probe(
  host: ProbeHost,
  meta: MetaTable,
  setting: number | null,
): Promise<ProbedLimit | null> {
  const { sql } = host;
  if (attemptsIn(meta) === 0 || meta.number(ATTEMPTS_ROW) === ANEW) {
    // A database at its limit has room for the count only without the reserve.
    new Reserve(sql, meta).release();
    meta.set(ATTEMPTS_ROW, 0);
  }
  while (attemptsIn(meta) < limits.probeAttempts) {
    if (await attempt(host, meta)) return null;
  }
  const [bytes, reserve] = [sql.databaseBytes, new Reserve(sql, meta)];
  const isConfirmed = reserve.bytes > 0;
  const isPlan = setting !== null && isConfirmed && mayBeFreePlan(bytes);
  reserve.release();
  meta.set(ATTEMPTS_ROW, isPlan ? REFUSED : 0);
  if (isPlan) {
    meta.set(LIMIT_ROW, bytes);
    meta.set(SETTING_ROW, setting);
    meta.set(TIME_ROW, host.wallClockMs());
  }
  return { bytes, isConfirmed };
}

/** @returns false if a step has failed, and nothing shows that to be a fault */
async function attempt(host: ProbeHost, meta: MetaTable): Promise<boolean> {
  const { sql, storage } = host;
  const failed = attemptsIn(meta);
  let reserve = new Reserve(sql, meta);
  // Without a large step there is no control for one. Small steps find less room, or pass it.
  const isFine = failed > 0 && reserve.bytes < limits.reserveRowBytes;
  const stepBytes = limits.reserveRowBytes * (isFine ? limits.probeFineShare : 1);
  if (failed > 0 && !(await passesControl(host, meta, stepBytes))) {
    reserve.release();
    meta.set(ATTEMPTS_ROW, 0);
    return true;
  }
  meta.set(ATTEMPTS_ROW, failed + 1);
  await storage.sync();
  const wanted = isFine ? limits.reserveRowBytes : probeReachBytes(sql.databaseBytes);
  for (let errors = 0; reserve.bytes < wanted; ) {
    try {
      storage.transactionSync(() => {
        reserve.add(stepBytes);
        meta.set(ATTEMPTS_ROW, 1);
      });
      await storage.sync();
      errors = 0;
    } catch {
      if (++errors === limits.probeErrors) return false;
      reserve = new Reserve(sql, meta);
    }
  }
  const reached = sql.databaseBytes;
  if (isFine) reserve.release();
  else reserve.trim();
  meta.set(REACHED_ROW, reached);
  meta.set(ATTEMPTS_ROW, 0);
  return true;
}

/** Rows as large as a step that need no room must all pass, or its failures prove nothing. */
async function passesControl(host: ProbeHost, meta: MetaTable, bytes: number): Promise<boolean> {
  const { sql, storage, sleep } = host;
  const reserve = new Reserve(sql, meta);
  // For the case that one of them ends the instance.
  probeAgain(meta);
  await storage.sync();
  await sleep(limits.probePauseMs);
  try {
    for (let i = 0; i < limits.probeControls && reserve.bytes > 0; i++) {
      reserve.rewrite(bytes);
      await storage.sync();
    }
    return true;
  } catch {
    return false;
  }
}

function attemptsIn(meta: MetaTable): number {
  return (meta.number(ATTEMPTS_ROW) ?? 0) % REFUSED;
}

function mayBeFreePlan(bytes: number): boolean {
  return bytes >= limits.probeFromBytes && bytes <= limits.probeToBytes;
}
