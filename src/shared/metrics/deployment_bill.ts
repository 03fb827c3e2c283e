import { prices } from '../config/prices.ts';
import type { ListedReplica } from './deployment_replicas.ts';
import { Registry } from './registry.ts';
import { costBeyondIncluded, costOf, KINDS, type Measured, type MemberUsage } from './usage.ts';

const PERIODS = [
  ['month', 'month', 'in this month (UTC) so far'],
  ['projection', 'projected_month', 'in a month like the last hour'],
] as const;

/** The usage of members by their names; null for a member that did not respond. */
export type Usages = ReadonlyMap<string, MemberUsage | null>;

/**
 * The costs of a deployment's members, in the format of /metrics.
 * @param hasSums whether to add the costs of all members and replicas together. They are left out
 * if one did not respond, because a smaller sum would look like a saving.
 */
export function renderBill(
  usages: Usages,
  hasSums: boolean,
  replicas: readonly ListedReplica[] = [],
): string {
  const registry = new Registry();
  if ([...usages.values()].every((usage) => usage === null)) return '';
  const all = [...usages.values(), ...replicas.map(({ usage }) => usage)];
  const isComplete = !all.includes(null);
  for (const period of PERIODS) {
    recordMembers(registry, period, usages);
    if (hasSums && isComplete) recordSums(registry, period, all);
  }
  if (hasSums && isComplete) {
    recordMeasured(
      registry,
      all.map((usage) => usage?.measured),
    );
    recordIncluded(registry);
  }
  return registry.render();
}

type Period = (typeof PERIODS)[number];

function recordMembers(r: Registry, [period, name, text]: Period, usages: Usages): void {
  const cost = r.gauges(
    `edgetcd_${name}_cost_dollars`,
    `The cost of each member ${text}, at list prices, before included amounts.`,
    ['member', 'kind'],
  );
  for (const [member, usage] of usages) {
    if (usage === null) continue;
    for (const kind of KINDS) cost.with(member, kind).set(costOf(kind, usage[period][kind] ?? 0));
  }
}

function recordSums(
  r: Registry,
  [period, name, text]: Period,
  usages: readonly (Pick<MemberUsage, Period[0]> | null)[],
): void {
  const cost = r.gauges(
    `edgetcd_deployment_${name}_cost_dollars`,
    `The cost of all members and replicas ${text}, at list prices, before included amounts.`,
    ['kind'],
  );
  const used = r.gauges(
    `edgetcd_deployment_${name}_usage`,
    `What all members and replicas use ${text}: see docs/operation/metrics.md for the units.`,
    ['kind'],
  );
  const bill = r.gauges(
    `edgetcd_deployment_${name}_bill_dollars`,
    `The cost of all members and replicas ${text}, after the amounts that the paid plan includes, ` +
      'as if nothing else in the account used them, and without the $5 of the plan.',
    ['kind'],
  );
  for (const kind of KINDS) {
    let quantity = 0;
    for (const usage of usages) quantity += usage?.[period][kind] ?? 0;
    used.with(kind).set(quantity);
    cost.with(kind).set(costOf(kind, quantity));
    bill.with(kind).set(costBeyondIncluded(kind, quantity));
  }
}

/** A deployment is as old as its oldest object. An earlier release does not tell its age. */
function recordMeasured(r: Registry, all: readonly (Measured | undefined)[]): void {
  if (!all.every((each) => each !== undefined)) return;
  const share = ({ seconds, windowSeconds }: Measured): number => seconds / windowSeconds;
  const oldest = all.reduce((a, b) => (share(b) > share(a) ? b : a));
  r.gauge(
    'edgetcd_deployment_window_seconds',
    'The time that the projected metrics extend to a month: the last 60 to 70 minutes.',
  ).set(oldest.windowSeconds);
  r.gauge(
    'edgetcd_deployment_measured_seconds',
    'How much of that window the deployment has metered. The time before counts as idle.',
  ).set(oldest.seconds);
}

function recordIncluded(r: Registry): void {
  const included = r.gauges(
    'edgetcd_plan_included_usage',
    'What the paid plan includes each month for the whole account, in the same units.',
    ['kind'],
  );
  for (const kind of KINDS) included.with(kind).set(prices[kind].included);
}
