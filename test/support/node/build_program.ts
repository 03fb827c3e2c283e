import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath, pathToFileURL } from 'node:url';
import { build, type Plugin } from 'esbuild';
import { bundleWorker, workerEntry } from '../../../src/node/supervisor/bundle.ts';
import { workerBundle } from '../../../src/node/worker_bundle.mjs';

const root = fileURLToPath(new URL('../../..', import.meta.url));

/** Takes the arguments of bootstrap.mjs. */
const ENTRY = `if (process.argv[2] === 'edgetcd') process.argv.splice(2, 1);
  await import('./src/cli/edgetcd.ts');`;

/**
 * Vitest's global setup for tests of real processes. bootstrap.mjs compiles the program and bundles
 * the Worker at each start, which is more than half of its CPU time. This does both once for all
 * starts: see program.ts.
 * @returns the teardown
 */
export default async function buildProgram(): Promise<() => void> {
  mkdirSync(join(root, '.build'), { recursive: true });
  const outdir = mkdtempSync(join(root, '.build', 'program-'));
  const worker = join(outdir, 'worker.js');
  writeFileSync(worker, await bundleWorker(workerEntry));
  await build({
    stdin: { contents: ENTRY, resolveDir: root },
    outdir,
    bundle: true,
    splitting: true,
    packages: 'external',
    platform: 'node',
    format: 'esm',
    target: 'node22',
    define: workerBundle.define,
    plugins: [asCheckout(worker)],
  });
  process.env['BUILT_PROGRAM'] = join(outdir, 'stdin.js');
  return () => rmSync(outdir, { recursive: true, force: true });
}

/** Each module keeps its own URL, so that the program finds the files of the checkout. */
function asCheckout(worker: string): Plugin {
  const bundled = `import { readFile } from 'node:fs/promises';
    export const workerEntry = ${JSON.stringify(worker)};
    export const bundleWorker = (entry) => readFile(entry, 'utf8');`;
  return {
    name: 'as-checkout',
    setup({ onLoad }) {
      onLoad({ filter: /supervisor.bundle\.ts$/ }, () => ({ contents: bundled }));
      onLoad({ filter: /\.(ts|mjs)$/ }, ({ path }) => {
        const url = JSON.stringify(pathToFileURL(path));
        const contents = readFileSync(path, 'utf8').replaceAll('import.meta.url', url);
        return { contents, loader: 'ts' };
      });
    },
  };
}
