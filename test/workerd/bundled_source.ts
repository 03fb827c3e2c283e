import { dirname, join, resolve } from 'node:path';
import { build, type Plugin } from 'esbuild';
import { workerEntry } from '../../src/node/supervisor/bundle.ts';
import { workerBundle } from '../../src/node/worker_bundle.mjs';

const source = dirname(workerEntry);
const CHUNK = /chunk-\w+\.js$/;

/**
 * A Vite plugin that serves src as a few bundled modules. Otherwise each test file fetches hundreds
 * of modules from Vitest, one by one, which takes longer than most tests. Tests and Worker still
 * share one instance of each module, but `vi.mock` cannot replace one.
 */
export async function bundledSource() {
  const { outputFiles } = await build({
    ...workerBundle,
    // As in all other tests that run the source.
    define: {},
    entryPoints: [...new Set([workerEntry, ...(await importedByTests())])],
    splitting: true,
    outbase: source,
    outdir: source,
    chunkNames: 'chunk-[hash]',
    write: false,
  });
  const modules = new Map(outputFiles.map(({ path, text }) => [path, text]));
  return {
    name: 'bundled-source',
    enforce: 'pre',
    resolveId: (id: string) => CHUNK.exec(id)?.map((name) => join(source, name))[0],
    load: (id: string) => modules.get(id.replace(/\.ts$/, '.js')),
  } as const;
}

/** The modules of src that the tests import, directly or through their helpers. */
async function importedByTests(): Promise<string[]> {
  const found: string[] = [];
  const collect: Plugin = {
    name: 'collect',
    setup({ onResolve }) {
      onResolve({ filter: /\.\.\/src\// }, ({ path, resolveDir }) => {
        found.push(resolve(resolveDir, path));
        return { external: true };
      });
    },
  };
  await build({
    ...workerBundle,
    entryPoints: [join(source, '..', 'test', 'workerd', '*.test.ts')],
    packages: 'external',
    // A test may import a module only to load it.
    ignoreAnnotations: true,
    outdir: source,
    write: false,
    plugins: [collect],
  });
  return found;
}
