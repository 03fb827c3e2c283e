import { afterEach, expect, it, vi } from 'vitest';
import { addNewcomer, commands } from '../../src/cli/admin/move_command.ts';
import { DeploymentClient } from '../../src/cli/snapshot/deployment_client.ts';
import type { Task } from '../../src/cli/task.ts';
import { Etcd, EtcdError } from '../../src/client/index.ts';
import { ANONYMOUS } from '../../src/shared/api/call.ts';
import { Code } from '../../src/shared/api/errors/client_errors.ts';
import { newcomerUrl } from '../../src/shared/api/placement/move_plan.ts';
import { nameInUrl } from '../../src/shared/api/placement/peer_url.ts';
import { levelOf } from '../../src/shared/config/features.ts';
import { readLeaseLimits } from '../../src/shared/config/reads/read_lease.ts';
import { must } from '../../src/shared/lib/assert.ts';
import { ALL_CASES } from '../support/cases.ts';
import { allowErrors } from '../support/error_logs.ts';
import { NamedClusterSite, reliable } from '../support/testing/named_clusters.ts';
import { OPERATOR_TOKEN, releaseOf, Site, THIS_CHECKOUT } from '../support/testing/site.ts';

const THREE = { ETCD_INITIAL_CLUSTER: 'm1=do://m1,m2=do://m2,m3=do://m3' };
const STEP_MS = 400;

// Each removed member logs its removal.
allowErrors(/permanently removed/);

const sites: NamedClusterSite[] = [];
afterEach(() => {
  for (const site of sites.splice(0)) site.close();
});

interface Listed {
  readonly ID: string;
  readonly peerURLs: readonly [string];
  readonly isLearner?: boolean;
}

/** Runs `edgetcd move` with a location or with `--cancel`. @returns its output */
async function runMove(etcd: object, argument: string): Promise<string> {
  const lines: string[] = [];
  const task = {
    args: [argument],
    line: { isOn: (flag: string) => argument === `--${flag}` },
    out: { line: (text: string) => lines.push(text), flush() {} },
    check() {},
    target: { urls: ['/clusters/a'] },
    etcd: async () => etcd,
  };
  await commands['move']?.run(task as unknown as Task);
  return lines.join('\n');
}

/** A cluster whose clients always meet a new gateway, which knows only the founders. */
class Moving {
  readonly site: NamedClusterSite;
  readonly #path: string;
  #writes = 0;

  constructor(variables: Readonly<Record<string, string>>, path = '') {
    this.site = new NamedClusterSite({ EDGETCD_CLUSTERS: 'open', ...variables }, reliable);
    this.#path = path;
    sites.push(this.site);
  }

  async fetch(path: string, init?: RequestInit): Promise<Response> {
    return this.site.clock.hurry(this.site.fetchAnew(this.#path + path, init), 60_000);
  }

  async call<T = { message?: string }>(path: string, body: object = {}): Promise<T> {
    const response = await this.fetch(`/v3/${path}`, {
      method: 'POST',
      body: JSON.stringify(body),
    });
    return response.json();
  }

  async started(): Promise<this> {
    while ((await this.call('kv/put', { key_utf8: 'first' })).message) await this.wait(STEP_MS);
    await this.wait(5_000);
    return this;
  }

  wait(ms: number): Promise<void> {
    return this.site.clock.advance(ms);
  }

  async members(): Promise<readonly Listed[]> {
    return (await this.call<{ members?: Listed[] }>('cluster/member/list')).members ?? [];
  }

  async urls(): Promise<string[]> {
    return (await this.members()).map(({ peerURLs: [url] }) => url).sort();
  }

  async begin(location: string, count?: number) {
    const members = (await this.urls()).map((url) => ({ url, isLearner: false }));
    const replaced = members.map(({ url }) => nameInUrl(url)).slice(0, count);
    return this.add(newcomerUrl(members, location, replaced));
  }

  add(url: string, isLearner = true) {
    return this.call('cluster/member/add', { peerURLs: [url], isLearner });
  }

  /** Writes until the move has ended. Each write must succeed. */
  async finishUnderWrites(): Promise<void> {
    do {
      expect(await this.call('kv/put', { key_utf8: `k${this.#writes++}` })).toHaveProperty(
        'header',
      );
      await this.wait(STEP_MS);
    } while ((await this.urls()).join().includes('replaces'));
    const range = { key_utf8: 'k', prefix: true, count_only: true };
    expect(await this.call('kv/range', range)).toMatchObject({ count: `${this.#writes}` });
  }

  /** @param delay how long a request takes to arrive */
  async command(argument: string, delay = (_url: string) => this.wait(STEP_MS)): Promise<string> {
    const fetch = async (url: string, init?: RequestInit) => {
      await delay(url);
      return this.fetch(new URL(url).pathname, init);
    };
    using etcd = new Etcd({ clock: this.site.clock, binding: { fetch } });
    return await runMove(etcd, argument);
  }

  async remove(member: string): Promise<void> {
    const found = (await this.members()).find(({ peerURLs: [url] }) => nameInUrl(url) === member);
    expect(await this.call('cluster/member/remove', { ID: found?.ID })).toHaveProperty('header');
  }

  object(member: string) {
    const name = `edgetcd${this.#path}/${member}`;
    return must(
      this.site.objects.find((each) => each.name === name),
      name,
    );
  }

  async leader(): Promise<string> {
    const { leader } = await this.call<{ leader: string }>('maintenance/status');
    return nameInUrl((await this.members()).find(({ ID }) => ID === leader)?.peerURLs[0] ?? '');
  }
}

const at = (location: string, ...numbers: number[]) =>
  numbers.map((n) => `do://${location}-${n}?location=${location}`);

it.runIf(ALL_CASES)('moves twice under writes, and each door finds the members', async () => {
  const cluster = await new Moving(THREE).started();
  await cluster.call('kv/put', { key_utf8: 'large', value_utf8: 'x'.repeat(200_000) });
  await cluster.begin('oc');
  await cluster.finishUnderWrites();
  expect(await cluster.urls()).toEqual(at('oc', 4, 5, 6));
  await cluster.begin('enam');
  await cluster.finishUnderWrites();
  expect(await cluster.urls()).toEqual(at('enam', 7, 8, 9));
  expect(cluster.site.hints.get('edgetcd/enam-9')).toBe('enam');

  await cluster.wait(15_000);
  for (const name of ['m1', 'm2', 'm3', 'oc-4', 'oc-5', 'oc-6']) {
    expect(cluster.object(name).storedBytes).toBeLessThan(20_000);
  }
  // The first founder alone leads to the members.
  for (const name of ['m2', 'm3', 'oc-4', 'oc-5', 'oc-6']) cluster.object(name).stop();
  cluster.object('m1').end();
  const watch = { method: 'POST', body: '{"create_request":{"key_utf8":"a"}}' };
  const status = { method: 'POST', body: '{}', headers: { 'x-etcd-endpoint': 'enam-8' } };
  const doors = [
    ['/health'],
    ['/v2/keys'],
    ['/members'],
    ['/v3/watch', watch],
    ['/v3/maintenance/status', status],
  ] as const;
  for (const [path, init] of doors) {
    expect([path, (await cluster.fetch(path, init)).status]).toEqual([path, 200]);
  }
  const metrics = await (await cluster.fetch('/metrics')).text();
  expect(metrics.match(/^edgetcd_member_info.*location="enam"/gm)).toHaveLength(3);
});

it.runIf(ALL_CASES)('continues without any request, although members crash', async () => {
  const cluster = await new Moving(THREE).started();
  await cluster.begin('oc');
  for (let round = 0; round < 8; round++) {
    await cluster.wait(1_700);
    const isTotal = round % 3 === 2;
    const victims = isTotal
      ? cluster.site.objects
      : [cluster.object((await cluster.leader()) || 'oc-4')];
    for (const object of victims) object.end();
    if (isTotal) await cluster.wait(12_000);
  }
  await cluster.wait(60_000);
  expect(await cluster.urls()).toEqual(at('oc', 4, 5, 6));
});

it('replaces a failed voter first, which learns of its removal from removed members', async () => {
  const cluster = await new Moving(THREE).started();
  const failed = (await cluster.leader()) === 'm3' ? 'm2' : 'm3';
  cluster.object(failed).stop();
  await cluster.begin('oc');
  await cluster.wait(30_000);
  expect(await cluster.urls()).toEqual(at('oc', 4, 5, 6));
  cluster.object(failed).start();
  const init = { method: 'POST', body: '{"key":"AA=="}', headers: { 'x-etcd-endpoint': failed } };
  await cluster.fetch('/v3/kv/range', init);
  await cluster.wait(10_000);
  expect(await (await cluster.fetch('/v3/kv/range', init)).text()).toContain('permanently removed');
});

it('a majority that has moved also leads', async () => {
  const cluster = await new Moving(THREE).started();
  await cluster.begin('oc', 2);
  await cluster.finishUnderWrites();
  expect(await cluster.urls()).toEqual(['do://m3', ...at('oc', 4, 5)]);
  expect(await cluster.leader()).toMatch(/^oc-/);
  // The gateway now has a choice of locations, so members report the time of a read.
  const member = cluster.object('m3').stub(cluster.site.openGateway().isolate);
  const reply = await member.call('/v3/kv/range', '{"key":"AA=="}', ANONYMOUS);
  expect(reply).toMatchObject({ status: 200, servedMs: expect.any(Number) });
  const batch = Array(2).fill(['/v3/kv/range', '{"key":"AA=="}', ANONYMOUS]);
  expect(await member.batch(batch, false)).toHaveProperty('servedMs');
});

it('moves the lone member of a named cluster, which can still be changed and deleted', async () => {
  const cluster = await new Moving({}, '/clusters/shop').started();
  await cluster.begin('apac');
  await cluster.finishUnderWrites();
  await cluster.wait(15_000);
  expect(cluster.site.hints.get('edgetcd/clusters/shop/apac-2')).toBe('apac');
  const change = { method: 'PATCH', body: '{"limits":{"watchers":7}}' };
  expect(await (await cluster.fetch('', change)).json()).toMatchObject({
    members: [{ name: 'apac-2', location: 'apac' }],
    limits: { watchers: 7 },
  });
  const copy = await cluster.fetch('/copy', { method: 'POST', body: '{"to":"other"}' });
  expect(copy.status).toBe(201);
  expect((await cluster.fetch('', { method: 'DELETE' })).status).toBe(204);
  expect(cluster.site.objectsOf('shop').map(({ storedBytes }) => storedBytes)).toEqual([0, 0]);
});

it('the operator can still save a member that was removed by hand', async () => {
  const token = 'the-token-of-the-operator-of-this-deployment';
  const cluster = await new Moving({ ...THREE, EDGETCD_OPERATOR_TOKEN: token }).started();
  const removed = (await cluster.leader()) === 'm3' ? 'm2' : 'm3';
  await cluster.call('kv/put', { key_utf8: 'a key to rescue' });
  await cluster.remove(removed);
  await cluster.wait(20_000);
  cluster.object(removed).end();
  const headers = { authorization: `Bearer ${token}`, 'x-etcd-endpoint': removed };
  const response = await cluster.fetch('/snapshot', { headers });
  expect(await response.text()).toContain('a key to rescue');
});

it('--cancel removes a learner, and completes the replacement of a voter', async () => {
  const cluster = await new Moving(THREE).started();
  await expect(cluster.command('--cancel')).rejects.toThrow('no move is under way');
  await cluster.add('do://oc-4?location=oc');
  await cluster.wait(2_000);
  cluster.object('oc-4').stop();
  await cluster.remove('oc-4');
  await cluster.begin('oc');
  await expect(cluster.command('enam')).rejects.toThrow('a move to oc is under way');
  expect(await cluster.command('--cancel')).toContain('has ended with m1, m2, m3');

  // The next move has a newcomer of the same name, whose object has missed its removal.
  cluster.object('oc-4').start();
  await cluster.begin('oc');
  const hasLearner = async () => (await cluster.members()).some(({ isLearner }) => isLearner);
  for (let i = 0; i < 100 && (await hasLearner()); i++) await cluster.wait(STEP_MS);
  expect(await hasLearner()).toBe(false);
  expect(await cluster.command('--cancel')).toMatch(/has ended with m\d, m\d, oc-4$/);
  await cluster.wait(10_000);
  expect(await cluster.urls()).toEqual(['do://m2', 'do://m3', ...at('oc', 4)]);
});

it('--cancel keeps the number of voters if the removal of a failed one overtakes it', async () => {
  const cluster = await new Moving(THREE).started();
  const failed = (await cluster.leader()) === 'm3' ? 'm2' : 'm3';
  cluster.object(failed).stop();
  await cluster.begin('oc');
  while ((await cluster.members()).some(({ isLearner }) => isLearner)) await cluster.wait(STEP_MS);
  await cluster.command('--cancel', async (url) => {
    if (!url.endsWith('/update')) return cluster.wait(STEP_MS);
    while ((await cluster.urls()).includes(`do://${failed}`)) await cluster.wait(100);
  });
  await cluster.wait(5_000);
  const roles = (await cluster.members()).map(({ isLearner }) => (isLearner ? 'learner' : 'voter'));
  expect(roles).toEqual(['voter', 'voter', 'voter']);
});

it('the command follows the move beyond a request that times out', async () => {
  const url = newcomerUrl([{ url: 'do://m1', isLearner: false }], 'oc', ['m1']);
  const moved = { peerURLs: ['do://oc-2?location=oc'] };
  const moving = [{ peerURLs: ['do://m1'] }, { peerURLs: [url], isLearner: true }];
  const timeout = new EtcdError(Code.deadlineExceeded, 'context deadline exceeded', 'unknown');
  const call = vi.fn().mockResolvedValue({ members: [moved] });
  call.mockResolvedValueOnce({ members: moving }).mockRejectedValueOnce(timeout);
  expect(await runMove({ call }, 'oc')).toContain('the voters are oc-2');
});

it('the command begins the move although an election ends its first request', async () => {
  const election = new EtcdError(Code.unavailable, 'etcdserver: leader changed', 'unknown');
  const call = vi.fn().mockResolvedValue({ members: [{ peerURLs: ['do://m1'] }] });
  call.mockRejectedValueOnce(election);
  await addNewcomer({ call } as unknown as Etcd, 'do://oc-2?location=oc', 'oc');
  const paths = call.mock.calls.map(([path]) => path.split('/').at(-1));
  expect(paths).toEqual(['add', 'list', 'add']);
});

it('removes no voter while one of its writes waits for read leases', async () => {
  const cluster = await new Moving(THREE).started();
  await cluster.call('readleases', { declare: ['aw=='], duration_ms: readLeaseLimits.msMax });
  const leased = { headers: { 'x-edgetcd-read': 'leased' } };
  while (!(await cluster.fetch('/v3/keys/k', leased)).headers.has('x-edgetcd-read-lease')) {
    await cluster.wait(STEP_MS);
  }
  const follower = (await cluster.leader()) === 'm3' ? 'm2' : 'm3';
  await cluster.add(`do://oc-4?location=oc&replaces=${follower}`);
  while ((await cluster.members()).some(({ isLearner }) => isLearner)) await cluster.wait(100);
  const headers = { 'x-etcd-endpoint': follower };
  const put = await cluster.fetch('/v3/keys/k', { method: 'PUT', body: 'new', headers });
  expect(put.ok, await put.text()).toBe(true);
  await cluster.wait(5_000);
  expect(await cluster.urls()).not.toContain(`do://${follower}`);
});

it('the command refuses a federation', async () => {
  const members = ['do://m1', 'https://etcd-b.example'].map((url) => ({ peerURLs: [url] }));
  const etcd = { call: async () => ({ members }) };
  await expect(runMove(etcd, 'oc')).rejects.toThrow(/etcd-b.example .* federation/);
});

it('a downgrade ends a move, and refuses the next one', async () => {
  // Only a downgrade from the release that has introduced moves turns them off.
  await using site = new Site(await releaseOf(THIS_CHECKOUT, levelOf('moves')));
  const etcd = site.client();
  const newcomer = { peerURLs: ['do://a?location=oc&replaces=m1'], isLearner: true };
  await site.hurry(etcd.call('/v3/cluster/member/add', newcomer));
  await site.hurry(etcd.maintenance.downgrade('ENABLE', '3.4'));
  await site.clock.advance(2_000);
  expect((await etcd.call('/v3/cluster/member/list', {})).members).toMatchObject([{ name: 'm1' }]);
  await expect(etcd.call('/v3/cluster/member/add', newcomer)).rejects.toThrow(/earlier release/);
});

it('refuses a plan that cannot work', async () => {
  const cluster = await new Moving({ EDGETCD_JURISDICTION: 'eu' }).started();
  const refusal = async (url: string, isLearner = true) =>
    (await cluster.add(url, isLearner)).message;
  expect(await refusal('do://a?location=oc&replaces=m1')).toMatch(/outside the jurisdiction eu/);
  expect(await refusal('do://a?location=afr&replaces=m1')).toMatch(/afr hosts no objects/);
  expect(await refusal('do://a?location=weur&replaces=m7')).toMatch(/must be distinct voters/);
  expect(await refusal('do://a?location=weur&replaces=m1+m1')).toMatch(/must be distinct voters/);
  expect(await refusal('do://m1?location=weur&replaces=m1')).toMatch(/exists/);
  expect(await refusal('do://a?location=weur&replaces=m1', false)).toMatch(/must be a learner/);
  const [{ ID } = { ID: '' }] = await cluster.members();
  const peerURLs = ['do://m1?location=weur&replaces=m1'];
  expect((await cluster.call('cluster/member/update', { ID, peerURLs })).message).toMatch(
    /shorten/,
  );
  expect(await refusal('do://a?location=weur&replaces=m1')).toBeUndefined();
  expect(await refusal('do://b?location=eeur&replaces=m1')).toMatch(/weur has not ended/);

  const federated = await new Moving({ ETCD_NAME: 'm1' }).started();
  expect((await federated.begin('oc')).message).toMatch(/ETCD_NAME/);
});

it('looks up the result of a late write at a member that makes way', async () => {
  const cluster = await new Moving(THREE).started();
  await cluster.begin('oc');
  const { isolate } = cluster.site.openGateway();
  const member = cluster.object('m1').stub(isolate);
  const hurry = <T>(reply: Promise<T>) => cluster.site.clock.hurry(reply, 60_000);
  const get = () => hurry(member.call('/v3/kv/range', '{"key":"AA=="}', ANONYMOUS));
  while (!(await get()).retry) await cluster.wait(100);
  expect(await hurry(member.late('unknown'))).toMatchObject({ retry: false, results: [null] });
});

it.each([0, 60_000])('a restore finds the members at a deploy %i ms after a move', async (ms) => {
  const cluster = await new Moving({ ...THREE, EDGETCD_OPERATOR_TOKEN: OPERATOR_TOKEN }).started();
  await cluster.begin('oc');
  await cluster.finishUnderWrites();
  await cluster.wait(ms);
  cluster.site.deploy({});
  const operator = new DeploymentClient([''], OPERATOR_TOKEN, (path, init) =>
    cluster.fetch(path, init),
  );
  const lists = (await operator.members()).map(({ members }) => members.map(({ name }) => name));
  expect(lists.map((names) => names.sort().join())).toEqual(Array(3).fill('oc-4,oc-5,oc-6'));
});
