import { FEATURE_LEVEL, heldLevel, levelBefore } from '../../../shared/config/features.ts';
import { BinaryReader, BinaryWriter } from '../../../shared/lib/binary.ts';
import type { MemberEnvironment } from '../environment.ts';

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
 * Below its own level, every release raises the epoch at each start. An earlier one does not write
 * this row, so a gap reveals a rollback. Each instance that waits must call this once.
 *
 * @returns the end of the delay, by the wall clock
 */
export function continueDelay(environment: DelayEnvironment, epoch: number): number {
  const { config, disk } = environment;
  let sinceMs = environment.wallClockMs();
  const row = disk.loadValue('featureDelay');
  if (row !== null) {
    const reader = new BinaryReader(row);
    const last = { level: reader.varint(), epoch: reader.varint(), sinceMs: reader.varint() };
    if (last.level === FEATURE_LEVEL && last.epoch === epoch - 1) sinceMs = last.sinceMs;
  }
  const writer = new BinaryWriter().varint(FEATURE_LEVEL).varint(epoch);
  disk.saveValue('featureDelay', writer.varint(Math.floor(sinceMs)).finish());
  return sinceMs + config.featureDelayMs;
}
