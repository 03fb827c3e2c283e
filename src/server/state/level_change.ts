import { EtcdError } from '../../shared/api/errors/error.ts';
import type {
  ClusterVersionSet,
  Command,
  DowngradeInfoSet,
} from '../../shared/api/gen/command_pb.ts';
import { ETCD_CLUSTER_VERSION } from '../../shared/config/etcd_version.ts';
import {
  type Feature,
  HELD_LEVEL_MIN,
  isEnabled,
  levelBefore,
  levelOf,
} from '../../shared/config/features.ts';
import { checkLevel, compareVersions, downgradedLevel } from './cluster_version.ts';
import { closeDeadlines } from './deadlines/deadline_commands.ts';
import { timeOf } from './idempotency/packed_log.ts';
import { NO_SEAL } from './seal.ts';
import type { Store } from './store/store.ts';

type Timed = Pick<Command, 'timeMs'>;

/** The command that sets the cluster's version of etcd to that of this release. */
export function versionCommand({
  featureLevel = 0,
  heldTarget = '',
  heldLevel = 0,
}): Command['request'] {
  const version = ETCD_CLUSTER_VERSION;
  const fields = { version, featureLevel, downgradeTarget: '', heldTarget, heldLevel };
  return {
    case: 'clusterVersionSet',
    value: { $typeName: 'edgetcd.ClusterVersionSet', ...fields },
  };
}

/** Members of different releases may propose different versions; the highest ones win. */
export function agreeOnVersion(parts: Store, request: ClusterVersionSet, command: Timed): void {
  const { version, featureLevel } = request;
  const known = parts.version.info;
  if (known.version === null || compareVersions(version, known.version) > 0) {
    parts.version.change({ version });
  }
  checkLevel(featureLevel);
  if (known.downgradeTarget !== null) return;
  if (request.heldTarget !== '' || request.downgradeTarget !== '')
    return holdLevel(parts, request, command);
  if (featureLevel <= known.featureLevel) return;
  changeLevel(parts, featureLevel, command);
  // A member of a new cluster takes no write with a key before this command.
  const hadUnrecorded = known.version !== null && !isEnabled('idempotencyKeys', known.featureLevel);
  if (hadUnrecorded) forgetEarlierWrites(parts, command);
}

/** Checked again here, because the state may have changed since the proposal. @throws EtcdError */
export function setDowngrade(
  parts: Store,
  { enabled, targetVersion }: Omit<DowngradeInfoSet, '$typeName'>,
  command: Timed,
): void {
  const { downgradeTarget } = parts.version.info;
  if (enabled && downgradeTarget !== null) throw EtcdError.of('downgradeInProgress');
  if (!enabled && downgradeTarget === null) throw EtcdError.of('noInflightDowngrade');
  parts.version.change({ downgradeTarget: enabled ? targetVersion : null });
  const { info } = parts.version;
  // Earlier releases clear the tables of missing features at a cancellation too.
  changeLevel(parts, enabled ? downgradedLevel(info) : info.featureLevel, command);
}

/** From now on, the repeat of a write that may have been applied so far is not applied. */
export function forgetEarlierWrites({ version, idempotency, mvcc }: Store, command: Timed): void {
  if (!version.supports('idempotencyKeys')) return;
  idempotency.forget({ timeMs: timeOf(command), revision: mvcc.revision + 1 });
}

/** A downgrade inside the delay. The level may have risen since the proposal. */
function holdLevel(parts: Store, request: ClusterVersionSet, command: Timed): void {
  const { version } = parts;
  const targetVersion = request.heldTarget || request.downgradeTarget;
  const heldLevel = request.heldTarget === '' ? levelOf('formerLevel') - 1 : request.heldLevel;
  if (version.info.featureLevel > heldLevel)
    setDowngrade(parts, { enabled: true, targetVersion }, command);
  else version.change({ downgradeTarget: targetVersion });
}

/**
 * Makes every change of the feature level, with what it means for the other tables. A new or a
 * restored cluster rises from level 0. @throws EtcdError
 */
function changeLevel(parts: Store, to: number, { timeMs }: Timed): void {
  const { version, idempotency, leases, seal, subscriptions } = parts;
  const from = version.info.featureLevel;
  const gains = (feature: Feature) => !isEnabled(feature, from) && isEnabled(feature, to);
  const drops = (feature: Feature) => to <= from && !isEnabled(feature, to);
  const skips = isEnabled('formerLevel', to) && from >= HELD_LEVEL_MIN && from < levelBefore(to);
  version.change({ featureLevel: to, formerLevel: skips ? from : undefined });
  // Below the feature, the repeat of a write has another digest than above it.
  if (isEnabled('sponsorKeys', from) !== isEnabled('sponsorKeys', to)) idempotency.disown();
  // After a downgrade or a restore, checkpoints may be older than a keepalive.
  if (gains('leaseCheckpoints')) leases.forgetCheckpoints();
  // The previous release would write under the prefixes without a wait.
  if (drops('readLeases')) {
    seal.checkOpen();
    seal.set(NO_SEAL);
  }
  if (drops('idempotencyKeys')) idempotency.clear();
  if (drops('deadlines')) closeDeadlines(parts, Number(timeMs));
  if (drops('replicas')) subscriptions.clear();
}
