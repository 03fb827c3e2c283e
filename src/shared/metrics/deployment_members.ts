import type { Usages } from './deployment_bill.ts';
import { Registry } from './registry.ts';

/** Where the platform keeps a member, as configured: it does not tell where the object is. */
export interface Place {
  /** Where the platform was asked to create the object; null: near its first request. */
  readonly location: string | null;
  /** Where the object has to stay; null: anywhere. */
  readonly jurisdiction: string | null;
}

/** The places of a deployment's members and what keeps them awake, in the format of /metrics. */
export function renderMembers(usages: Usages, placeOf: (member: string) => Place): string {
  const registry = new Registry();
  const info = registry.gauges(
    'edgetcd_member_info',
    'Always 1; the labels hold the location in which the object of the member was to be created, ' +
      'and its jurisdiction. Empty: the platform has chosen.',
    ['member', 'location', 'jurisdiction'],
  );
  const awake = registry.gauges(
    'edgetcd_member_awake',
    '1 while the member is awake: the platform bills its time.',
    ['member'],
  );
  const reasons = registry.gauges(
    'edgetcd_awake_reasons',
    'What keeps the member awake now: see docs/operation/metrics.md.',
    ['member', 'reason'],
  );
  const wake = registry.gauges(
    'edgetcd_next_wake_timestamp_seconds',
    'When a task wakes the sleeping member, such as the end of a lease, in seconds since 1970.',
    ['member'],
  );
  const refused = registry.gauges(
    'edgetcd_snapshot_refused',
    "1 while the member stays behind, because its database has no room for the leader's snapshot.",
    ['member'],
  );
  for (const [member, usage] of usages) {
    const { location, jurisdiction } = placeOf(member);
    info.with(member, location ?? '', jurisdiction ?? '').set(1);
    const { activity, refusesSnapshot } = usage ?? {};
    if (refusesSnapshot !== undefined) refused.with(member).set(Number(refusesSnapshot));
    if (activity === undefined) continue;
    awake.with(member).set(activity.isAwake ? 1 : 0);
    for (const [reason, count] of Object.entries(activity.reasons)) {
      reasons.with(member, reason).set(count);
    }
    if (typeof activity.wakesAtMs === 'number') wake.with(member).set(activity.wakesAtMs / 1000);
  }
  return registry.render();
}
