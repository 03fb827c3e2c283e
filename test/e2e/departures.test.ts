// @module-tag nightly, because these tests wait for minutes.

import { once } from 'node:events';
import { type ClientRequest, request } from 'node:http';
import { afterEach, expect, test } from 'vitest';
import { readCost } from '../../src/browse/cost.ts';
import { streamCount } from '../../src/cli/doctor/silence_check.ts';
import { Etcd } from '../../src/client/index.ts';
import { limits } from '../../src/shared/config.ts';
import { PATHS, serve } from './both_paths.ts';
import { Workshop } from './cluster.ts';

const CLIENTS = 1_000;
/** Clients that connect at the same time. */
const WAVE = 100;
/** Behind wrangler's proxy only the second probe fails. */
const POLL = { timeout: 3 * limits.streamProbeMs, interval: 250 };

const workshop = new Workshop();
afterEach(() => workshop.clear());

test.for(PATHS)(
  '%s forgets 1,000 watchers and 1,000 lock waiters that have left, and sleeps',
  { timeout: 2 * POLL.timeout },
  async (path) => {
    const url = await serve(workshop, path);
    using etcd = new Etcd({ endpoints: url, timeoutMs: 60_000 });
    const opened: ClientRequest[] = [];
    const post = (method: string, body: object) => {
      const sent = request(`${url}/v3/${method}`, { method: 'POST', agent: false });
      opened.push(sent);
      return sent.on('error', () => {}).end(JSON.stringify(body));
    };
    const queued = () => etcd.getAll().prefix('job/').count();
    const cost = async () => readCost(await etcd.maintenance.metrics());
    const streams = async () => streamCount(await cost());
    const arrive = async () => {
      // The lease outlasts the test, so only the departure can remove its key.
      const { ID } = await etcd.call('/v3/lease/grant', { TTL: 3_600 });
      post('lock/lock', { name: btoa('job'), lease: String(ID) });
      const [watch] = await once(post('watch', { create_request: { key: btoa('a') } }), 'response');
      await once(watch, 'data');
    };
    await etcd.put('job/holder', '');
    for (let i = 0; i < CLIENTS; i += WAVE) await Promise.all(Array.from({ length: WAVE }, arrive));
    await expect.poll(queued, POLL).toBe(CLIENTS + 1);
    expect(await streams()).toBe(2 * CLIENTS);

    for (const sent of opened) sent.destroy();
    const leftMs = performance.now();
    const report = (what: string) =>
      console.log(`${path}: ${what} after ${((performance.now() - leftMs) / 1_000).toFixed(1)} s`);
    await expect.poll(queued, POLL).toBe(1);
    report('no waiter');
    await expect.poll(streams, POLL).toBe(0);
    report('no watcher');
    await expect
      .poll(async () => (await cost()).members.some(({ isAwake }) => isAwake), POLL)
      .toBe(false);
    report('asleep');
  },
);
