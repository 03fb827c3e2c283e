import { expect, it } from 'vitest';
import { renderBill, type Usages } from '../shared/metrics/deployment_bill.ts';
import { renderMembers } from '../shared/metrics/deployment_members.ts';
import { type MemberUsage, noCounts, usageOf } from '../shared/metrics/usage.ts';
import { describeReason, readCost } from './cost.ts';

const MONTH_SECONDS = 2_592_000;
const AT_MS = Date.UTC(2027, 0, 1);

const awake: MemberUsage = {
  month: usageOf({ ...noCounts(), activeSeconds: MONTH_SECONDS / 2 }),
  projection: usageOf({
    ...noCounts(),
    activeSeconds: MONTH_SECONDS,
    byteSeconds: 1e9 * MONTH_SECONDS,
  }),
  members: null,
  activity: { isAwake: true, reasons: { write: 1, stream: 3 } },
};
const asleep: MemberUsage = {
  ...awake,
  activity: { isAwake: false, reasons: {}, wakesAtMs: AT_MS },
};

/** The text of /metrics as the gateway makes it. */
function metricsOf(usages: Record<string, MemberUsage | null>): string {
  const all: Usages = new Map(Object.entries(usages));
  const placeOf = (member: string) => ({
    location: member === 'm1' ? 'weur' : null,
    jurisdiction: 'eu',
  });
  return renderBill(all, true) + renderMembers(all, placeOf);
}

it('reads the sums, their parts, and what the plan includes', () => {
  const cost = readCost(`edgetcd_leases 2\n${metricsOf({ m1: awake, m2: asleep })}`);
  expect(cost.monthSoFar).toBeCloseTo(2 * 2.0736, 9);
  expect(cost.month).toBeCloseTo(2 * (4.1472 + 0.2), 9);
  expect(cost.monthAsleep).toBeCloseTo(0.4, 9);
  // Both need 663,552 GB-s of which 400,000 are included: the rest counts as a million.
  expect(cost.monthBill).toBeCloseTo(5 + 12.5, 9);
  expect([cost.leases, cost.watches]).toEqual([2, null]);
  const duration = cost.kinds.find(({ kind }) => kind === 'duration');
  expect(duration).toMatchObject({ included: 400_000 });
  expect(duration?.used).toBeCloseTo(MONTH_SECONDS * 0.128, 6);
  expect(duration?.projected).toBeCloseTo(2 * MONTH_SECONDS * 0.128, 6);
});

it('tells for each member where it is, and what keeps it awake', () => {
  const { members } = readCost(metricsOf({ m1: awake, m2: asleep }));
  expect(members).toMatchObject([
    { name: 'm1', location: 'weur', jurisdiction: 'eu', isAwake: true, wakesAtMs: null },
    { name: 'm2', location: null, isAwake: false, reasons: [], wakesAtMs: AT_MS },
  ]);
  expect(members[0]?.reasons.map(describeReason)).toEqual([
    'recent writes',
    '3 streams over HTTP or waiting calls',
  ]);
  expect(members[0]?.month).toBeCloseTo(4.3472, 9);
});

it('has no sums while a member does not respond, and nothing of another server', () => {
  const { monthSoFar, monthBill, kinds, members } = readCost(metricsOf({ m1: awake, m2: null }));
  expect([monthSoFar, monthBill, kinds]).toEqual([null, null, []]);
  expect(members.map(({ name, isAwake }) => [name, isAwake])).toEqual([
    ['m1', true],
    ['m2', null],
  ]);
  const other = readCost('# TYPE go_goroutines gauge\ngo_goroutines 93\n');
  expect(other).toMatchObject({ month: null, kinds: [], members: [], leases: null });
});
