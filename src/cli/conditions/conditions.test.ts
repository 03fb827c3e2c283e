import { readFileSync } from 'node:fs';
import { describe, expect, it, vi } from 'vitest';
import type { MemberNamespace } from '../../server/gateway/options/gateway_config.ts';
import { nearestLocation, roundTripMs } from '../../shared/api/placement/round_trips.ts';
import { seededPrng } from '../../shared/lib/prng.ts';
import { DEFAULTS, readConditions, readDeploy, readFault } from './conditions.ts';
import { DailyLimits } from './daily_limits.ts';
import { withEndOfWaitUntil } from './edge.ts';
import { Invocation } from './invocation.ts';
import { LocalPlatform } from './local_platform.ts';
import { Meter } from './meter.ts';
import { ObjectConditions, rowBytes } from './object_conditions.ts';
import { OutputGate } from './output_gate.ts';
import { StorageFaults } from './storage_faults.ts';
import { Versions } from './versions.ts';

describe('the file of --conditions', () => {
  it('may omit everything', () => {
    expect(readConditions('{}')).toMatchObject({ client: 'EU', syncMs: 10, crashIntervalMs: 0 });
  });

  it('has a valid example', () => {
    const example = new URL('../../../contrib/conditions.json', import.meta.url);
    const { roundTripMs: given, client } = readConditions(readFileSync(example, 'utf8'));
    expect(roundTripMs(client, 'weur', given)).toBe(20);
  });

  it.each([
    ['{', 'it is not JSON'],
    ['[]', 'it must be an object with seed, client, '],
    ['{"synchMs":1}', /synchMs is none of seed, .*did you mean syncMs\?/],
    ['{"client":"weur"}', 'client must be one of AF, AS, EU, NA, OC, SA'],
    ['{"plan":"pro"}', 'plan must be one of free, paid, null'],
    ['{"syncMs":"5"}', 'syncMs must be a number from 0 to 10000, not "5"'],
    ['{"crashIntervalMs":-1}', 'crashIntervalMs must be a number of at least 0, not -1'],
    ['{"overloadProbability":2}', 'overloadProbability must be a number from 0 to 1, not 2'],
    ['{"roundTripMs":{"weur":5}}', 'roundTripMs.weur must be an object with wnam, '],
    ['{"roundTripMs":{"weur":{"EU":5}}}', 'roundTripMs.weur.EU is none of wnam, '],
    ['{"roundTripMs":{"EU":{"weur":-5}}}', 'roundTripMs.EU.weur must be a number from 0 to 10000'],
  ])('rejects %s', (text, message) => {
    expect(() => readConditions(text)).toThrow(message);
  });
});

it('each row of a statement has a size of its own', () => {
  const values = ['ab', new Uint8Array(10), 7, new ArrayBuffer(20)];
  expect(rowBytes('INSERT INTO t VALUES (?, ?), (?, ?)', values)).toBe(28);
  expect(rowBytes('UPDATE t SET a = ?, b = ? WHERE c = ? AND d = ?', values)).toBe(40);
});

it('waitUntil ends 30 seconds after the response', async () => {
  vi.useFakeTimers();
  vi.spyOn(console, 'warn').mockImplementation(() => {});
  const ended = vi.fn();
  const context = { waitUntil: (work: Promise<unknown>) => void work.then(ended) };
  void withEndOfWaitUntil(context, async () => {
    context.waitUntil(new Promise(() => {}));
    await new Promise((resolve) => setTimeout(resolve, 5_000));
    return new Response();
  });
  await vi.advanceTimersByTimeAsync(34_999);
  expect(ended).not.toHaveBeenCalled();
  await vi.advanceTimersByTimeAsync(1);
  expect(ended).toHaveBeenCalled();
  vi.useRealTimers();
});

it.each([
  ['{"percent":101}', 'percent must be a number from 0 to 100'],
  ['{"variables":{"A":1}}', 'variables must be an object of strings'],
  ['{"variables":null}', 'variables must be an object of strings'],
])('%s is no deploy', (text, message) => {
  expect(() => readDeploy(text)).toThrow(message);
});

it('a fault has a known kind', () => {
  expect(() => readFault('{"member":"m1","error":"disk"}')).toThrow('error must be one of');
  expect(() => readFault('{"member":"m1","stallMs":"long"}')).toThrow('stallMs must be a number');
});

it('writes and stalls have the times that were asked for', () => {
  vi.useFakeTimers();
  const conditions = { ...DEFAULTS, syncMs: 25, syncMsP99: 100, stallsPerMinute: 4 };
  const storage = new StorageFaults(conditions, seededPrng(1));
  const minutes = 200;
  const times = Array.from({ length: 60 * minutes }, () => {
    vi.advanceTimersByTime(1_000);
    return storage.nextMs();
  }).sort((a, b) => a - b);
  const [writes, stalls] = [times.filter((ms) => ms < 500), times.filter((ms) => ms >= 500)];
  const at = (list: number[], share: number) => list[Math.floor(share * list.length)] ?? 0;
  expect(stalls.length / minutes).toBeCloseTo(4, 0);
  for (const ratio of [at(writes, 0.5) / 25, at(writes, 0.99) / 100, at(stalls, 0.5) / 595])
    expect(ratio).toBeCloseTo(1, 0.7);
  vi.useRealTimers();
});

it.each([
  [24_000, []],
  [31_000, [[expect.stringContaining('exceeded timeout')]]],
])('a stall of %i ms holds the later writes too', async (stallMs, resets) => {
  vi.useFakeTimers();
  const times = [stallMs, 1];
  const reset = vi.fn();
  const gate = new OutputGate({ nextMs: () => times.shift() ?? 0, isStalled: false }, reset);
  const ctx = { storage: { sql: { exec: vi.fn() } }, acceptWebSocket() {}, getWebSockets() {} };
  gate.guard(ctx as never);
  for (let i = 0; i < 2; i++) {
    ctx.storage.sql.exec('DELETE FROM meta');
    await vi.advanceTimersByTimeAsync(10_000);
  }
  expect(gate.durable).not.toBeNull();
  await vi.advanceTimersByTimeAsync(20_000);
  expect([gate.durable === null, reset.mock.calls]).toEqual([resets.length === 0, resets]);
  vi.useRealTimers();
});

it('the seventh call of a request waits for one of the six', async () => {
  const invocation = new Invocation('paid', 1, 6);
  const replies: (() => void)[] = [];
  const calls = Array.from({ length: 7 }, () =>
    invocation.open(() => new Promise<void>((resolve) => replies.push(resolve))),
  );
  expect(replies).toHaveLength(6);
  replies[0]?.();
  await calls[0];
  expect(replies).toHaveLength(7);
});

it.each([
  ['one request', () => 'a', 6],
  ['different requests', String, 8],
])('calls through a service binding have the connections of %s', async (_, idOf, expected) => {
  vi.useFakeTimers();
  using _timers = vi.spyOn(Meter, 'countTimers').mockReturnValue();
  const late = vi.fn((_ticket: string) => new Promise(() => {}));
  const env = { MEMBER: { getByName: () => ({ late }) }, EDGETCD_CONDITIONS: '{"openCallsMax":6}' };
  const platform = new LocalPlatform(env as never);
  const { MEMBER } = platform.gatewayEnv(env, 'EU');
  const call = () => (MEMBER as unknown as MemberNamespace).getByName('edgetcd/m1').late('');
  for (let i = 0; i < 8; i++) void platform.serve(call, idOf(i));
  await vi.advanceTimersByTimeAsync(1_000);
  expect(late).toHaveBeenCalledTimes(expected);
  vi.useRealTimers();
});

it('a rollout only adds objects, and resets those that stay awake too long', () => {
  vi.useFakeTimers();
  const versions = new Versions(seededPrng(1));
  const objects = Array.from({ length: 100 }, (_, i) => `m${i}`);
  const first = versions.ofObject('m0');
  const changedAt = (percent: number) => {
    versions.deploy({ variables: { A: '1' }, percent, maxDelayMs: 1_000 });
    return objects.filter((name) => versions.ofObject(name) !== first);
  };
  const [few, more] = [changedAt(10), changedAt(50)];
  expect([few.length > 0, few.length < more.length, more.length < 100]).not.toContain(false);
  expect(more).toEqual(expect.arrayContaining(few));
  const overdue = () => objects.filter((name) => versions.isOverdue(name, first));
  expect(overdue()).toEqual([]);
  vi.advanceTimersByTime(1_000);
  expect(overdue()).toEqual(more);
  expect([changedAt(100), changedAt(0)]).toEqual([objects, []]);
  vi.useRealTimers();
});

it('the Free plan refuses one kind of operation until midnight', () => {
  vi.useFakeTimers({ now: Date.parse('2027-01-01T23:59:59Z') });
  vi.spyOn(console, 'warn').mockImplementation(() => {});
  const bill = { requests: 0, rowsRead: 0, rowsWritten: 0, activeSeconds: 0 };
  const limits = new DailyLimits({ m1: bill, m2: bill }, 0.5);
  limits.check('rowsWritten');
  bill.rowsWritten = 25_000;
  expect(() => limits.check('rowsWritten')).toThrow('Exceeded allowed rows written');
  expect(() => limits.check('rowsRead')).not.toThrow();
  vi.advanceTimersByTime(1_000);
  expect(() => limits.check('rowsWritten')).not.toThrow();
  vi.useRealTimers();
});

it('a given round trip holds in both directions', () => {
  const given = { weur: { enam: 500 } };
  expect(roundTripMs('weur', 'enam', given)).toBe(500);
  expect(roundTripMs('enam', 'weur', given)).toBe(500);
  expect(roundTripMs('EU', 'weur', given)).toBe(11);
});

it('an object without a hint is created near its first client', () => {
  expect(nearestLocation('AS', {})).toBe('apac-se');
  expect(nearestLocation('NA', { NA: { weur: 1 } })).toBe('weur');
});

it.each([
  ['meta', 1],
  ['__miniflare_do_name', 0],
])('a write to %s is billed and waited for as %i rows', async (table, rows) => {
  const bill = { requests: 0, rowsRead: 0, rowsWritten: 0, activeSeconds: 0 };
  const platform = {
    conditions: DEFAULTS,
    storageOf: () => new StorageFaults(DEFAULTS, seededPrng(1)),
    versions: { ofObject: vi.fn() },
    meterOf: () => new Meter(bill, null),
    invocation: vi.fn(),
    crashLater: vi.fn(),
  };
  const storage = { sql: { exec: (_query: string) => ({ rowsRead: 0, rowsWritten: 1 }) } };
  const ctx = { id: {}, storage, acceptWebSocket: vi.fn(), getWebSockets: vi.fn() };
  const { gate } = new ObjectConditions(platform as never, ctx as never);
  ctx.storage.sql.exec(`INSERT OR REPLACE INTO ${table} VALUES (1, 2)`);
  expect(gate.durable !== null).toBe(rows > 0);
  await gate.durable;
  expect(bill.rowsWritten).toBe(rows);
});
