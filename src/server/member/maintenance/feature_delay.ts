import { FEATURE_LEVEL, heldLevel, levelBefore } from '../../../shared/config/features.ts';
import { BinaryReader, BinaryWriter } from '../../../shared/lib/binary.ts';
import type { MemberEnvironment } from '../environment.ts';

type Disk = MemberEnvironment['disk'];
type LevelEnvironment = Pick<MemberEnvironment, 'config' | 'disk'>;
type DelayEnvironment = Pick<MemberEnvironment, 'config' | 'disk' | 'wallClockMs'>;

/** The level with which the cluster has begun, or that of the data that it has restored. */
export const FIRST_LEVEL_ROW = 'firstLevel';

export function encodeLevel(level: number): Uint8Array {
  return new BinaryWriter().varint(level).finish();
}

/**
 * A new deployment has no release to return to, so its default cluster and its directory begin with
 * all features. The later of these two follows the earlier one, which may be inside its delay.
 * A named cluster may be created during a rollout, and follows the directory.
 * A restored cluster has at least the features of the previous release, whatever its backup had.
 * @param epoch of the instance that writes the first rows of the cluster
 * @returns the level with which this founder begins
 */
export function recordFounding(environment: LevelEnvironment, epoch: number): number {
  const { config, disk } = environment;
  const restored = firstLevel(environment);
  if (config.featureDelayMs > 0 && (config.definition === null || restored !== null)) {
    const isFirst = epoch === 1 && config.definition === null && config.hasDefaultFeatureDelay;
    const least = isFirst ? (config.deploymentLevel ?? FEATURE_LEVEL) : levelBefore(FEATURE_LEVEL);
    disk.saveValue(FIRST_LEVEL_ROW, encodeLevel(Math.max(least, restored ?? 0)));
  }
  return initialLevel(environment);
}

/** The level that a member accepts without a delay. */
export function initialLevel(environment: LevelEnvironment): number {
  const { featureDelayMs, minFeatureLevel } = environment.config;
  if (featureDelayMs === 0) return FEATURE_LEVEL;
  return heldLevel(Math.max(minFeatureLevel, firstLevel(environment) ?? 0));
}

export function firstLevel({ disk }: LevelEnvironment): number | null {
  const row = disk.loadValue(FIRST_LEVEL_ROW);
  return row && new BinaryReader(row).varint();
}

/**
 * When this member accepts the features of its release. The platform assigns a release to each
 * object, and no object can tell whether a rollout is complete or will be rolled back. The member
 * therefore waits until it has run the release for a while, without an earlier one in between.
 *
 * Every release raises the epoch when it wakes, at the latest by the alarm for the end of the
 * delay. An earlier one does not write this row, so a gap in the epochs reveals a rollback.
 *
 * @param epoch of this instance
 * @param writtenEpoch the one in the database
 * @returns the end of the delay, by the wall clock
 */
export function continueDelay(
  environment: DelayEnvironment,
  epoch: number,
  writtenEpoch: number,
): number {
  const { config, disk } = environment;
  // An instance that woke at the level of its release has not followed, and may see a downgrade.
  const sinceMs =
    delayedSinceMs(disk, writtenEpoch) ??
    saveDelay(disk, writtenEpoch, delayedSinceMs(disk, epoch - 1) ?? environment.wallClockMs());
  return sinceMs + config.featureDelayMs;
}

/** This instance has raised the epoch, which must leave no gap. */
export function followEpoch(disk: Disk, epoch: number, featureLevel: number): void {
  const sinceMs = featureLevel < FEATURE_LEVEL ? delayedSinceMs(disk, epoch - 1) : null;
  if (sinceMs !== null) saveDelay(disk, epoch, sinceMs);
}

/** Null unless this release has written the epoch. */
function delayedSinceMs(disk: Disk, epoch: number): number | null {
  const row = disk.loadValue('featureDelay');
  if (row === null) return null;
  const reader = new BinaryReader(row);
  const last = { level: reader.varint(), epoch: reader.varint(), sinceMs: reader.varint() };
  return last.level === FEATURE_LEVEL && last.epoch === epoch ? last.sinceMs : null;
}

function saveDelay(disk: Disk, epoch: number, sinceMs: number): number {
  const writer = new BinaryWriter().varint(FEATURE_LEVEL).varint(epoch);
  disk.saveValue('featureDelay', writer.varint(Math.floor(sinceMs)).finish());
  return sinceMs;
}
