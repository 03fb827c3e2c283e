import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { build } from 'esbuild';

export const RECORDS = fileURLToPath(new URL('../client/records/index.ts', import.meta.url));

/**
 * Builds `edgetcd/records`. It imports the built client, so that both throw the same classes.
 * @param {string} dist
 */
export async function buildRecords(dist) {
  const client = () => ({ path: '../index.js', external: true });
  await build({
    entryPoints: [RECORDS],
    bundle: true,
    format: 'esm',
    platform: 'neutral',
    target: 'es2022',
    outfile: join(dist, 'client', 'records', 'index.js'),
    plugins: [
      { name: 'client', setup: (at) => at.onResolve({ filter: /^\.\.\/index\.ts$/ }, client) },
    ],
  });
}
