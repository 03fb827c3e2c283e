import {
  type Cost,
  describeReason,
  type MemberCost,
  PLAN_DOLLARS,
  readCost,
} from '../../browse/cost.ts';
import { dayOnFreePlan, NOT_COUNTED } from '../../browse/free_plan.ts';
import { atMeasuredRate, measuredNote, measuredTime } from '../../browse/measured_cost.ts';
import { NAMED_MAX, type NamedCost, namedCost, withNamed } from '../../browse/named_cost.ts';
import { usageLimits } from '../../shared/config/prices.ts';
import type { Commands } from '../command.ts';
import { Failure } from '../failure.ts';
import type { Task } from '../task.ts';
import { counted } from './go_text.ts';

export const commands: Commands = {
  cost: {
    about: 'Shows what the deployment costs on Cloudflare, and what keeps it awake.',
    usage: '[flags]',
    formats: ['simple', 'json'],
    flags: [
      { flag: 'all', meaning: `Add up all named clusters, not only the first ${NAMED_MAX}` },
      {
        flag: 'metrics-token',
        value: '<secret>',
        meaning: 'The secret EDGETCD_METRICS_TOKEN of the deployment, instead of a login',
        fallback: '$EDGETCD_METRICS_TOKEN',
      },
    ],
    notes: [
      'The figures are those of /metrics: docs/operation/metrics.md explains them.',
      'It also compares a day of the same usage with the limits of the Free plan.',
      'The sums include the named clusters, which need a credential such as EDGETCD_OPERATOR_TOKEN.',
      'Where clients log in, the user needs the role root.',
    ],
    examples: ['cost'],
    run: cost,
  },
};

async function cost(task: Task): Promise<void> {
  const { environment, out, format } = task;
  const secret = task.text('metrics-token') ?? environment['EDGETCD_METRICS_TOKEN'] ?? null;
  const own = readCost(await metricsOf(task, secret));
  if (own.monthSoFar === null) {
    throw new Failure(
      `${task.target.endpoints} has no figures of cost: it is no edgetcd, or a member or a replica does not respond`,
    );
  }
  const named = await namedOf(task);
  const found = withNamed(own, named);
  if (format === 'json') out.line(JSON.stringify(jsonOf(found, named)));
  else for (const line of linesOf(atMeasuredRate(found), named)) out.line(line);
}

/** `month` and `month_bill` are those of the metrics, and `measured` has those of the text. */
function jsonOf(found: Cost, named: NamedCost | null): object {
  const { leases, watches } = found;
  const monthOf = ({ month, monthBill }: Cost) => ({
    month,
    month_bill: monthBill === null ? null : monthBill - PLAN_DOLLARS,
  });
  const steady = atMeasuredRate(found);
  const daily = dayOnFreePlan(steady).map(({ kind, used, limit, remedy }) => [
    kind,
    { used, limit, remedy },
  ]);
  const sums = {
    so_far: found.monthSoFar,
    ...monthOf(found),
    month_asleep: found.monthAsleep,
    measured: found.measured && { seconds: found.measured.seconds, ...monthOf(steady) },
    free_plan_day: Object.fromEntries(daily),
    free_plan_note: NOT_COUNTED,
    ...(named && {
      named_clusters: { count: named.count, so_far: named.monthSoFar, complete: !named.lacking },
    }),
  };
  const members = found.members.map(({ name, isAwake, reasons, wakesAtMs }) => ({
    name,
    awake: isAwake,
    reasons: Object.fromEntries(reasons.map(({ reason, count }) => [reason, count])),
    wakes: wakesAtMs === null ? null : new Date(wakesAtMs).toISOString(),
  }));
  const replicas = found.replicas.map(({ name, isAwake, monthSoFar }) => ({
    name,
    awake: isAwake,
    so_far: monthSoFar,
  }));
  return { ...sums, leases, watches, members, ...(replicas.length > 0 && { replicas }) };
}

function* linesOf(found: Cost, named: NamedCost | null): Iterable<string> {
  const dollars = (value: number | null): string => {
    return value === null ? 'not known yet' : `$${value.toFixed(value < 0.1 ? 4 : 2)}`;
  };
  const time = measuredTime(found);
  const sum = (label: string, value: number | null): string =>
    `${label.padEnd(`a month like ${time}`.length)}   ${dollars(value)}`;
  yield sum('this month so far', found.monthSoFar);
  yield sum(`a month like ${time}`, found.month);
  yield sum('a month asleep', found.monthAsleep);
  yield sum(`the bill, with the $${PLAN_DOLLARS} plan`, found.monthBill);
  if (named?.count) {
    const share = `${dollars(named.monthSoFar)} so far`;
    yield `these sums include ${counted(named.count, 'named cluster')}, with ${share}`;
  }
  const note = measuredNote(found, named);
  if (note !== null) yield note;
  yield `a day like ${time}, against the limits of the Free plan:`;
  for (const { text, remedy } of dayOnFreePlan(found)) {
    yield remedy === null ? `  ok    ${text}` : `  over  ${text}: ${remedy}`;
  }
  yield `  note  ${NOT_COUNTED}`;
  for (const member of found.members) yield `${member.name} ${stateOf(member)}`;
  for (const { name, isAwake, monthSoFar } of found.replicas) {
    yield `${name} ${isAwake ? 'is awake' : 'sleeps'}, and has cost ${dollars(monthSoFar)}`;
  }
  if (found.leases === null) return;
  yield `open now: ${counted(found.leases, 'lease')}, ${found.watches} watches at this member`;
}

/** null: there are none, or the command is about one of them. */
async function namedOf(task: Task): Promise<NamedCost | null> {
  if (task.target.access.cluster !== undefined) return null;
  // Without the operator's token, the same target does not ask for a password again.
  const target = task.environment['EDGETCD_OPERATOR_TOKEN'] ? await task.asOperator() : task.target;
  const countMax = task.line.isOn('all') ? Number.POSITIVE_INFINITY : NAMED_MAX;
  const named = await namedCost(await target.etcd(), countMax);
  if (named?.lacking) task.err.line(`the sums lack named clusters: ${named.lacking}`);
  return named;
}

function stateOf({ isAwake, reasons, wakesAtMs }: MemberCost): string {
  if (isAwake === null) return 'does not say whether it is awake';
  if (!isAwake) {
    return wakesAtMs === null ? 'sleeps' : `sleeps until ${new Date(wakesAtMs).toISOString()}`;
  }
  // It gets messages of a member that has a reason, or the cluster has just become idle.
  if (reasons.length === 0) return 'is awake, with no reason of its own';
  return `is awake: ${reasons.map(describeReason).join(', ')}`;
}

/** @param token the secret of the deployment for its metrics, which counts instead of the login */
export async function metricsOf(task: Task, token: string | null): Promise<string> {
  const { target } = task;
  const timeoutMs = metricsTimeoutMs(task);
  const isLoggedIn = (await target.auth()) !== null && token === null;
  // Without a login the client would repeat a refusal until its timeout.
  if (isLoggedIn || target.access.cluster)
    return (await target.etcd()).maintenance.metrics({ timeoutMs });
  const url = `${target.urls[0]}/metrics`;
  const headers = token === null ? {} : { authorization: `Bearer ${token}` };
  const response = await target.fetch(url, { headers, signal: AbortSignal.timeout(timeoutMs) });
  if (response.ok) return response.text();
  const isClosed = response.status === 401 || response.status === 503;
  const advice = isClosed ? ': log in as root, or set EDGETCD_METRICS_TOKEN' : '';
  throw new Failure(`${url} responds with ${response.status}${advice}`);
}

/** A gateway that has the metrics of one member still waits for the usage of a silent member. */
export function metricsTimeoutMs({ timeoutMs }: Task): number {
  return timeoutMs && timeoutMs + usageLimits.replyMs;
}
