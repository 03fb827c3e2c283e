import { build } from 'esbuild';
import { expect, it } from 'vitest';
import { workerEntry } from '../src/node/supervisor/bundle.ts';

/** The files whose code is in a bundle of the Worker, and the size of the bundle. */
async function bundle(define: Record<string, string>) {
  const { metafile } = await build({
    entryPoints: [workerEntry],
    bundle: true,
    write: false,
    format: 'esm',
    conditions: ['workerd', 'worker', 'browser'],
    metafile: true,
    external: ['cloudflare:workers', 'node:*'],
    define,
  });
  const [output] = Object.values(metafile.outputs);
  const inputs = Object.entries(output?.inputs ?? {});
  const files = inputs.flatMap(([path, { bytesInOutput }]) => (bytesInOutput > 0 ? [path] : []));
  return { files, bytes: output?.bytes ?? 0 };
}

it('the build omits the v2 API if EDGETCD_V2 is false', async () => {
  const whole = await bundle({});
  const without = await bundle({ EDGETCD_V2: 'false' });
  const ofV2 = /src\/server\/v2\/(gateway|server)\//;
  expect(whole.files.filter((path) => ofV2.test(path)).length).toBeGreaterThan(10);
  expect(without.files.filter((path) => ofV2.test(path))).toEqual([]);
  expect(without.bytes).toBeLessThan(whole.bytes - 30_000);
});
