import { setTimeout as sleep } from 'node:timers/promises';
import { parentPort, workerData } from 'node:worker_threads';
import { must } from '../src/shared/lib/assert.ts';
import { LoadConnection } from './connection.ts';
import { Latencies } from './latencies.ts';
import { type LoadSpec, sharesOf } from './load.ts';
import { PreparedLoop, type Tally } from './loop.ts';
import { httpRequests } from './requests.ts';

/** The message of the worker thread at the end of its run. */
export interface WorkerResult {
  readonly requests: number;
  readonly errors: number;
  readonly elapsedMs: number;
  readonly counts: Float64Array;
}

async function run(spec: LoadSpec): Promise<WorkerResult> {
  const tally: Tally = { requests: 0, errors: 0, latencies: new Latencies() };
  const connections = sharesOf(spec).flatMap((share, i) => {
    const url = new URL(share.url);
    const requests = httpRequests(url, spec, i + 1);
    return Array.from(
      { length: share.connections },
      // Each connection starts at a different request, so that they do not use the same keys in
      // step.
      (_, j) => new LoadConnection(url, new PreparedLoop(requests, j * 31, tally)),
    );
  });
  const startMs = performance.now();
  for (const connection of connections) connection.start();
  await sleep(spec.seconds * 1_000);
  const elapsedMs = performance.now() - startMs;
  for (const connection of connections) connection.stop();
  const { requests, errors, latencies } = tally;
  return { requests, errors, elapsedMs, counts: latencies.counts };
}

const port = must(parentPort, 'this file runs in a worker thread');
port.postMessage(await run(workerData as LoadSpec));
