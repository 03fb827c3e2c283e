import { limits } from '../../../shared/config.ts';
import { MalformedError } from '../../../shared/lib/binary.ts';
import { confStateOf } from '../../member/raft_node/conf_state.ts';
import type { MemberConfig } from '../../settings/member_config.ts';
import { isTornIn } from '../../state/migrations.ts';
import { StateMachine } from '../../state/state_machine.ts';
import { TABLES } from '../../state/store/table_store.ts';
import { freePlanLimit, nearbyLimit } from '../../storage/database_probe.ts';
import { MetaTable } from '../../storage/meta_table.ts';
import type { Sql } from '../../storage/sql.ts';
import type { Durability, SqlDisk } from '../../storage/sql_disk.ts';
import { SqlTableStore } from '../../storage/sql_table_store.ts';

/** The size at which the platform refuses rows, and the settings that suit it. */
export function findLimit(
  sql: Sql,
  storage: Durability,
  config: MemberConfig,
): { bytesMax: number; config: MemberConfig } {
  const setting = config.hasDefaultQuota ? 0 : config.quotaBackendBytes;
  // This is the scope of self-hosted members, whose disk may be full only for a while.
  const isSelfHosted = config.reclaimSpace === 'named';
  const planned = isSelfHosted ? null : freePlanLimit(sql, storage, setting);
  if (planned !== null) return { bytesMax: planned, config: onFreePlan(config) };
  // Any other limit may have ended the previous instance in the middle of a deletion.
  const isTorn = isTornIn(new SqlTableStore(sql, new MetaTable(sql), TABLES));
  const bytesMax = isTorn ? nearbyLimit(sql, storage) : null;
  const usual = isSelfHosted ? Number.POSITIVE_INFINITY : limits.paidPlanBytes;
  return { bytesMax: bytesMax ?? usual, config };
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
  if (disk.state.roomBytes() >= 0) return;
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
