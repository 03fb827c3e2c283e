import { limits } from '../../../shared/config.ts';
import { MalformedError } from '../../../shared/lib/binary.ts';
import { confStateOf } from '../../member/raft_node/conf_state.ts';
import type { MemberConfig } from '../../settings/member_config.ts';
import { isTornIn } from '../../state/migrations.ts';
import { StateMachine } from '../../state/state_machine.ts';
import { TABLES } from '../../state/store/table_store.ts';
import { freePlanLimit, isNearFreePlan, isProbing, probe } from '../../storage/database_probe.ts';
import { MetaTable } from '../../storage/meta_table.ts';
import type { Sql } from '../../storage/sql.ts';
import type { Durability, SqlDisk } from '../../storage/sql_disk.ts';
import { SqlTableStore } from '../../storage/sql_table_store.ts';

/** The size at which the platform refuses rows, and the settings that suit it. */
interface Limit {
  readonly bytesMax: number;
  readonly config: MemberConfig;
}

/** @returns a promise only if the member must probe */
export function findLimit(
  sql: Sql,
  storage: Durability,
  config: MemberConfig,
): Limit | Promise<Limit> {
  const { isSelfHosted, hasDefaultQuota, quotaBackendBytes } = config;
  const meta = new MetaTable(sql);
  // A disk may be full only for a while.
  const setting = isSelfHosted ? null : hasDefaultQuota ? 0 : quotaBackendBytes;
  const usual = isSelfHosted ? Number.POSITIVE_INFINITY : limits.paidPlanBytes;
  const limitOf = (probed: number | null): Limit => {
    const planned = setting === null ? null : freePlanLimit(meta, setting);
    return { bytesMax: planned ?? probed ?? usual, config: planned ? onFreePlan(config) : config };
  };
  const known = limitOf(null);
  if (known.config.isOnFreePlan) return known;
  const isDue =
    isProbing(meta) ||
    (!isSelfHosted && isNearFreePlan(sql, meta)) ||
    // Any other limit may have ended the previous instance in the middle of a deletion.
    isTornIn(new SqlTableStore(sql, meta, TABLES));
  return isDue ? probe(sql, storage, meta, setting).then(limitOf) : known;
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
