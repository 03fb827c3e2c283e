import { defaults } from '../../shared/config.ts';
import { type EnvReader, SettingsError } from '../../shared/lib/env_reader.ts';
import { hintOf } from '../../shared/lib/values.ts';
import {
  AUTO_COMPACTION_MODES,
  type AutoCompactionPlan,
  autoCompactionPlan,
} from './auto_compaction_plan.ts';
import type { FeatureGates } from './feature_gates.ts';
import { quotaPlan } from './quota_plan.ts';

const RECLAIM_SCOPES = ['all', 'named', 'none'] as const;

/** The variables of quota, compaction and corruption checks. */
export interface MaintenanceEnv {
  readonly ETCD_QUOTA_BACKEND_BYTES?: string;
  readonly ETCD_AUTO_COMPACTION_MODE?: string;
  readonly ETCD_AUTO_COMPACTION_RETENTION?: string;
  readonly EDGETCD_RECLAIM_SPACE?: string;
  /** The name up to etcd 3.5, and the one since 3.6. */
  readonly ETCD_EXPERIMENTAL_CORRUPT_CHECK_TIME?: string;
  readonly ETCD_CORRUPT_CHECK_TIME?: string;
  readonly ETCD_EXPERIMENTAL_INITIAL_CORRUPT_CHECK?: string;
  /** Since etcd 3.6: `InitialCorruptCheck=true`. */
  readonly ETCD_FEATURE_GATES?: string;
  readonly EDGETCD_BACKUP_INTERVAL?: string;
  readonly EDGETCD_BACKUP_RETENTION?: string;
  readonly EDGETCD_FEATURE_DELAY?: string;
  readonly EDGETCD_MIN_FEATURE_LEVEL?: string;
  /** Only commands that open a data directory set it: the member serves only the operator. */
  readonly EDGETCD_RESTORE?: string;
  /** Only the supervisor sets it. */
  readonly EDGETCD_SELF_HOSTED?: string;
}

export interface MaintenanceConfig {
  /** The effective limit on the size of the state. */
  readonly quotaBackendBytes: number;
  readonly quotaNotice: string | null;
  /** No variable has set the quota, so the size that the platform allows may lower it. */
  readonly hasDefaultQuota: boolean;
  /** The quota is that of the Free plan's smaller database. */
  readonly isOnFreePlan: boolean;
  /** The database is on a disk, and no plan limits it. */
  readonly isSelfHosted: boolean;
  /** The clusters that drop history when they are full, and disarm NOSPACE when they have room. */
  readonly reclaimSpace: (typeof RECLAIM_SCOPES)[number];
  /** Null if it is off. */
  readonly autoCompaction: AutoCompactionPlan | null;
  /** Whether the operator has chosen a retention, also that of all versions. */
  readonly hasRetention: boolean;
  /** The operator has chosen to keep all versions. */
  readonly keepsHistory: boolean;
  /** The interval between two comparisons of all keys; 0: never. */
  readonly corruptCheckMs: number;
  readonly initialCorruptCheck: boolean;
  /** The interval between backups to the bucket of the deployment; 0: never. */
  readonly backupIntervalMs: number;
  /** How long such a backup is kept. */
  readonly backupRetentionMs: number;
  /** How long the member runs a release before it accepts the features of that release. */
  readonly featureDelayMs: number;
  /** Only a delay that the operator has set applies to a new deployment too. */
  readonly hasDefaultFeatureDelay: boolean;
  /** No release below this level will run the deployment again, so these features need no delay. */
  readonly minFeatureLevel: number;
  readonly restore: boolean;
}

/** @throws SettingsError */
export function maintenanceConfig(
  read: EnvReader<keyof MaintenanceEnv>,
  gates: FeatureGates,
): MaintenanceConfig {
  const configured = read.number('ETCD_QUOTA_BACKEND_BYTES', 0, Number.MIN_SAFE_INTEGER);
  const quota = quotaPlan(configured, defaults.quotaBackendBytes);
  const older = read.durationMs('ETCD_EXPERIMENTAL_CORRUPT_CHECK_TIME', defaults.corruptCheckMs);
  const plan = read.attempt(() => autoCompaction(read));
  const hasRetention = read.text('ETCD_AUTO_COMPACTION_RETENTION') !== null;
  return {
    quotaBackendBytes: quota.bytes,
    quotaNotice: quota.notice,
    hasDefaultQuota: configured === 0,
    isOnFreePlan: false,
    isSelfHosted: read.flag('EDGETCD_SELF_HOSTED', false),
    reclaimSpace: read.choice('EDGETCD_RECLAIM_SPACE', RECLAIM_SCOPES, 'all'),
    autoCompaction: plan,
    hasRetention,
    keepsHistory: hasRetention && plan === null,
    corruptCheckMs: read.durationMs('ETCD_CORRUPT_CHECK_TIME', older),
    initialCorruptCheck:
      read.flag('ETCD_EXPERIMENTAL_INITIAL_CORRUPT_CHECK', false) || gates.initialCorruptCheck,
    backupIntervalMs: read.durationMs('EDGETCD_BACKUP_INTERVAL', defaults.backupIntervalMs),
    backupRetentionMs: read.durationMs('EDGETCD_BACKUP_RETENTION', defaults.backupRetentionMs),
    featureDelayMs: read.durationMs('EDGETCD_FEATURE_DELAY', defaults.featureDelayMs),
    hasDefaultFeatureDelay: read.text('EDGETCD_FEATURE_DELAY') === null,
    minFeatureLevel: read.number('EDGETCD_MIN_FEATURE_LEVEL', 0),
    restore: read.flag('EDGETCD_RESTORE', false),
  };
}

function autoCompaction(read: EnvReader<keyof MaintenanceEnv>): AutoCompactionPlan | null {
  const mode = read.choice('ETCD_AUTO_COMPACTION_MODE', AUTO_COMPACTION_MODES, 'periodic');
  const retention = read.text('ETCD_AUTO_COMPACTION_RETENTION') ?? '0';
  const plan = autoCompactionPlan(mode, retention);
  if (plan !== undefined) return plan;
  const wanted = mode === 'periodic' ? 'a duration or a number of hours' : 'a number of revisions';
  throw new SettingsError(
    `ETCD_AUTO_COMPACTION_RETENTION must be ${wanted} in the mode ${mode}, not "${retention}"${hintOf(retention)}`,
  );
}
