import { writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { bundleWorker, workerEntry } from '../../src/node/supervisor/bundle.ts';
import { freePort } from '../../src/node/supervisor/ports.ts';
import { memberUrl } from '../../src/node/supervisor/worker_bindings.ts';
import type { WorkerdProcess } from '../../src/node/supervisor/workerd.ts';
import { eventually, Workshop } from '../e2e/cluster.ts';
import { isHealthy } from '../e2e/real_etcd.ts';
import { startWithHeldClock } from './runtime.ts';

const WAIT_MS = 2;
const source = (path: string) => JSON.stringify(join(dirname(workerEntry), path));

/** An object that stalls beyond the end of a wait, and then reads its clock. */
const ENTRY = `
import { DurableObject } from 'cloudflare:workers';
import { pass } from ${source('cli/conditions/delivery.ts')};
import { OutputGate } from ${source('cli/conditions/output_gate.ts')};
import { Timers } from ${source('server/member/platform/timers.ts')};
export class EtcdMember extends DurableObject {
  async stall(wait) {
    const { ctx } = this;
    const { sql } = ctx.storage;
    const trueMs = () => Math.round(1000 * sql.exec("SELECT unixepoch('subsec') AS s").one().s);
    const timers = new Timers(Date.now, { begin() {}, end() {} });
    const waits = {
      timer: () => timers.sleep(${WAIT_MS}),
      distance: () => pass({ durable: null, ms: ${WAIT_MS} }),
      write() {
        const gate = new OutputGate({ nextMs: () => ${WAIT_MS}, isStalled: false }, () => {});
        gate.guard(ctx);
        ctx.storage.sql.exec('CREATE TABLE written (a)');
        return gate.durable;
      },
    };
    const waiting = waits[wait]();
    await null;
    const endMs = trueMs() + 100;
    while (trueMs() <= endMs);
    const readings = { endMs, nowMs: Date.now(), trustedMs: timers.trustedNowMs() };
    await waiting;
    return readings;
  }
}
export default {
  async fetch(request, env) {
    const wait = new URL(request.url).pathname.slice(1);
    if (wait === 'health') return Response.json({ health: 'true' });
    return Response.json(await env.MEMBER.getByName(wait).stall(wait));
  },
};`;

const workshop = new Workshop();
let runtime: WorkerdProcess;
let url: string;

beforeAll(async () => {
  const entry = join(workshop.dataDir(), 'entry.js');
  writeFileSync(entry, ENTRY);
  const port = await freePort();
  url = memberUrl(port);
  runtime = await startWithHeldClock(port, {
    script: await bundleWorker(entry),
    bindings: {},
    persistPath: workshop.dataDir(),
    onLine: (_, line) => console.log(line),
  });
  await eventually('the Worker serves', 30_000, () => isHealthy(url));
});
afterAll(async () => {
  await runtime?.stop();
  await workshop.clear();
});

async function stallDuring(wait: string) {
  const response = await fetch(`${url}/${wait}`);
  return (await response.json()) as { endMs: number; nowMs: number; trustedMs: number | null };
}

it('a timer of the object holds its clock, and the object knows it', async () => {
  const { endMs, nowMs, trustedMs } = await stallDuring('timer');
  expect(nowMs).toBeLessThan(endMs);
  expect(trustedMs).toBeNull();
});

it.each(['write', 'distance'])('an emulated %s does not hold the clock', async (wait) => {
  const { endMs, trustedMs } = await stallDuring(wait);
  expect(trustedMs).toBeGreaterThanOrEqual(endMs);
});
