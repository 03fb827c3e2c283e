import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { bundleWorker, workerEntry } from '../../src/node/supervisor/bundle.ts';
import { HOST } from '../../src/node/supervisor/ports.ts';
import { memberUrl } from '../../src/node/supervisor/worker_bindings.ts';
import { describeExit, startWorkerd } from '../../src/node/supervisor/workerd.ts';
import { assert } from '../../src/shared/lib/assert.ts';
import { findFirstPort } from '../system.ts';
import { Inspector } from './inspector.ts';

export const memberNames = ['m1', 'm2', 'm3'] as const;
export type MemberName = (typeof memberNames)[number];

const readyWithinMs = 60_000;

/** Three members and their gateway in one isolate, as on Cloudflare and under `wrangler dev`. */
export interface SharedIsolate {
  readonly url: string;
  readonly pid: number;
  readonly inspector: Inspector;
  /** Why the process has ended, if it has. */
  readonly failure: () => string | null;
  stop(): Promise<void>;
}

/**
 * @param entry a module that serves instead of the Worker, and imports it as './worker.js'
 * @param heapMiB V8 fails with an error that ends the process when the heap alone needs more
 */
export async function startIsolate(
  signal: AbortSignal,
  variables: Readonly<Record<string, string>> = {},
  entry?: string,
  worker = workerEntry,
  heapMiB = 128,
): Promise<SharedIsolate> {
  const persistPath = mkdtempSync(join(tmpdir(), 'edgetcd-bench-isolate-'));
  const remove = () => rmSync(persistPath, { recursive: true, force: true });
  process.once('exit', remove);
  const port = await findFirstPort((first) => [first, first + 1]);
  const lines: string[] = [];
  const running = await startWorkerd({
    script: await bundleWorker(worker),
    ...(entry !== undefined && { entry }),
    bindings: {
      ALLOW_NONE_AUTHENTICATION: 'yes',
      EDGETCD_FEATURE_DELAY: '0',
      ETCD_INITIAL_CLUSTER: memberNames.map((name) => `${name}=do://${name}`).join(','),
      ETCD_LOG_LEVEL: 'warn',
      // The load takes most of the machine, and a new election would only interrupt it.
      ETCD_HEARTBEAT_INTERVAL: '500',
      ETCD_ELECTION_TIMEOUT: '10000',
      // The default for a Worker, instead of the one for a member with a process of its own.
      EDGETCD_VERSION_INDEX_BYTES: '',
      ...variables,
    },
    persistPath,
    listeners: [{ host: HOST, port }],
    v8Flags: [`--max-heap-size=${heapMiB}`],
    inspectorPort: port + 1,
    onLine: (_, line) => {
      lines.push(line);
      if (lines.length > 20) lines.shift();
    },
  });
  let failure: string | null = null;
  void running.exited.then((exit) => {
    failure = [`the process has ended: ${describeExit(exit)}`, ...lines].join('\n');
  });
  const stop = async (): Promise<void> => {
    await running.stop();
    remove();
  };
  try {
    const url = memberUrl(port);
    await untilReady(url, signal);
    const inspector = await Inspector.connect(port + 1);
    return { url, pid: running.pid, inspector, failure: () => failure, stop };
  } catch (error) {
    await stop();
    throw error;
  }
}

async function untilReady(url: string, signal: AbortSignal): Promise<void> {
  const deadlineMs = performance.now() + readyWithinMs;
  for (;;) {
    const { ok } = await fetch(`${url}/health`, { signal });
    if (ok) return;
    assert(performance.now() < deadlineMs, 'the members do not become ready');
    await sleep(100, undefined, { signal });
  }
}
