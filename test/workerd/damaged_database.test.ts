import { abortAllDurableObjects, runInDurableObject } from 'cloudflare:test';
import { env } from 'cloudflare:workers';
import { beforeEach, describe, expect, it } from 'vitest';
import { blobOf } from '../../src/server/storage/sql.ts';
import { allowErrors } from '../support/error_logs.ts';
import { get, post, put, readValue, until, untilWritable } from './client.ts';

beforeEach(async () => {
  for (const member of ['m1', 'm2', 'm3']) await untilWritable(member);
});

/** Damages the database of m3, and restarts all members. */
async function spoil(work: (sql: SqlStorage) => void): Promise<void> {
  const stub = env.MEMBER.getByName('edgetcd/m3');
  await runInDurableObject(stub, async (_, { storage }) => {
    work(storage.sql);
    await storage.sync();
  });
  await abortAllDurableObjects();
}

/** m3 reports the damage instead of serving; the others serve the earlier writes. */
async function expectRefused(reason: RegExp): Promise<void> {
  for (const [path, body] of [
    ['/v3/kv/range', { key: 'YQ==', serializable: true }],
    ['/v3/kv/put', { key: 'YQ==' }],
    ['/v3/maintenance/status', {}],
  ] as const) {
    const { status, json } = await until(
      () => post(path, body, 'm3'),
      ({ text }) => reason.test(text),
    );
    expect([status, json['code']]).toEqual([503, 14]);
  }
  const health = await get('/health', { headers: { 'x-etcd-endpoint': 'm3' } });
  expect(health.status).toBe(503);
  expect(health.text).toMatch(reason);
  for (const member of ['m1', 'm2']) {
    await untilWritable(member);
    expect(await readValue('kept', member)).toBe('yes');
  }
}

describe('a member whose database', () => {
  it('has another schema version starts only with the matching release', async () => {
    allowErrors(/written by an earlier release/);
    await put('kept', 'yes', 'm3');
    await spoil((sql) => sql.exec("UPDATE meta SET value = 1 WHERE name = 'schemaVersion'"));
    await expectRefused(
      /written by an earlier release \d+\.\d+\.\d+ .schema version 1, this one knows 2.: go/,
    );
    await spoil((sql) => sql.exec("UPDATE meta SET value = 2 WHERE name = 'schemaVersion'"));
    await untilWritable('m3');
    expect(await readValue('kept', 'm3')).toBe('yes');
  });

  it('has a damaged log row refuses to start', async () => {
    allowErrors(/^log row \d+ is damaged/);
    await put('kept', 'yes', 'm3');
    await spoil((sql) => {
      const last = sql.exec('SELECT first, body FROM log_1 ORDER BY first DESC LIMIT 1').one();
      const body = blobOf(last['body'] as ArrayBuffer);
      body.set([(body[3] ?? 0) ^ 1], 3);
      sql.exec('UPDATE log_1 SET body = ? WHERE first = ?', body, Number(last['first']));
    });
    await expectRefused(/log row \d+ is damaged/);
  });
});
