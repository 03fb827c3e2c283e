import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Miniflare } from 'miniflare';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { bundleWorker, workerEntry } from '../../src/node/supervisor/bundle.ts';
import { compatibilityDate } from '../../src/node/supervisor/workerd_config.ts';
import { utf8 } from '../../src/shared/lib/bytes.ts';
import { launchMiniflare } from '../support/miniflare.ts';
import { eventually } from './cluster.ts';
import { hello, operation, RawSession } from './raw_session.ts';
import { openTextSocket } from './text_socket.ts';

const PORT = 24_170;
const HOST = '127.0.0.1';

/** The runtime evicts an object from memory after 10 idle seconds without timers. */
const EVICTION_MS = 18_000;

const base64 = (text: string): string => Buffer.from(text).toString('base64');

/** Three members of a deployment, which the runtime evicts while the cluster sleeps. */
describe('a sleeping cluster', () => {
  const directory = mkdtempSync(join(tmpdir(), 'edgetcd-'));
  let miniflare: Miniflare;

  beforeAll(async () => {
    miniflare = launchMiniflare({
      name: 'edgetcd',
      modules: true,
      script: await bundleWorker(workerEntry),
      compatibilityDate,
      bindings: {
        ALLOW_NONE_AUTHENTICATION: 'yes',
        EDGETCD_FEATURE_DELAY: '0',
        EDGETCD_ACCESS_LOG: 'off',
        EDGETCD_QUIESCE_AFTER: '1000',
        ETCD_INITIAL_CLUSTER: 'm1=do://m1,m2=do://m2,m3=do://m3',
        ETCD_LOG_LEVEL: 'error',
      },
      durableObjects: { MEMBER: { className: 'EtcdMember', useSQLite: true } },
      resourcePersistencePath: directory,
      host: HOST,
      unsafeDirectSockets: [{ host: HOST, port: PORT }],
    });
    await miniflare.ready;
  });

  afterAll(async () => {
    await miniflare.dispose();
    rmSync(directory, { recursive: true, force: true });
  });

  const post = async (path: string, body: unknown): Promise<Record<string, unknown>> => {
    const init = { method: 'POST', body: JSON.stringify(body) };
    const response = await fetch(`http://${HOST}:${PORT}${path}`, init);
    return { status: response.status, ...((await response.json()) as object) };
  };

  const put = async (key: string): Promise<void> => {
    const request = { key: base64(key), value: base64('value') };
    const isDone = async () => (await post('/v3/kv/put', request))['status'] === 200;
    await eventually('writable', 20_000, isDone);
  };

  /** A leader that was evicted is elected again, which raises the term. */
  const term = async (): Promise<number> => {
    const { header } = await post('/v3/maintenance/status', {});
    return Number((header as { raft_term: string }).raft_term);
  };

  const keys = async (): Promise<string[]> => {
    const range = { key: base64('\0'), range_end: base64('\0'), serializable: true };
    const { kvs } = await post('/v3/kv/range', range);
    return (kvs as { key: string }[]).map(({ key }) => Buffer.from(key, 'base64').toString());
  };

  it('keeps watches, sessions and the time of leases while its members are evicted', async () => {
    await put('a');
    const before = await term();
    const socket = await openTextSocket(PORT, '/v3/watch');
    const { messages } = socket;
    socket.send(JSON.stringify({ create_request: { key: base64('a') } }));
    const session = await RawSession.open(`ws://${HOST}:${PORT}/v3/session`);
    const writer = hello();
    writer.operation(operation(1, '/v3/watch', { createRequest: { key: utf8('a') } }));
    session.send(writer.take());
    for (const [lease, TTL] of Object.entries({ 7: 12, 8: 3_600 })) {
      await post('/v3/lease/grant', { ID: lease, TTL });
      await post('/v3/kv/put', { key: base64(`lease ${lease}`), value: '', lease });
    }
    await eventually('both watches', 5_000, () => messages.length + session.answers.length === 3);

    // The alarm for the shorter lease wakes the cluster once.
    await sleep(EVICTION_MS);
    expect(await keys()).toEqual(['a', 'lease 8']);
    await sleep(EVICTION_MS);

    writer.operation(operation(2, '/v3/kv/put', { key: utf8('a'), value: utf8('after') }));
    session.send(writer.take());
    await eventually('the event', 5_000, () => messages.length === 2);
    await eventually('event and response', 5_000, () => session.answers.length === 4);
    expect(session.answers.sort()).toEqual(['1 ok', '1 ok', '2 ok', 'welcome 1']);
    expect(await term()).toBeGreaterThan(before);
    const { TTL } = await post('/v3/lease/timetolive', { ID: '8' });
    expect(Number(TTL)).toBeLessThan(3_600 - (2 * EVICTION_MS) / 1000);
    expect(Number(TTL)).toBeGreaterThan(3_500);
    socket.close();
    session.socket.close();
  });

  it('keeps the totals of its usage, and is active for a moment at most', {
    tags: ['nightly'],
  }, async () => {
    await put('awake');
    const scrape = async (): Promise<(series: string) => number> => {
      const text = await (await fetch(`http://${HOST}:${PORT}/metrics`)).text();
      const samples = new Map([...text.matchAll(/^([^#\s]+) (\S+)$/gm)].map(([, s, v]) => [s, v]));
      return (series) => Number(samples.get(series));
    };
    // The deadlines of requests are timers as well.
    await sleep(8_000);
    const first = await scrape();
    await sleep(EVICTION_MS);
    const second = await scrape();
    const calls = 'edgetcd_requests_total{kind="call"}';
    expect(first(calls)).toBeGreaterThan(0);
    expect(second(calls)).toBe(first(calls));
    const active = 'edgetcd_active_seconds_total';
    expect(first(active)).toBeGreaterThan(0);
    expect(second(active)).toBeGreaterThanOrEqual(first(active));
    expect(second(active)).toBeLessThan(first(active) + 5);
    expect(second('edgetcd_member_awake{member="m1"}')).toBe(0);
    const storage = 'edgetcd_month_cost_dollars{member="m1",kind="storage"}';
    expect(second(storage)).toBeGreaterThan(first(storage));
  });
});
