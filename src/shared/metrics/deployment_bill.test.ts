import { expect, it } from 'vitest';
import { renderBill } from './deployment_bill.ts';
import { type Counts, type MemberUsage, noCounts, usageOf } from './usage.ts';

const MONTH_SECONDS = 2_592_000;
const usage = (some: Partial<Counts>) => usageOf({ ...noCounts(), ...some });
const awake: MemberUsage = {
  month: usage({ activeSeconds: MONTH_SECONDS / 2 }),
  projection: usage({ activeSeconds: MONTH_SECONDS }),
  members: null,
};

function rendered(usages: Record<string, MemberUsage | null>, hasSums = true) {
  const text = renderBill(new Map(Object.entries(usages)), hasSums);
  const samples = text.matchAll(/^(edgetcd\S+) (\S+)$/gm);
  return new Map([...samples].map(([, series = '', value]) => [series, Number(value)]));
}

it('shows each member, the sum, and what the included amounts leave of it', () => {
  const series = rendered({ m1: awake, m2: awake, m3: awake });
  const duration = (name: string, member = '') => series.get(`${name}{${member}kind="duration"}`);
  expect(duration('edgetcd_month_cost_dollars', 'member="m2",')).toBeCloseTo(2.0736, 9);
  expect(duration('edgetcd_projected_month_cost_dollars', 'member="m2",')).toBeCloseTo(4.1472, 9);
  expect(duration('edgetcd_deployment_month_cost_dollars')).toBeCloseTo(3 * 2.0736, 9);
  expect(duration('edgetcd_deployment_month_bill_dollars')).toBeCloseTo(12.5, 9);
  expect(duration('edgetcd_deployment_projected_month_bill_dollars')).toBeCloseTo(12.5, 9);
  expect(series.get('edgetcd_deployment_projected_month_bill_dollars{kind="logs"}')).toBe(0);
});

it('leaves out the sums while a member does not respond', () => {
  const names = [...rendered({ m1: awake, m2: null }).keys()];
  expect(names.some((name) => name.includes('member="m1"'))).toBe(true);
  expect(names.filter((name) => /deployment|"m2"/.test(name))).toEqual([]);
  expect(names).toEqual([...rendered({ m1: awake }, false).keys()]);
});

it('counts a kind as zero that a member of an earlier release does not report', () => {
  const { backups: _, ...month } = awake.month;
  const series = rendered({ m1: { ...awake, month } as MemberUsage });
  expect(series.get('edgetcd_month_cost_dollars{member="m1",kind="backups"}')).toBe(0);
});

it('has the measured time of its oldest member, and none beside an earlier release', () => {
  const aged = (seconds: number) => ({ ...awake, measured: { seconds, windowSeconds: 3_700 } });
  const measured = (m2: MemberUsage) =>
    rendered({ m1: aged(60), m2 }).get('edgetcd_deployment_measured_seconds');
  expect([measured(aged(500)), measured(awake)]).toEqual([500, undefined]);
});
