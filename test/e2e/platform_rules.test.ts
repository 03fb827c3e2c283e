import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Miniflare } from 'miniflare';
import { afterAll, afterEach, beforeAll, expect, it } from 'vitest';
import type { Conditions } from '../../src/cli/conditions/conditions.ts';
import { type Bill, SOCKET_MESSAGE } from '../../src/cli/conditions/meter.ts';
import { BILL_PATH, DEPLOY_PATH } from '../../src/cli/conditions/with_conditions.ts';
import { Etcd } from '../../src/client/index.ts';
import { bundleWorker, workerEntry } from '../../src/node/supervisor/bundle.ts';
import { compatibilityDate } from '../../src/node/supervisor/workerd_config.ts';
import { conditionsModule } from '../../src/node/tools.ts';
import { LIMITS_QUERY } from '../../src/shared/api/limit_probes.ts';
import { platformLimits } from '../../src/shared/config/platform.ts';
import { nightlyIf } from '../support/cases.ts';
import { quietBindings } from '../support/deployment.ts';
import { allowErrors } from '../support/error_logs.ts';
import { launchMiniflare } from '../support/miniflare.ts';
import { Workshop } from './cluster.ts';
import { openWebSocket } from './web_socket.ts';

/** edgetcd, with routes and methods that break the platform's rules. */
const ENTRY = `
import * as product from ${JSON.stringify(workerEntry)};
import { withConditions } from ${JSON.stringify(conditionsModule)};
import { DailyLimits } from ${JSON.stringify(join(conditionsModule, '../daily_limits.ts'))};
class Member extends product.EtcdMember {
  async pool({ hops = 0, bytes = 0, alarmMs, variable }) {
    if (variable) return this.env[variable];
    const { storage } = this.ctx;
    if (hops > 0) return this.env.MEMBER.getByName('hop/' + hops).pool({ hops: hops - 1 });
    if (alarmMs) return storage.setAlarm(alarmMs).then(() => storage.getAlarm());
    if (bytes === 0) return 'done';
    storage.sql.exec('CREATE TABLE IF NOT EXISTS t (a, b)');
    storage.sql.exec('INSERT INTO t VALUES (?, ?)', new Uint8Array(bytes / 2), new Uint8Array(bytes / 2));
    return 'done';
  }
}
// Only the limits skip to the next day. An awake object would be billed for the hours in between.
const [DAY_MS, now, { check }] = [86_400_000, Date.now, DailyLimits.prototype];
let skippedMs = 0;
DailyLimits.prototype.check = function (kind) {
  Date.now = () => now() + skippedMs;
  try { check.call(this, kind); } finally { Date.now = now; }
};
async function fetch(request, env, context) {
  if (request.url.endsWith('/where')) return Response.json([request.cf.continent, request.headers.get('cf-placement')]);
  if (request.url.endsWith('/midnight')) return Response.json(skippedMs += DAY_MS - (now() + skippedMs) % DAY_MS);
  if (!request.url.endsWith('/try')) return product.default.fetch(request, env, context);
  const { calls = 1, ...wanted } = await request.json();
  const replies = Array.from({ length: calls }, () => env.MEMBER.getByName('try/0').pool(wanted));
  return Response.json(await Promise.all(replies).then(([reply]) => reply, (error) => error.message));
}
const wrapped = withConditions({ default: { fetch }, EtcdMember: Member });
export const { EtcdMember } = wrapped;
export default wrapped.default;`;

const UNTIL_SERVED = { timeout: 40_000, interval: 500 };

const workshop = new Workshop();
let script = '';
let miniflare: Miniflare | null = null;
beforeAll(async () => {
  const entry = join(workshop.dataDir(), 'entry.js');
  writeFileSync(entry, ENTRY);
  script = await bundleWorker(entry);
});
afterEach(() => miniflare?.dispose());
afterAll(() => workshop.clear());

async function start(conditions: Partial<Conditions>, variables = {}): Promise<string> {
  miniflare = launchMiniflare({
    ...{ modules: true, script, compatibilityDate },
    bindings: { ...quietBindings, ...variables, EDGETCD_CONDITIONS: JSON.stringify(conditions) },
    durableObjects: { MEMBER: { className: 'EtcdMember', useSQLite: true } },
  });
  return (await miniflare.ready).origin;
}

it('the conditions enforce the limits of the platform', async () => {
  const url = await start({ plan: 'free', placement: 'NA', alarmDelayMs: 60_000 });
  const attempt = async (wanted: object) =>
    (await fetch(`${url}/try`, { method: 'POST', body: JSON.stringify(wanted) })).json();
  expect(await attempt({ calls: 1_001 })).toBe('Too many subrequests.');
  expect(await attempt({ calls: 1_000 })).toBe('done');
  expect(await attempt({ hops: 15 })).toContain('depth limit');
  expect(await attempt({ hops: 14 })).toBe('done');
  expect(await attempt({ bytes: 2_000_002 })).toContain('SQLITE_TOOBIG');
  expect(await attempt({ bytes: 2_000_000 })).toBe('done');
  expect(await (await fetch(`${url}/version?${LIMITS_QUERY}`)).json()).toEqual({
    limits: {
      connections: { allowed: 12, refusal: null },
      depth: { allowed: 16, refusal: expect.stringContaining('depth limit') },
      subrequests: { allowed: 1_000, refusal: 'Too many subrequests.' },
      rowBytes: { allowed: 2_000_000, refusal: null },
      clockMs: { allowed: expect.any(Number), refusal: null },
    },
  });
  const alarmMs = Date.now() + 3_600_000;
  expect(await attempt({ alarmMs })).toBeGreaterThan(alarmMs);
  expect(await (await fetch(`${url}/where`)).json()).toEqual(['EU', 'remote-IAD']);
  await fetch(`${url}/v3/keys//a`, { method: 'PUT', body: 'merged' });
  expect(await (await fetch(`${url}/v3/keys/a`)).text()).toBe('merged');
});

it('an object keeps its variables after a deploy until the platform resets it', async () => {
  const url = await start({}, { COLOR: 'red' });
  const post = (path: string, body: object, headers = {}) =>
    fetch(url + path, { method: 'POST', body: JSON.stringify(body), headers });
  const color = async () => (await post('/try', { variable: 'COLOR' })).json();
  const colorsAfter = async (deploy: object) => {
    await post(DEPLOY_PATH, { variables: { COLOR: 'blue' }, ...deploy });
    return [await color(), await color()];
  };
  const reset = expect.stringContaining('its code was updated');
  expect(await color()).toBe('red');
  expect(await colorsAfter({})).toEqual(['red', 'red']);
  expect(await colorsAfter({ maxDelayMs: 0 })).toEqual([reset, 'blue']);
  expect(await colorsAfter({ maxDelayMs: 0, percent: 0 })).toEqual([reset, 'red']);
  expect((await post(DEPLOY_PATH, {}, { origin: 'https://page.example' })).status).toBe(403);
});

it('the Free plan stops at its daily limits', async () => {
  const url = await start({ plan: 'free', dailyShare: 0 });
  const response = await fetch(`${url}/try`, { method: 'POST', body: '{}' });
  expect(await response.json()).toContain('Exceeded allowed volume of requests');
});

for (const [kind, size] of [
  ['requests', 1],
  ['rowsWritten', 1],
  ['rowsWritten', 3],
] as const) {
  const when = nightlyIf(kind === 'rowsWritten' && size === 1);
  it(
    `members that their ${kind} have stopped serve after midnight, in a cluster of ${size}`,
    when,
    async () => {
      allowErrors(/Exceeded allowed/);
      const dailyShare = 0.003;
      const members = ['m1', 'm2', 'm3'].slice(0, size).map((name) => `${name}=do://${name}`);
      const url = await start(
        { plan: 'free', dailyShare, syncMs: 0 },
        { ETCD_INITIAL_CLUSTER: members.join() },
      );
      const send = (key: string, init: RequestInit = {}) =>
        fetch(`${url}/v3/keys/${key}`, { ...init, headers: { 'grpc-timeout': '5S' } });
      const put = (key: string) => send(key, { method: 'PUT', body: key });
      // The day must not end by itself.
      await fetch(`${url}/midnight`);
      await expect.poll(async () => (await put('0')).ok, UNTIL_SERVED).toBe(true);
      const limit = dailyShare * platformLimits.freeDaily[kind];
      let last = 0;
      for (let i = 1; i <= limit; i++) {
        if (!(await (kind === 'requests' ? send('0') : put(`${i}`))).ok) break;
        if (kind !== 'requests') last = i;
      }
      const bills = (await (await fetch(url + BILL_PATH)).json()) as Record<string, Bill>;
      expect(
        Object.values(bills).reduce((sum, bill) => sum + bill[kind], 0),
      ).toBeGreaterThanOrEqual(limit);
      expect((await put('refused')).ok).toBe(false);
      const health = await (await fetch(`${url}/health`)).text();
      expect(health.includes('EDGETCD_QUIESCE_AFTER=0'), health).toBe(kind === 'rowsWritten');

      await fetch(`${url}/midnight`);
      await expect.poll(async () => (await put('next')).ok, UNTIL_SERVED).toBe(true);
      const { kvs } = (await (await send('?prefix&limit=1000')).json()) as {
        kvs: { value_utf8: string }[];
      };
      const written = Array.from({ length: last + 1 }, (_, i) => `${i}`);
      expect(kvs.map((kv) => kv.value_utf8)).toEqual(expect.arrayContaining([...written, 'next']));
    },
  );
}

/** The bill of the first member by its own meter, and from outside. */
async function billsOf(url: string): Promise<[Bill, Bill]> {
  const headers = { 'x-etcd-endpoint': 'm1' };
  const metrics = await (await fetch(`${url}/metrics`, { headers })).text();
  const bills = (await (await fetch(url + BILL_PATH)).json()) as Record<string, Bill>;
  const total = (name: string) =>
    [...metrics.matchAll(new RegExp(`^edgetcd_${name}\\S* (\\S+)$`, 'gm'))].reduce(
      (sum, [, value]) => sum + Number(value),
      0,
    );
  const frames = total('requests_total\\{kind="\\w+_frame');
  const own: Bill = {
    requests: total('requests_total') - frames + frames * SOCKET_MESSAGE,
    rowsRead: total('storage_rows_read_total'),
    rowsWritten: total('storage_rows_written_total'),
    activeSeconds: total('active_seconds_total'),
  };
  return [own, bills['edgetcd/m1'] as Bill];
}

for (const [shape, members] of [
  ['one member', 'm1=do://m1'],
  ['three members', 'm1=do://m1,m2=do://m2,m3=do://m3'],
] as const) {
  const when = nightlyIf(shape === 'three members');
  it(`the meter of ${shape} agrees with a bill that is counted from outside`, when, async () => {
    const url = await start(
      { syncMs: 0 },
      { ETCD_INITIAL_CLUSTER: members, EDGETCD_QUIESCE_AFTER: '1000' },
    );
    using etcd = new Etcd({ endpoints: [url] });
    using session = new Etcd({ endpoints: [url], transport: 'session', webSocket: openWebSocket });
    // A member cannot count the time in which its module loads, which is long on a busy machine.
    await etcd.put('first');
    // The first scrape loads modules too, between the readings of the two meters.
    await billsOf(url);
    const [ownAtStart, outsideAtStart] = await billsOf(url);
    // Bursts with sleep in between, and leases that end by an alarm.
    for (let burst = 0; burst < 2; burst++) {
      for (let i = 0; i < 20; i++) await etcd.put(`k${i}`, (await session.get(`k${i}`)) ?? 'v');
      await etcd.call('/v3/lease/grant', { TTL: 2 });
      await sleep(4_000);
    }
    await sleep(members.includes(',') ? 6_000 : 0);
    const [own, outside] = await billsOf(url);
    own.activeSeconds -= ownAtStart.activeSeconds;
    outside.activeSeconds -= outsideAtStart.activeSeconds;
    for (const [kind, counted] of Object.entries(outside)) {
      const metered = own[kind as keyof Bill];
      const figures = `${kind}: ${metered}, and ${counted} from outside`;
      expect.soft(Math.abs(metered / counted - 1), figures).toBeLessThan(0.1);
    }
    expect.assertions(4);
  });
}
