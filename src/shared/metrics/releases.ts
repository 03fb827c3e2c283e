import { Registry } from './registry.ts';

/** The code that a member runs, and the features that it may use. */
export interface MemberRelease {
  /** Such as `0.3.0+1a2b3c4d`. */
  readonly name: string;
  /** The highest feature level of that code. */
  readonly knownLevel: number;
  /** Absent until the member has started, which a scrape must not cause. */
  readonly levels?: Levels | undefined;
}

export interface Levels {
  /** That of the cluster. */
  readonly current: number;
  /** Until when the member holds the next level back, by the wall clock; null if it does not. */
  readonly heldUntilMs: number | null;
  readonly isDowngraded: boolean;
}

type Usages = ReadonlyMap<string, { readonly release?: MemberRelease } | null>;

/** Each member has its own release during a rollout. One of an earlier release reports none. */
export function renderReleases(usages: Usages): string {
  const registry = new Registry();
  const show = (name: string, help: string, value: number) => registry.gauge(name, help).set(value);
  const known = registry.gauges(
    'edgetcd_release_feature_level',
    'The highest feature level of the release that the member runs.',
    ['member', 'release'],
  );
  for (const [member, usage] of usages) {
    if (usage?.release) known.with(member, usage.release.name).set(usage.release.knownLevel);
  }
  const started = [...usages.values()].flatMap((usage) => usage?.release?.levels ?? []);
  if (started.length === 0) return registry.render();
  const current = Math.max(...started.map((levels) => levels.current));
  const heldUntilMs = Math.max(...started.map((levels) => levels.heldUntilMs ?? 0));
  const isDowngraded = started.some((levels) => levels.isDowngraded);
  show('edgetcd_feature_level', 'The feature level of the cluster.', current);
  show('edgetcd_downgrade', '1 while a downgrade holds that level.', isDowngraded ? 1 : 0);
  show(
    'edgetcd_next_feature_level_timestamp_seconds',
    'When the time for a rollback ends and the next level may begin, or 0.',
    heldUntilMs / 1000,
  );
  return registry.render();
}
