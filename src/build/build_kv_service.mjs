import { copyFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { build } from 'esbuild';
import { workerBundle } from '../node/worker_bundle.mjs';

/** The name of the package leads to the same build of the Worker as the app's own import. */
const BUILT = {
  './index.ts': 'edgetcd',
  './client/index.ts': './client/index.js',
};

/**
 * Builds `edgetcd/kv-service`, without a second copy of the gateway or the client.
 * @param {string} dist
 */
export async function buildKvService(dist) {
  const entry = fileURLToPath(new URL('../kv_service.ts', import.meta.url));
  const built = ({ path, importer }) =>
    importer === entry && path in BUILT ? { path: BUILT[path], external: true } : null;
  await build({
    ...workerBundle,
    entryPoints: [entry],
    outfile: join(dist, 'kv_service.js'),
    minifyWhitespace: true,
    plugins: [{ name: 'built', setup: (at) => at.onResolve({ filter: /index\.ts$/ }, built) }],
  });
  copyFileSync(new URL('kv_service.d.ts', import.meta.url), join(dist, 'kv_service.d.ts'));
}
