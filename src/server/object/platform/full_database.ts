import { limits } from '../../../shared/config.ts';
import { MalformedError } from '../../../shared/lib/binary.ts';
import type { DatabaseLimit } from '../../member/environment.ts';
import { confStateOf } from '../../member/raft_node/conf_state.ts';
import type { MemberConfig } from '../../settings/member_config.ts';
import { isTornIn } from '../../state/migrations.ts';
import { StateMachine } from '../../state/state_machine.ts';
import { TABLES } from '../../state/store/table_store.ts';
import {
  freePlanLimit,
  isNearFreePlan,
  isProbing,
  type ProbedLimit,
  type ProbeHost,
  probe,
  probeAgain,
  probeReachBytes,
  recordedLimitMs,
} from '../../storage/database_probe.ts';
import { MetaTable } from '../../storage/meta_table.ts';
import type { SqlDisk } from '../../storage/sql_disk.ts';
import { SqlTableStore } from '../../storage/sql_table_store.ts';

/** The size at which the platform refuses rows, and the settings that suit it. */
export interface Limit {
  readonly bytesMax: number;
  readonly config: MemberConfig;
  /** Absent unless a probe has found the limit. It may be tried again from `untilMs` on. */
  readonly probed?: { readonly isConfirmed: boolean; readonly untilMs: number };
}

/** @returns a promise only if the member must probe */
export function findLimit(host: ProbeHost, config: MemberConfig): Limit | Promise<Limit> {
  const { sql } = host;
  const { isSelfHosted, hasDefaultQuota, quotaBackendBytes } = config;
  const meta = new MetaTable(sql);
  // A disk may be full only for a while.
  const setting = isSelfHosted ? null : hasDefaultQuota ? 0 : quotaBackendBytes;
  const limitOf = (found: ProbedLimit | null): Limit => {
    const planned = setting === null ? null : freePlanLimit(meta, setting);
    if (planned !== null) {
      const probed = { isConfirmed: true, untilMs: recordedLimitMs(meta) + limits.recordedLimitMs };
      return { bytesMax: planned, config: onFreePlan(config), probed };
    }
    if (found === null) return { bytesMax: isSelfHosted ? Infinity : limits.paidPlanBytes, config };
    const { bytes, isConfirmed } = found;
    const lastsMs = isConfirmed ? limits.unrecordedLimitMs : limits.unconfirmedLimitMs;
    return { bytesMax: bytes, config, probed: { isConfirmed, untilMs: Date.now() + lastsMs } };
  };
  const known = limitOf(null);
  if (known.config.isOnFreePlan) return known;
  const isDue =
    isProbing(meta) ||
    (!isSelfHosted && isNearFreePlan(sql, meta)) ||
    // Any other limit may have ended the previous instance in the middle of a deletion.
    isTornIn(new SqlTableStore(sql, meta, TABLES));
  return isDue ? probe(host, meta, setting).then(limitOf) : known;
}

/** A limit that a probe has found, as a running member sees it. */
export function doubtedLimit(
  { bytesMax, config, probed }: Limit,
  { sql, restart }: Pick<ProbeHost, 'sql'> & { readonly restart: (reason: string) => void },
): DatabaseLimit | undefined {
  if (probed === undefined) return undefined;
  let isEnding = false;
  const retry = (): void => {
    const { databaseBytes } = sql;
    // A probe that ends below the limit would forget a true plan.
    const isFar = config.isOnFreePlan && databaseBytes + probeReachBytes(databaseBytes) <= bytesMax;
    if (isEnding || isFar || Date.now() < probed.untilMs) return;
    isEnding = true;
    probeAgain(new MetaTable(sql));
    restart('the member tries the limit of its database again');
  };
  return { isConfirmed: () => probed.isConfirmed && !isEnding, retry };
}

function onFreePlan(config: MemberConfig): MemberConfig {
  const isAutomatic = config.hasDefaultQuota && config.reclaimSpace === 'all';
  if (!isAutomatic) return { ...config, isOnFreePlan: true };
  const isAlone = config.members.length === 1 && !config.joining;
  const quotaBackendBytes = isAlone ? limits.freePlanQuotaBytes : limits.freePlanPeersQuotaBytes;
  const quotaNotice = `the platform allows this database 1 GB, as on the Free plan: the quota is ${quotaBackendBytes} bytes until ETCD_QUOTA_BACKEND_BYTES is set`;
  return { ...config, quotaBackendBytes, quotaNotice, isOnFreePlan: true };
}

/**
 * Drops what a full database can do without, before the instance writes its first row. The previous
 * one may have left no room at all.
 */
export function makeRoomToStart(disk: SqlDisk): void {
  if (!disk.isFull) return;
  try {
    const machine = new StateMachine(disk.state);
    machine.dropSpareRows();
    const { all, confIndex } = machine.membership;
    disk.shortenLog(machine.appliedIndex, confIndex, confStateOf(all));
  } catch (error) {
    // Damage must not prevent a restore. A member that starts finds it again.
    if (!(error instanceof MalformedError)) throw error;
  }
}
