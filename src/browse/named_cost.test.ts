import { expect, it } from 'vitest';
import { Code, type Etcd, EtcdError } from '../client/index.ts';
import { readCost } from './cost.ts';
import { namedCost, withNamed } from './named_cost.ts';

function deployment(count: number, error?: EtcdError): Etcd {
  const created = new Date(0).toISOString();
  async function* list() {
    if (error) throw error;
    for (let i = 0; i < count; i++)
      yield { created, monthDollars: 0.5, projection: { rows_written: 20e6 } };
  }
  return { clusters: { list } } as unknown as Etcd;
}

it('subtracts what the plan includes once, from the usage of all clusters', async () => {
  const own = readCost(
    [
      'edgetcd_deployment_month_cost_dollars{kind="rows_written"} 1',
      'edgetcd_deployment_projected_month_usage{kind="rows_written"} 30000000',
    ].join('\n'),
  );
  const { monthSoFar, month, monthBill } = withNamed(own, await namedCost(deployment(2)));
  expect([monthSoFar, month, monthBill]).toEqual([2, 70, 5 + 20]);
});

it('says when the sums lack clusters', async () => {
  expect(await namedCost(deployment(2), 2)).toMatchObject({ count: 2, lacking: null });
  expect((await namedCost(deployment(3), 2))?.lacking).toMatch(/more than 2/);
  const failing = (code: Code) => namedCost(deployment(0, new EtcdError(code, 'no')));
  expect((await failing(Code.unauthenticated))?.lacking).toMatch(/credential/);
  expect(await failing(Code.notFound)).toBeNull();
});
