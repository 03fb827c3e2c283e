import { expect, it } from 'vitest';
import { FakeMembers, OK } from '../../../../test/support/gateway/fake_members.ts';
import type { MemberRpc, PlainReply } from '../../../shared/api/call.ts';
import type { MemberHint } from '../../../shared/api/placement/member_hint.ts';
import { type MemberUsage, noCounts, usageOf } from '../../../shared/metrics/usage.ts';
import { createGateway } from '../app.ts';
import type { GatewayEnv } from '../options/gateway_config.ts';

/** A gateway of m1 and m2, whose members have written a million rows each. */
function setUp() {
  const asked: string[] = [];
  const month = usageOf({ ...noCounts(), rowsWritten: 1e6 });
  const usage: MemberUsage = { month, projection: month, members: null };
  const usages = new Map<string, MemberUsage | null>([
    ['m1', usage],
    ['m2', usage],
    ['m3', usage],
  ]);
  const inspect = async (name: string, path: string): Promise<PlainReply> => {
    asked.push(`${name} ${path}`);
    if (path === '/metrics') return { status: 200, contentType: 'text/plain', body: 'a 1\n' };
    const found = usages.get(name);
    if (!found) throw new Error('lost');
    return { status: 200, contentType: 'application/json', body: JSON.stringify(found) };
  };
  const env: GatewayEnv = {
    ALLOW_NONE_AUTHENTICATION: 'yes',
    EDGETCD_ACCESS_LOG: 'off',
    ETCD_INITIAL_CLUSTER: 'm1=do://m1,m2=do://m2',
    ETCD_LOCATION_HINTS: 'm1=weur',
    MEMBER: {
      getByName: (object) => {
        const name = object.replace('edgetcd/', '');
        return { inspect: (path: string) => inspect(name, path) } as unknown as MemberRpc;
      },
    },
  };
  const gateway = createGateway();
  const scrape = async (endpoint?: string) => {
    const headers = endpoint === undefined ? {} : { 'x-etcd-endpoint': endpoint };
    const response = await gateway.fetch(new Request('http://edge/metrics', { headers }), env);
    return response.text();
  };
  return { asked, usage, usages, scrape };
}

const costOf = (member: string) =>
  `edgetcd_month_cost_dollars{member="${member}",kind="rows_written"} 1\n`;
const SUM = 'edgetcd_deployment_month_cost_dollars{kind="rows_written"}';

it('/metrics has the costs of all members and their sum', async () => {
  const { asked, scrape } = setUp();
  const text = await scrape();
  expect(text).toMatch(/^a 1\n# HELP /);
  expect(text).toContain(costOf('m1'));
  expect(text).toContain(costOf('m2'));
  expect(text).toContain(`${SUM} 2\n`);
  expect(text).toContain('edgetcd_deployment_month_bill_dollars{kind="rows_written"} 0\n');
  expect(text).toContain('edgetcd_member_info{member="m1",location="weur",jurisdiction=""} 1\n');
  expect(text).toContain('edgetcd_member_info{member="m2",location="",jurisdiction=""} 1\n');
  expect(asked).toEqual(['m1 /metrics', 'm1 /usage', 'm2 /usage']);
});

it('/metrics of one member has only its costs', async () => {
  const { asked, scrape } = setUp();
  const text = await scrape('m2');
  expect(text).toContain(costOf('m2'));
  expect(text).not.toMatch(/deployment|"m1"/);
  expect(asked).toEqual(['m2 /metrics', 'm2 /usage']);
});

it('the costs include a member that was added later', async () => {
  const { usage, usages, scrape } = setUp();
  const members: MemberHint[] = ['m1', 'm2', 'm3'].map((name) => {
    return { name, isLearner: name === 'm3', location: null };
  });
  usages.set('m2', { ...usage, members });
  expect(await scrape()).toContain(`${SUM} 3\n`);
});

it('there is no sum without the usage of a lost member', async () => {
  const { usages, scrape } = setUp();
  usages.set('m2', null);
  const text = await scrape();
  expect(text).toContain(costOf('m1'));
  expect(text).not.toMatch(/_deployment|cost.*"m2"/);
});

it('/metrics is of the same member after another one was elected', async () => {
  const members = new FakeMembers();
  members.behave('m1', () => ({ ...OK, leader: 'm2' }));
  await members.post('/v3/kv/put');
  await members.post('/v3/kv/put');
  await members.fetch('/metrics');
  expect(members.asked.slice(0, 3)).toEqual(['m1', 'm2', 'm1']);
});
