import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { bundleWorker, workerEntry } from '../../src/node/supervisor/bundle.ts';
import { HOST } from '../../src/node/supervisor/ports.ts';
import {
  memberAddresses,
  memberBindings,
  memberUrl,
} from '../../src/node/supervisor/worker_bindings.ts';
import { startWorkerd } from '../../src/node/supervisor/workerd.ts';
import { must } from '../../src/shared/lib/assert.ts';
import { Latencies } from '../latencies.ts';
import type { LoadGenerator } from '../load.ts';
import type { ClustersOptions } from '../options.ts';
import { Client } from '../scale/http.ts';
import { median } from '../summary.ts';
import { findFirstPort, leaderFirst } from '../system.ts';
import type { Row } from '../table.ts';
import { clusterPath, readBack, writeFirst } from './named_cluster.ts';

const quiet = 'quiet';
const connections = 64;
const warmUpSeconds = 2;
/** The load begins before the measurement and ends after it. */
const leadMs = 500;

/** What the load is for, and the path that gets it. */
const loads = {
  'no load': null,
  'another cluster': clusterPath('noisy'),
  'an empty object': '/nothing',
  'the same cluster': clusterPath(quiet),
} as const;

interface Result {
  readonly puts: Latencies;
  readonly gets: Latencies;
  readonly rates: number[];
}

interface Neighbours {
  readonly url: string;
  readonly options: ClustersOptions;
  readonly generator: LoadGenerator;
  readonly signal: AbortSignal;
}

/**
 * Measures one client of a cluster while others put as much as they can: into another cluster of
 * the process, into an object that does nothing, and into the same cluster.
 */
export async function measureNeighbours(
  options: ClustersOptions,
  generator: LoadGenerator,
  signal: AbortSignal,
): Promise<Row[]> {
  const persistPath = mkdtempSync(join(tmpdir(), 'edgetcd-bench-'));
  const port = await findFirstPort((first) => [first]);
  const running = await startWorkerd({
    script: await bundleWorker(workerEntry),
    entry: readFileSync(new URL('shared_process.mjs', import.meta.url), 'utf8'),
    bindings: bindingsOf(port),
    persistPath,
    listeners: [{ host: HOST, port }],
    onLine: () => undefined,
  });
  try {
    const url = memberUrl(port);
    await leaderFirst([{ name: 'm1', url, pid: running.pid }], signal);
    return await measureRounds({ url, options, generator, signal });
  } finally {
    await running.stop();
    rmSync(persistPath, { recursive: true, force: true });
  }
}

/** The same as those of `npm start` with one member. */
function bindingsOf(port: number): Record<string, string> {
  const members = memberAddresses([port]);
  return memberBindings(must(members[0], 'a member'), {
    clusterName: 'edgetcd',
    clusterToken: 'bench',
    members,
    identityPorts: [port],
    peerSecret: 'bench'.repeat(8),
    logLevel: 'error',
    environment: { EDGETCD_CLUSTERS: 'open' },
  });
}

async function measureRounds(neighbours: Neighbours): Promise<Row[]> {
  const client = new Client(neighbours.url, 1);
  await writeFirst(client, quiet);
  for (const path of Object.values(loads)) await load(neighbours, path, warmUpSeconds);
  const results = Object.entries(loads).map(([what, path]) => {
    return { what, path, puts: new Latencies(), gets: new Latencies(), rates: [] as number[] };
  });
  for (let round = 0; round < neighbours.options.rounds; round++) {
    for (const result of results) await measure(neighbours, client, result.path, result);
  }
  client.close();
  const rows = results.map(({ what, rates, puts, gets }) => {
    const figures = [puts, gets].flatMap((each) => [50, 99].map((p) => each.percentileMs(p) ?? 0));
    return [what, median(rates).toFixed(0), ...figures.map((ms) => ms.toFixed(1))];
  });
  return [['load on', 'load/s', 'put p50', 'put p99', 'get p50', 'get p99'], ...rows];
}

async function measure(
  neighbours: Neighbours,
  client: Client,
  path: string | null,
  { puts, gets, rates }: Result,
): Promise<void> {
  const { options, signal } = neighbours;
  const noise = load(neighbours, path, options.seconds + 1);
  await sleep(leadMs, undefined, { signal });
  const endMs = performance.now() + options.seconds * 1_000;
  while (performance.now() < endMs) {
    await timed(puts, () => client.call(`${clusterPath(quiet)}/v3/kv/put`, putBody));
    await timed(gets, () => readBack(client, quiet));
  }
  rates.push(await noise);
}

const putBody = { key_utf8: 'key', value_utf8: `value of ${quiet}` };

async function timed(latencies: Latencies, call: () => Promise<unknown>): Promise<void> {
  const startMs = performance.now();
  await call();
  latencies.record((performance.now() - startMs) * 1_000);
}

/** @returns the puts of a second */
async function load(
  { url, generator, signal }: Neighbours,
  path: string | null,
  seconds: number,
): Promise<number> {
  if (path === null) return 0;
  const size = { keys: 10_000, valueBytes: 256 };
  const spec = { endpoints: [url + path], kind: 'put', connections, seconds, ...size } as const;
  return (await generator.run(spec, signal)).perSecond;
}
