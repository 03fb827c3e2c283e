import { describe, expect, it } from 'vitest';
import { acceptance } from './compare/accepted.ts';
import { type Bill, judge, type Run, SEEDS } from './compare/judge.ts';
import { drawScenario, PLAIN, shrinkSteps } from './compare/scenario.ts';
import { WORKLOADS } from './compare/workloads.ts';

const BILL: Bill = { requests: 100, 'rows read': 100, 'rows written': 100, 'awake ms': 10_000 };

/** @param times null: the call fails */
function run(times: readonly (number | null)[], bill: Partial<Bill> = {}): Run {
  const outcomes = times.map((ms) => (ms === null ? { error: 'a timeout' } : { ms }));
  return { outcomes, bill: { ...BILL, ...bill } };
}

/** Each release takes turns with its runs. */
function verdict(earlier: readonly Run[], later: readonly Run[]) {
  const at = (runs: readonly Run[], seed: number) => runs[(seed - 1) % runs.length] as Run;
  return judge(async (seed) => ({ earlier: at(earlier, seed), later: at(later, seed) }));
}

const requests = (...counts: number[]) => counts.map((requests) => run([100], { requests }));
const rows = (count: number) => [run([100], { 'rows written': count })];
const [served, failed] = [run([100, 100]), run([100, null])];

describe('the judge', () => {
  it.each<[string, Run[], Run[], string[]]>([
    ['a fifth more', requests(100), requests(120), []],
    ['a quarter more', requests(100), requests(125), ['requests']],
    ['less', requests(100), requests(10), []],
    ['more, within the variation', requests(100, 100, 160), requests(150), []],
    ['more, beyond the variation', requests(100, 100, 140), requests(150, 170), ['requests']],
    ['more with the first seed only', requests(100), requests(300, 100), []],
    ['one more row', rows(1), rows(2), []],
    ['rows instead of none', rows(0), rows(16), ['rows written']],
    [
      'one slow call of ten',
      [run(Array(10).fill(50))],
      [run([...Array(9).fill(50), 200])],
      ['slowest ms'],
    ],
    ['a call that fails', [served], [failed], ['failed calls']],
    ['a call that fails with half of the seeds', [served], [failed, served], ['failed calls']],
    ['a call that fails with one seed', [served], [failed, ...Array(5).fill(served)], []],
    ['a call that fails in both', [failed], [failed], []],
    ['failures and their costs', [served], [run([900, null], { requests: 900 })], ['failed calls']],
    ['the time and cost of a further call', [failed], [run([100, 9_000], { requests: 200 })], []],
    [
      'more cost with the same failure',
      [failed],
      [run([100, null], { requests: 200 })],
      ['requests'],
    ],
  ])('%s', async (_, earlier, later, worse) => {
    expect((await verdict(earlier, later)).worse).toEqual(worse);
  });

  it('runs further seeds only to confirm a difference', async () => {
    expect((await verdict(requests(100), requests(100))).pairs).toHaveLength(1);
    expect((await verdict(requests(100), requests(200))).pairs).toHaveLength(SEEDS);
  });
});

it('accepts a difference only for its release, figure and programs', () => {
  const facts = { ...PLAIN, workload: 'update', own: 'client', calls: 20 };
  const finding = { subject: 'update', figure: 'requests', size: 20, text: '', facts };
  expect(acceptance('programs', '32497df', finding)).toBeDefined();
  expect(acceptance('programs', '063c0e8', finding)).toBeUndefined();
  expect(acceptance('scripts', '32497df', finding)).toBeUndefined();
  for (const other of [{ figure: 'rows read' }, { facts: { ...facts, own: 'nothing' } }]) {
    expect(acceptance('programs', '32497df', { ...finding, ...other })).toBeUndefined();
  }
});

it('accepts more rows read only while they add little to the bill', () => {
  const facts = { ...PLAIN, workload: 'queue', earlier: 100, later: 10_000, billRatio: 1.1 };
  const accepts = (extraShare: number) => {
    const finding = { subject: 'queue', figure: 'rows read', size: 20, text: '' };
    return !!acceptance('programs', '32497df', { ...finding, facts: { ...facts, extraShare } });
  };
  expect([0.01, 0.1].map(accepts)).toEqual([true, false]);
});

describe('the scenarios', () => {
  const scenarios = Array.from({ length: 500 }, (_, seed) => drawScenario(seed));

  it('have every workload and fault, and vary every condition', () => {
    const valuesOf = (name: string) => new Set(scenarios.map((each) => Reflect.get(each, name)));
    expect(valuesOf('workload')).toEqual(new Set(Object.keys(WORKLOADS)));
    expect(valuesOf('fault').size).toBe(5);
    expect(Object.keys(PLAIN).filter((name) => valuesOf(name).size < 2)).toEqual([]);
  });

  it('shrink to the conditions that matter', async () => {
    const large = { ...drawScenario(1), calls: 400, stored: 5_000, cluster: 'named' } as const;
    const steps = await shrinkSteps(large, async (it) => it.calls > 30 && it.cluster === 'named');
    const { seed, workload } = large;
    expect(steps.at(-1)).toEqual({ ...PLAIN, seed, workload, calls: 50, cluster: 'named' });
  });
});
