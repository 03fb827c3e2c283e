import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { type Conditions, readConditions } from '../../src/cli/conditions/conditions.ts';
import { bundleWorker } from '../../src/node/supervisor/bundle.ts';
import { HOST } from '../../src/node/supervisor/ports.ts';
import { memberUrl } from '../../src/node/supervisor/worker_bindings.ts';
import { startWorkerd } from '../../src/node/supervisor/workerd.ts';
import { HOST_LOCATIONS, type HostLocation } from '../../src/shared/api/placement/location.ts';
import { PLACES, type Place, roundTripMs } from '../../src/shared/api/placement/round_trips.ts';
import { findFirstPort } from '../system.ts';

/** Where the objects of a deployment are. The first one leads. */
export interface Layout {
  readonly name: string;
  readonly worker:
    | 'app_worker.ts'
    | 'cluster_worker.ts'
    | 'object_worker.ts'
    | 'watchers_worker.ts';
  readonly locations: readonly HostLocation[];
  readonly variables?: Readonly<Record<string, string>>;
  readonly timeouts?: typeof oceanTimeouts;
}

export interface Deployment {
  readonly url: string;
  stop(): Promise<void>;
}

/** How long a new cluster may take to serve. */
const readyWithinMs = 120_000;

/** Members an ocean apart need longer timeouts: see docs/operation/cloudflare.md. */
const oceanTimeouts = { heartbeatMs: 500, electionMs: 5_000 };

/** The conditions of the platform, with all times longer by a factor. */
function slowConditions(factor: number): Conditions {
  // One request of the app makes all calls of a measurement.
  const conditions = readConditions('{"plan":null}');
  const row = (from: Place) =>
    HOST_LOCATIONS.map((to) => [to, factor * roundTripMs(from, to, {})] as const);
  const rows = PLACES.map((from) => [from, Object.fromEntries(row(from))] as const);
  const { syncMs } = conditions;
  return { ...conditions, syncMs: factor * syncMs, roundTripMs: Object.fromEntries(rows) };
}

/**
 * Runs a deployment in one process, at the distances of its layout.
 * @param slowdown the factor by which all times are longer
 */
export async function startDeployment(
  layout: Layout,
  slowdown: number,
  signal: AbortSignal,
): Promise<Deployment> {
  const persistPath = mkdtempSync(join(tmpdir(), 'edgetcd-bench-regions-'));
  const port = await findFirstPort((first) => [first]);
  const { timeouts = oceanTimeouts } = layout;
  const names = layout.locations.map((_, i) => `m${i + 1}`);
  const process = await startWorkerd({
    script: await bundleWorker(fileURLToPath(new URL(layout.worker, import.meta.url))),
    bindings: {
      EDGETCD_CONDITIONS: JSON.stringify(slowConditions(slowdown)),
      ETCD_HEARTBEAT_INTERVAL: String(slowdown * timeouts.heartbeatMs),
      ETCD_ELECTION_TIMEOUT: String(slowdown * timeouts.electionMs),
      ETCD_INITIAL_CLUSTER: names.map((name) => `${name}=do://${name}`).join(','),
      ETCD_LOCATION_HINTS: names.map((name, i) => `${name}=${layout.locations[i]}`).join(','),
      ETCD_LOG_LEVEL: 'error',
      EDGETCD_ACCESS_LOG: 'off',
      ...(layout.worker === 'app_worker.ts' || layout.worker === 'watchers_worker.ts'
        ? { ETCD_ROOT_PASSWORD: crypto.randomUUID() }
        : { ALLOW_NONE_AUTHENTICATION: 'yes' }),
      EDGETCD_FEATURE_DELAY: '0',
      ...layout.variables,
    },
    persistPath,
    v8Flags: [],
    listeners: [{ host: HOST, port }],
    onLine: () => {},
  });
  const stop = async (): Promise<void> => {
    await process.stop();
    rmSync(persistPath, { recursive: true, force: true });
  };
  const url = memberUrl(port);
  try {
    if (layout.worker !== 'object_worker.ts') await leadByFirst(url, signal);
    return { url, stop };
  } catch (error) {
    await stop();
    throw error;
  }
}

/** Waits until the first member leads and every member knows that. */
async function leadByFirst(url: string, signal: AbortSignal): Promise<void> {
  const deadlineMs = performance.now() + readyWithinMs;
  const post = async (path: string, member: string, body: object = {}) => {
    const headers = { 'x-etcd-endpoint': member };
    const init = { method: 'POST', body: JSON.stringify(body), headers, signal };
    return (await (await fetch(url + path, init)).json()) as Status;
  };
  while (performance.now() < deadlineMs) {
    const statuses = await Promise.all(
      ['m1', 'm2', 'm3'].map((member) => post('/v3/maintenance/status', member)),
    );
    const first = statuses[0]?.header?.member_id;
    const leaders = new Set(statuses.map(({ leader }) => leader));
    const [leader] = leaders;
    if (first !== undefined && leader !== undefined && leaders.size === 1) {
      if (leader === first) return;
      const at = statuses.findIndex(({ header }) => header?.member_id === leader);
      await post('/v3/maintenance/transfer-leadership', `m${at + 1}`, { targetID: first });
    }
    await sleep(500, undefined, { signal });
  }
  throw new Error(`the first member does not lead after ${readyWithinMs / 1_000} s`);
}

interface Status {
  readonly header?: { readonly member_id: string };
  readonly leader?: string;
}
