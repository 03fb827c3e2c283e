import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import type { Bill } from '../../src/cli/conditions/meter.ts';
import { BILL_PATH } from '../../src/cli/conditions/with_conditions.ts';
import { bundleWorker } from '../../src/node/supervisor/bundle.ts';
import { HOST } from '../../src/node/supervisor/ports.ts';
import { memberUrl } from '../../src/node/supervisor/worker_bindings.ts';
import { startWorkerd, type WorkerdSpec } from '../../src/node/supervisor/workerd.ts';
import { compatibilityDate, compatibilityFlags } from '../../src/node/supervisor/workerd_config.ts';
import { workerdProgram } from '../../src/node/supervisor/workerd_program.ts';
import { billing, prices } from '../../src/shared/config/prices.ts';
import { findFirstPort } from '../system.ts';

export const SYNC_MS = 10;

/** Runs a Worker without V8 flags, until the caller runs `stops`. @returns its URL */
export async function deploy(
  spec: Pick<WorkerdSpec, 'script' | 'entry' | 'runtime' | 'bindings'>,
  members: number,
  stops: (() => Promise<void>)[],
): Promise<string> {
  const persistPath = mkdtempSync(join(tmpdir(), 'edgetcd-bench-cold-'));
  const port = await findFirstPort((first) => [first]);
  const names = Array.from({ length: members }, (_, i) => `m${i + 1}=do://m${i + 1}`);
  const bindings = {
    ETCD_INITIAL_CLUSTER: names.join(),
    ETCD_LOG_LEVEL: 'error',
    EDGETCD_ACCESS_LOG: 'off',
    ...spec.bindings,
  };
  const place = { persistPath, listeners: [{ host: HOST, port }] };
  const process = await startWorkerd({
    ...spec,
    ...place,
    bindings,
    v8Flags: [],
    onLine: () => {},
  });
  stops.push(() => process.stop().then(() => rmSync(persistPath, { recursive: true })));
  return memberUrl(port);
}

/** Deploys the Worker at this path with a root password. `/evict` evicts its objects at once. */
export async function deployEvicting(
  path: string,
  members: number,
  variables: Readonly<Record<string, string>>,
  stops: (() => Promise<void>)[],
): Promise<string> {
  const script = await bundleWorker(path);
  const entry = readFileSync(fileURLToPath(new URL('evicting_entry.mjs', import.meta.url)), 'utf8');
  const runtime = {
    program: workerdProgram,
    args: ['--experimental'],
    compatibilityDate,
    compatibilityFlags: [...compatibilityFlags, 'unsafe_module'],
  };
  const bindings = {
    // Each view meets a gateway that knows nothing of its cluster.
    EDGETCD_CONDITIONS: JSON.stringify({ syncMs: SYNC_MS, gatewayRequests: 1 }),
    EDGETCD_RECLAIM_SPACE: 'all',
    ETCD_ROOT_PASSWORD: crypto.randomUUID(),
    ...variables,
  };
  return deploy({ script, entry, runtime, bindings }, members, stops);
}

/** Repeats a request until the new deployment serves it. */
export async function untilServed<T>(request: () => Promise<T>, signal: AbortSignal): Promise<T> {
  for (let attemptsLeft = 60; ; await sleep(500, null, { signal })) {
    try {
      return await request();
    } catch (error) {
      if (--attemptsLeft === 0) throw error;
    }
  }
}

/** @throws Error unless the request succeeds */
export async function post(url: string, body: object = {}): Promise<string> {
  const response = await fetch(url, { method: 'POST', body: JSON.stringify(body) });
  const text = await response.text();
  if (!response.ok) throw new Error(`${url} has failed: ${text}`);
  return text;
}

/** At list prices, without the request to the Worker, which all have in common. */
export function dollarsOf({ requests, rowsRead, rowsWritten, activeSeconds }: Bill): number {
  const rows = rowsRead * prices.rows_read.dollars + rowsWritten * prices.rows_written.dollars;
  const duration = activeSeconds * billing.objectGigabytes * prices.duration.dollars;
  return requests * prices.requests.dollars + rows + duration;
}

/** The sum over all objects. */
export async function billOf(url: string): Promise<Bill> {
  const bills = Object.values(
    (await (await fetch(url + BILL_PATH)).json()) as Record<string, Bill>,
  );
  return billBy((name) => bills.reduce((sum, bill) => sum + bill[name], 0));
}

export function billBy(count: (name: keyof Bill) => number): Bill {
  return {
    requests: count('requests'),
    rowsRead: count('rowsRead'),
    rowsWritten: count('rowsWritten'),
    activeSeconds: count('activeSeconds'),
  };
}
