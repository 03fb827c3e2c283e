import { abortAllDurableObjects, runDurableObjectAlarm, runInDurableObject } from 'cloudflare:test';
import { env } from 'cloudflare:workers';
import { expect, it } from 'vitest';
import { databaseClock } from '../../src/server/member/platform/database_clock.ts';
import { MemberAlarm } from '../../src/server/object/platform/member_alarm.ts';
import { limits } from '../../src/shared/config.ts';
import { post, until, untilWritable } from './client.ts';
import { Scratch } from './scratch.ts';

const MEMBERS = ['m1', 'm2', 'm3'];
const objectOf = (member: string) => env.MEMBER.getByName(`edgetcd/${member}`);

it("SQLite's clock is the wall clock in milliseconds, and costs no rows", async () => {
  await runInDurableObject(env.MEMBER.getByName('clock'), async (_, { storage }) => {
    const { sql } = new Scratch(storage);
    const clock = databaseClock(sql);
    const beforeMs = Date.now();
    const firstMs = clock();
    await scheduler.wait(5);
    expect(firstMs).toBeGreaterThanOrEqual(beforeMs);
    expect(firstMs).toBeLessThanOrEqual(Date.now());
    expect(clock()).toBeGreaterThan(firstMs);
    expect(sql.counters).toEqual({ rowsRead: 0, rowsWritten: 0 });
  });
});

it('the alarm for the longest lease replaces the watchdog', async () => {
  await runInDurableObject(env.MEMBER.getByName('longest'), async (_, { storage }) => {
    const alarm = new MemberAlarm(storage, { rowsRead: 0, rowsWritten: 0 });
    const watchdogAtMs = Date.now() + limits.watchdogMs;
    await alarm.set(watchdogAtMs);
    await alarm.set(Date.now() + 1000 * limits.leaseTtlSecondsMax);
    expect(await storage.getAlarm()).toBeGreaterThan(watchdogAtMs);
    await alarm.set(null);
  });
});

it("a new instance finds its alarm's time in the runtime, and does not set it again", async () => {
  await runInDurableObject(env.MEMBER.getByName('same time'), async (_, { storage }) => {
    const atMs = Date.now() + limits.sweepMs;
    await storage.setAlarm(atMs);
    const counters = { rowsRead: 0, rowsWritten: 0 };
    const alarm = new MemberAlarm(storage, counters);
    await storage.sync();
    await alarm.set(atMs);
    expect([await storage.getAlarm(), counters.rowsWritten]).toEqual([atMs, 0]);
    await alarm.set(null);
  });
});

it('an alarm for the time 0, at which a first backup is due, is not refused', async () => {
  await runInDurableObject(env.MEMBER.getByName('at once'), async (_, { storage }) => {
    await expect(async () => storage.setAlarm(0)).rejects.toThrow('<= 0');
    const alarm = new MemberAlarm(storage, { rowsRead: 0, rowsWritten: 0 });
    await Promise.all([alarm.set(0), alarm.set(null)]);
  });
});

it('every member has an alarm for a lease, which outlives a reset and ends the lease', async () => {
  for (const member of MEMBERS) await untilWritable(member);
  await post('/v3/lease/grant', { ID: '7', TTL: '3' });
  await post('/v3/kv/put', { key: 'YQ==', lease: '7' });
  const read = (member: string) =>
    post('/v3/kv/range', { key: 'YQ==', serializable: true }, member);
  for (const member of MEMBERS) {
    const alarm = () => runInDurableObject(objectOf(member), (_, ctx) => ctx.storage.getAlarm());
    await until(alarm, (atMs) => atMs !== null);
  }
  await abortAllDurableObjects();

  await runDurableObjectAlarm(objectOf('m2'));
  await until(
    () => read('m2'),
    ({ status, json }) => status === 200 && json['kvs'] === undefined,
  );
});
