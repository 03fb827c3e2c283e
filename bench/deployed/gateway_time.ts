import { existsSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { transformSync } from 'esbuild';
import { bundleWorker } from '../../src/node/supervisor/bundle.ts';
import { freePort, HOST } from '../../src/node/supervisor/ports.ts';
import { memberUrl } from '../../src/node/supervisor/worker_bindings.ts';
import { startWorkerd } from '../../src/node/supervisor/workerd.ts';
import { pause } from '../../src/shared/lib/timers.ts';
import { encodedValue, putPath } from '../requests.ts';
import { median } from '../summary.ts';
import { fixed, renderRows } from '../table.ts';

const ISOLATES = 7;
const PUTS = { 'the first put': 256, 'the second put': 256, 'a put of 1.5 MB': 1_500_000 };
/** The runtime still works for a moment after a response. */
const SETTLE_MS = 30;

const EMPTY_WORKER = `export class EtcdMember {}
export default { fetch: async (request) => (await request.text(), new Response()) };`;

/** The CPU time of new gateways, beside that of a Worker which only reads the body. */
export async function measureGatewayTime(): Promise<string> {
  if (!existsSync('/proc/self/schedstat')) return "Only Linux reports the gateway's CPU time.";
  const bundle = await bundleWorker(fileURLToPath(new URL('gateway_worker.ts', import.meta.url)));
  const { code } = transformSync(bundle, { minify: true, format: 'esm' });
  const runs: number[][][] = [[], []];
  for (let i = 0; i < ISOLATES; i++) {
    for (const [j, script] of [code, EMPTY_WORKER].entries()) runs[j]?.push(await timesOf(script));
  }
  const rows = ['the start of the process', ...Object.keys(PUTS)].map((name, i) => [
    name,
    ...runs.map((own) => fixed(median(own.map((times) => times[i] ?? 0)), 1)),
  ]);
  return renderRows([['CPU time in a new isolate, ms', 'gateway', 'empty Worker'], ...rows]);
}

async function timesOf(script: string): Promise<number[]> {
  const port = await freePort();
  const persistPath = mkdtempSync(join(tmpdir(), 'edgetcd-bench-'));
  const spec = {
    script,
    bindings: {},
    persistPath,
    listeners: [{ host: HOST, port }],
    v8Flags: [],
  };
  const workerd = await startWorkerd({ ...spec, onLine: () => {} });
  /** Of the main thread, which runs the Worker. */
  const cpuMs = async () => {
    await pause(SETTLE_MS);
    return Number.parseInt(readFileSync(`/proc/${workerd.pid}/schedstat`, 'utf8'), 10) / 1e6;
  };
  try {
    const times = [await cpuMs()];
    // Opens the connection without the gateway.
    await (await fetch(memberUrl(port))).text();
    for (const bytes of Object.values(PUTS)) {
      const body = JSON.stringify({ key: 'YQ==', value: encodedValue(bytes) });
      const beforeMs = await cpuMs();
      const response = await fetch(memberUrl(port) + putPath, { method: 'POST', body });
      const text = await response.text();
      if (!response.ok) throw new Error(`the gateway refuses a put: ${text}`);
      times.push((await cpuMs()) - beforeMs);
    }
    return times;
  } finally {
    await workerd.stop();
    rmSync(persistPath, { recursive: true, force: true });
  }
}
