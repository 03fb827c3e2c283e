import { isEnabled } from '../shared/config/features.ts';

/** The deployed release and its features in words, for `doctor` and the console. */
export interface ReleaseReport {
  /** Several during a rollout. */
  readonly releases: readonly string[];
  /** The feature level, and when the next begins; null while no member has started. */
  readonly level: string | null;
  /** The release has features that the cluster does not use yet. */
  readonly isWaiting: boolean;
}

const RELEASE = /^edgetcd_release_feature_level\{.*release="([^"]*)".*\} (\d+)$/gm;

/** Reads the text of /metrics. Null for etcd, and for a release that does not tell. */
export function readReleases(metrics: string): ReleaseReport | null {
  const members = [...metrics.matchAll(RELEASE)];
  if (members.length === 0) return null;
  const releases = [...new Set(members.map(([, name = '']) => name))];
  const gauge = (name: string) =>
    Number(new RegExp(`^edgetcd_${name} (\\S+)$`, 'm').exec(metrics)?.[1]);
  const [current, next] = [gauge('feature_level'), Math.max(...members.map((m) => Number(m[2])))];
  if (Number.isNaN(current)) return { releases, level: null, isWaiting: false };
  if (current >= next) return { releases, level: `${current}`, isWaiting: false };
  const ms = 1000 * gauge('next_feature_level_timestamp_seconds');
  const time = `on ${new Date(ms).toISOString().slice(0, 16).replace('T', ' ')} UTC`;
  const delayed = ms > 0 ? time : 'when all members have run this release long enough';
  const when = gauge('downgrade') > 0 ? 'after the downgrade is canceled' : delayed;
  // The only option that a lower level neither refuses nor replaces.
  const ignored = isEnabled('ensureTtl', current) ? '' : '; until then increments ignore ensureTtl';
  return { releases, level: `${current}; level ${next} begins ${when}${ignored}`, isWaiting: true };
}
