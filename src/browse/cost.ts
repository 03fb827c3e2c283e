import {
  costBeyondIncluded,
  costOf,
  KINDS,
  type Kind,
  type Measured,
} from '../shared/metrics/usage.ts';

/** The monthly price of Cloudflare's paid plan, which a bill contains as well. */
export const PLAN_DOLLARS = 5;

/** What a deployment costs on Cloudflare, in dollars. Null: not all members responded. */
export interface Cost {
  /** This month so far, at list prices. */
  readonly monthSoFar: number | null;
  /** A month like the last hour, at list prices. */
  readonly month: number | null;
  /** A month in which the cluster sleeps: its storage. */
  readonly monthAsleep: number | null;
  /** The bill of a month like the last hour: with the plan, without what it includes. */
  readonly monthBill: number | null;
  /** The time that these months stand for. Null: a member or the gateway does not tell it. */
  readonly measured: Measured | null;
  /** The parts of the sums; empty where these are null. */
  readonly kinds: readonly KindOfCost[];
  readonly members: readonly MemberCost[];
  /** The sums include them. */
  readonly replicas: readonly ReplicaState[];
  /** Leases of the cluster. Null: the member that responded sleeps. */
  readonly leases: number | null;
  /** Watches at the member that responded. */
  readonly watches: number | null;
}

export interface KindOfCost {
  /** Such as `duration`: docs/operation/metrics.md has the kinds and their units. */
  readonly kind: string;
  readonly monthSoFar: number;
  readonly month: number;
  /** The usage of this month so far. */
  readonly used: number | null;
  /** The usage of a month like the last hour. */
  readonly projected: number | null;
  /** What the plan includes for the whole account. */
  readonly included: number | null;
}

/** One member: where it is, what it costs, and what keeps it awake now. */
export interface MemberCost {
  readonly name: string;
  /** Where it was to be created; null: the platform has chosen. */
  readonly location: string | null;
  readonly jurisdiction: string | null;
  readonly monthSoFar: number | null;
  readonly month: number | null;
  /** Null: it did not respond. */
  readonly isAwake: boolean | null;
  readonly reasons: readonly AwakeReason[];
  /** When a task wakes it, in milliseconds since 1970. */
  readonly wakesAtMs: number | null;
}

/** A replica that has data. */
export interface ReplicaState {
  readonly name: string;
  readonly monthSoFar: number | null;
  /** Null: it did not respond. */
  readonly isAwake: boolean | null;
  /** Null: it has no proof of its age. */
  readonly ageMs: number | null;
  readonly revision: number | null;
  readonly sockets: number;
}

export interface AwakeReason {
  /** The label `reason` of edgetcd_awake_reasons. */
  readonly reason: string;
  readonly count: number;
}

interface Sample {
  readonly name: string;
  readonly labels: Readonly<Record<string, string>>;
  readonly value: number;
}

/** Reads the costs and what keeps members awake from the text of /metrics. */
export function readCost(metrics: string): Cost {
  const samples = samplesOf(metrics);
  const sumOf = (name: string, kind?: string): number | null => {
    const found = samples.filter(
      (each) => each.name === name && (kind === undefined || each.labels['kind'] === kind),
    );
    return found.length === 0 ? null : found.reduce((sum, { value }) => sum + value, 0);
  };
  const single = (name: string) => samples.find((each) => each.name === name)?.value ?? null;
  const bill = sumOf('edgetcd_deployment_projected_month_bill_dollars');
  const seconds = single('edgetcd_deployment_measured_seconds');
  const windowSeconds = single('edgetcd_deployment_window_seconds');
  return {
    monthSoFar: sumOf(SO_FAR),
    month: sumOf(MONTH),
    monthAsleep: sumOf(MONTH, 'storage'),
    monthBill: bill === null ? null : bill + PLAN_DOLLARS,
    measured: seconds === null || windowSeconds === null ? null : { seconds, windowSeconds },
    kinds: samples
      .filter(({ name }) => name === SO_FAR)
      .map(({ labels: { kind = '' }, value }) => ({
        kind,
        monthSoFar: value,
        month: sumOf(MONTH, kind) ?? 0,
        used: sumOf('edgetcd_deployment_month_usage', kind),
        projected: sumOf('edgetcd_deployment_projected_month_usage', kind),
        included: sumOf('edgetcd_plan_included_usage', kind),
      })),
    members: membersOf(samples),
    replicas: replicasOf(samples),
    leases: single('edgetcd_leases'),
    watches: single('etcd_debugging_mvcc_watcher_total'),
  };
}

/** The usage of one kind in a month like the last hour. */
export function projectedOf({ kinds }: Cost, kind: Kind): number {
  return kinds.find((each) => each.kind === kind)?.projected ?? 0;
}

/** The same cost for a month with another usage. */
export function withProjection(cost: Cost, used: (kind: Kind) => number): Cost {
  const total = (price: typeof costOf): number =>
    KINDS.reduce((sum, kind) => sum + price(kind, used(kind)), 0);
  return {
    ...cost,
    month: total(costOf),
    monthAsleep: costOf('storage', used('storage')),
    monthBill: PLAN_DOLLARS + total(costBeyondIncluded),
    kinds: cost.kinds.map((each) => {
      const kind = KINDS.find((known) => known === each.kind);
      return kind ? { ...each, projected: used(kind), month: costOf(kind, used(kind)) } : each;
    }),
  };
}

const SO_FAR = 'edgetcd_deployment_month_cost_dollars';
const MONTH = 'edgetcd_deployment_projected_month_cost_dollars';

function membersOf(samples: readonly Sample[]): MemberCost[] {
  const names = new Set(samples.flatMap(({ labels: { member } }) => member ?? []));
  return [...names].map((name) => {
    const own = samples.filter(({ labels }) => labels['member'] === name);
    const sumOf = (metric: string): number | null => {
      const found = own.filter((each) => each.name === metric);
      return found.length === 0 ? null : found.reduce((sum, { value }) => sum + value, 0);
    };
    const { location, jurisdiction } =
      own.find((each) => each.name === 'edgetcd_member_info')?.labels ?? {};
    const awake = sumOf('edgetcd_member_awake');
    const wakeSeconds = sumOf('edgetcd_next_wake_timestamp_seconds');
    return {
      name,
      location: location || null,
      jurisdiction: jurisdiction || null,
      monthSoFar: sumOf('edgetcd_month_cost_dollars'),
      month: sumOf('edgetcd_projected_month_cost_dollars'),
      isAwake: awake === null ? null : awake === 1,
      reasons: own
        .filter((each) => each.name === 'edgetcd_awake_reasons')
        .map(({ labels: { reason = '' }, value }) => ({ reason, count: value })),
      wakesAtMs: wakeSeconds === null ? null : wakeSeconds * 1000,
    };
  });
}

function replicasOf(samples: readonly Sample[]): ReplicaState[] {
  const figures = new Map<string, Record<string, number>>();
  for (const {
    name,
    labels: { replica },
    value,
  } of samples) {
    if (replica === undefined) continue;
    figures.set(replica, {
      ...figures.get(replica),
      [name.replace('edgetcd_replica_', '')]: value,
    });
  }
  return Array.from(figures, ([name, own]) => {
    const { awake, age_seconds, month_cost_dollars = null, revision = null, sockets = 0 } = own;
    return {
      name,
      monthSoFar: month_cost_dollars,
      isAwake: awake === undefined ? null : awake === 1,
      ageMs: age_seconds === undefined ? null : age_seconds * 1000,
      revision,
      sockets,
    };
  });
}

/** The samples that have to do with costs: /metrics has a thousand others. */
function samplesOf(metrics: string): Sample[] {
  const lines = metrics.matchAll(
    /^(edgetcd_\w+|etcd_debugging_mvcc_watcher_total)(?:\{(.*)\})? (\S+)$/gm,
  );
  return Array.from(lines, ([, name = '', labels = '', value]) => ({
    name,
    labels: labelsOf(labels),
    value: Number(value),
  }));
}

function labelsOf(text: string): Record<string, string> {
  const labels = text.matchAll(/(\w+)="((?:[^"\\]|\\.)*)"/g);
  return Object.fromEntries(
    Array.from(labels, ([, name, value = '']) => [name, value.replace(/\\(["\\])/g, '$1')]),
  );
}

/** What a reason means, for people. */
export function describeReason({ reason, count }: AwakeReason): string {
  const many = (one: string, more: string): string =>
    count === 1 ? `1 ${one}` : `${count} ${more}`;
  switch (reason) {
    case 'write':
      return 'recent writes';
    case 'read':
      return 'recent linearizable reads';
    case 'keepalive':
      return 'leases that clients keep alive';
    case 'login':
      return 'recent logins';
    case 'stream':
      return many('stream over HTTP or waiting call', 'streams over HTTP or waiting calls');
    case 'member_behind':
      return many('member that is not up to date', 'members that are not up to date');
    case 'never_sleeps':
      return 'EDGETCD_QUIESCE_AFTER=0';
    case 'watcher':
      return 'watchers at a follower';
    case 'replica':
      return 'replicas, for which followers do not rest';
    case 'lease':
      return 'leases, for which followers do not rest';
    case 'task':
      return 'scheduled work, for which followers do not rest';
    case 'federation':
      return 'members on other servers';
    default:
      return reason;
  }
}
