import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { build } from 'esbuild';
import { workerBundle } from '../node/worker_bundle.mjs';

/**
 * Builds the program `edgetcd` with everything that it needs except workerd and wrangler, which
 * it installs at their first use.
 * @param {string} root the checkout
 * @param {string} outdir
 * @param {Record<string, string>} tools the versions of workerd and wrangler
 * @returns the files of the bundle, for their licences
 */
export async function buildProgram(root, outdir, tools) {
  const { metafile } = await build({
    entryPoints: [join(root, 'src', 'cli', 'edgetcd.ts')],
    outdir,
    splitting: true,
    plugins: [withBuiltWorker(root), withBundledRequires],
    bundle: true,
    metafile: true,
    format: 'esm',
    platform: 'node',
    // The `main` of some packages hides its imports from the bundler.
    mainFields: ['module', 'main'],
    target: 'node20',
    minifySyntax: true,
    minifyWhitespace: true,
    legalComments: 'none',
    define: {
      ...workerBundle.define,
      EDGETCD_PACKAGE: 'true',
      EDGETCD_TOOLS: JSON.stringify(tools),
    },
    // CommonJS packages in the bundle require Node's own modules.
    banner: {
      js: "import { createRequire as $require } from 'node:module'; const require = $require(import.meta.url);",
    },
  });
  return Object.keys(metafile.inputs);
}

/** The package contains the built Worker, so it needs no bundler. */
const withBuiltWorker = (root) => ({
  name: 'built-worker',
  setup({ onResolve }) {
    const path = join(root, 'src', 'build', 'built_worker.ts');
    onResolve({ filter: /\/bundle\.ts$/ }, () => ({ path }));
  },
});

/** Some modules are required when they are needed. The bundle contains them all the same. */
const withBundledRequires = {
  name: 'bundled-requires',
  setup({ onLoad }) {
    onLoad({ filter: /[\\/]src[\\/](cli|node[\\/]common)[\\/].+\.ts$/ }, async ({ path }) => {
      const source = await readFile(path, 'utf8');
      const contents = source.replaceAll('createRequire(import.meta.url)(', 'require(');
      return { contents, loader: 'ts' };
    });
  },
};
