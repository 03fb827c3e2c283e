import { mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { build } from 'esbuild';
import { expect, it, onTestFinished } from 'vitest';
import { buildWorker } from '../src/build/build_worker.mjs';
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

it('an isolate compiles only so many bytes at its start, and none for a request', async () => {
  const directory = mkdtempSync(join(tmpdir(), 'edgetcd-modules-'));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  await buildWorker(directory);
  const text = (name: string) => readFileSync(join(directory, name), 'utf8');
  const bytesOf = (names: Iterable<string>) => [...names].map(text).join('').length;
  const withImports = (name: string) => {
    const names = new Set([name]);
    for (const each of names)
      for (const [, path = ''] of text(each).matchAll(/(?:from|import)"\.\/(.+?)"/g))
        names.add(path);
    return names;
  };
  const start = withImports('worker.js');
  expect(start.size).toBe(2);
  expect(bytesOf(start), 'what every isolate loads').toBeLessThanOrEqual(365_000);
  expect(text('worker.js').length, 'what the app bundles').toBeLessThanOrEqual(20_000);
  expect(text('worker.js')).toContain('EDGETCD_V2');
  // A module that a route loaded would stay broken if the CPU limit ended that request.
  const later = readdirSync(directory).filter((name) => !start.has(name));
  expect(later.map((name) => text(name).includes('roleOf=loadRoles()'))).toEqual([true]);
  expect(bytesOf(later), 'what an object loads').toBeLessThanOrEqual(950_000);
});
