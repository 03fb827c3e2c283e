import { buildId } from './common/build_id.mjs';

/** How to bundle the Worker with esbuild: imports resolve as under wrangler. */
export const workerBundle = {
  bundle: true,
  format: 'esm',
  platform: 'browser',
  target: 'es2022',
  conditions: ['workerd', 'worker', 'browser'],
  external: ['cloudflare:*', 'node:*'],
  define: { EDGETCD_BUILD: JSON.stringify(buildId()) },
};
