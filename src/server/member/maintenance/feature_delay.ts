import { FEATURE_LEVEL, heldLevel } from '../../../shared/config/features.ts';
import { BinaryReader, BinaryWriter } from '../../../shared/lib/binary.ts';
import type { MemberEnvironment } from '../environment.ts';

type DelayEnvironment = Pick<MemberEnvironment, 'config' | 'disk' | 'wallClockMs'>;

/** The level of the release that has founded the cluster, or of the backup that it has restored. */
export const FIRST_LEVEL_ROW = 'firstLevel';

export function encodeLevel(level: number): Uint8Array {
  return new BinaryWriter().varint(level).finish();
}

/**
 * A new deployment has no release to return to, so its default cluster and its directory begin with
 * all features. A named cluster may be created during a rollout, and follows the directory.
 */
export function recordFounding({ config, disk }: DelayEnvironment, epoch: number): void {
  const isFounder = epoch === 1 && !config.joining && config.definition === null;
  if (isFounder && config.hasDefaultFeatureDelay) {
    disk.saveValue(FIRST_LEVEL_ROW, encodeLevel(FEATURE_LEVEL));
  }
}

/** The level that a member accepts without a delay. */
export function initialLevel({ config, disk }: Omit<DelayEnvironment, 'wallClockMs'>): number {
  if (config.featureDelayMs === 0) return FEATURE_LEVEL;
  const first = disk.loadValue(FIRST_LEVEL_ROW);
  return heldLevel(Math.max(config.minFeatureLevel, first ? new BinaryReader(first).varint() : 0));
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
