import { fileURLToPath } from 'node:url';
import { convertV4MiniflareOptions, Miniflare } from 'miniflare';
import { fetchWith } from '../../src/cli/http_fetch.ts';
import { bundleWorker } from '../../src/node/supervisor/bundle.ts';
import { HOST } from '../../src/node/supervisor/ports.ts';
import { compatibilityDate } from '../../src/node/supervisor/workerd_config.ts';
import { encodedValue, putPath } from '../requests.ts';
import { median } from '../summary.ts';
import { fixed, renderRows } from '../table.ts';

const ISOLATES = 5;
const PUTS = { 'the first put': 256, 'the second put': 256, 'a put of 1.5 MB': 1_500_000 };

/** The time of requests to new gateways, which is an upper bound on their CPU time. */
export async function measureGatewayTime(): Promise<string> {
  const script = await bundleWorker(fileURLToPath(new URL('gateway_worker.ts', import.meta.url)));
  const runs: number[][] = [];
  for (let i = 0; i < ISOLATES; i++) runs.push(await timesOf(script));
  const rows = Object.keys(PUTS).map((name, i) => [
    name,
    fixed(median(runs.map((times) => times[i] ?? 0)), 1),
  ]);
  return renderRows([['the gateway alone, in a new isolate', 'ms'], ...rows]);
}

async function timesOf(script: string): Promise<number[]> {
  const unsafeDirectSockets = [{ host: HOST, port: 0 }];
  const options = { script, modules: true, compatibilityDate, cf: false, unsafeDirectSockets };
  const miniflare = new Miniflare(convertV4MiniflareOptions(options));
  const fetch = fetchWith({ endpoints: [] });
  try {
    const { origin } = await miniflare.unsafeGetDirectURL();
    // Opens the connection without the gateway.
    await (await fetch(origin)).text();
    const times: number[] = [];
    for (const bytes of Object.values(PUTS)) {
      const body = JSON.stringify({ key: 'YQ==', value: encodedValue(bytes) });
      const startMs = performance.now();
      const response = await fetch(origin + putPath, { method: 'POST', body });
      const text = await response.text();
      if (!response.ok) throw new Error(`the gateway refuses a put: ${text}`);
      times.push(performance.now() - startMs);
    }
    return times;
  } finally {
    await miniflare.dispose();
  }
}
