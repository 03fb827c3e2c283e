import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { bundleWorker } from '../../src/node/supervisor/bundle.ts';
import { freePort, HOST } from '../../src/node/supervisor/ports.ts';
import { memberUrl } from '../../src/node/supervisor/worker_bindings.ts';
import { startWorkerd } from '../../src/node/supervisor/workerd.ts';
import { post, untilServed } from '../cold/deployment.ts';
import { Inspector } from '../isolate/inspector.ts';
import { encodedValue, putPath } from '../requests.ts';
import { fixed, renderRows } from '../table.ts';
import { root } from './starter_bundle.ts';

/** The first puts let V8 optimize, which removes allocations. */
const [WARM_UP, PUTS] = [2_500, 1_500];

const VARIABLES = {
  ALLOW_NONE_AUTHENTICATION: 'yes',
  EDGETCD_ACCESS_LOG: 'off',
  ETCD_INITIAL_CLUSTER: 'm1=do://m1',
};

interface Sampled {
  readonly selfSize: number;
  readonly children: readonly Sampled[];
}

/** The bytes that gateway and member allocate for a lone put, by V8's sampling of the heap. */
export async function measureGarbage(against: string | null, signal: AbortSignal): Promise<string> {
  const checkouts = { edgetcd: root, ...(against && { rival: resolve(against) }) };
  const sizes: string[] = [];
  for (const checkout of Object.values(checkouts)) {
    const script = await bundleWorker(join(checkout, 'src/worker.ts'));
    sizes.push(fixed((await bytesOfPut(script, signal)) / 1000, 1));
  }
  return renderRows([
    ['kB of garbage', ...Object.keys(checkouts)],
    ['a put at one member', ...sizes],
  ]);
}

async function bytesOfPut(script: string, signal: AbortSignal): Promise<number> {
  const [port, inspectorPort] = [await freePort(), await freePort()];
  const persistPath = mkdtempSync(join(tmpdir(), 'edgetcd-bench-'));
  const place = { persistPath, inspectorPort, listeners: [{ host: HOST, port }] };
  const spec = { script, bindings: VARIABLES, v8Flags: [], onLine: () => {} };
  const workerd = await startWorkerd({ ...spec, ...place });
  const value = encodedValue(256);
  const put = (i: number) => post(memberUrl(port) + putPath, { key: btoa(`${i % 1000}`), value });
  try {
    await untilServed(() => put(0), signal);
    for (let i = 0; i < WARM_UP; i++) await put(i);
    const inspector = await Inspector.connect(inspectorPort);
    await inspector.call('HeapProfiler.startSampling', {
      samplingInterval: 2_048,
      includeObjectsCollectedByMajorGC: true,
      includeObjectsCollectedByMinorGC: true,
    });
    for (let i = 0; i < PUTS; i++) await put(i);
    const result = await inspector.call('HeapProfiler.stopSampling');
    inspector.close();
    return bytesOf((result as { profile: { head: Sampled } }).profile.head) / PUTS;
  } finally {
    await workerd.stop();
    rmSync(persistPath, { recursive: true, force: true });
  }
}

function bytesOf({ selfSize, children }: Sampled): number {
  return children.reduce((sum, child) => sum + bytesOf(child), selfSize);
}
