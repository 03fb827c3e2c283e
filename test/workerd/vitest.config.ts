import { cloudflareTest } from '@cloudflare/vitest-plugin';
import { defineConfig } from 'vitest/config';
import { bundledDeployment, quietBindings } from '../support/deployment.ts';

const root = new URL('../..', import.meta.url).pathname;

/**
 * A second, bundled deployment. In the first one, the test runner imports the Worker from another
 * object before every event, which can reorder two messages of a WebSocket. The platform never does
 * that, and sessions rely on their order.
 */
const deployment = await bundledDeployment('deployment');

/** Tests that create clusters with options of their own. */
const NAMED_ONLY = ['bounds', 'presence'];

/** Tests of a deployment that allows replicas. */
const REPLICAS = { EDGETCD_CLUSTERS: 'open', EDGETCD_REPLICAS: 'wnam,enam,weur,apac,oc' };

const pathOf = (file: string) => `test/workerd/${file}.test.ts`;

/** @param bindings of the first deployment */
function project(name: string, include: readonly string[], bindings: Record<string, string>) {
  return {
    plugins: [
      cloudflareTest({
        wrangler: { configPath: `${root}wrangler.toml` },
        miniflare: {
          bindings: { ...quietBindings, ...bindings },
          r2Buckets: ['BUCKET'],
          kvNamespaces: ['KV'],
          serviceBindings: { DEPLOYMENT: deployment.name },
          workers: [deployment],
        },
      }),
    ],
    test: {
      name,
      include: include.map(pathOf),
      exclude: include.includes('**/*') ? [...NAMED_ONLY, 'replicas'].map(pathOf) : [],
      setupFiles: ['test/support/property_seed.ts'],
      testTimeout: 60_000,
      hookTimeout: 60_000,
    },
  };
}

/** The tests that need nothing but the API run in a named cluster as well. */
const API = ['cluster', 'keys', 'streams', 'v2', 'web_rpc'];
const NAMED = {
  CLUSTER_PATH: '/clusters/tests',
  EDGETCD_CLUSTERS: 'open',
  EDGETCD_CLUSTER_TEMPLATE: '{"members":3}',
};

/** Tests that need the platform: its SQLite, its objects, and the Worker in front of them. */
export default defineConfig({
  root,
  test: {
    // Members log an invalid configuration, which many tests use on purpose.
    silent: 'passed-only',
    projects: [
      project('the cluster of the deployment', ['**/*'], { CLUSTER_PATH: '' }),
      project('a named cluster', [...API, ...NAMED_ONLY], NAMED),
      project('replicas', ['replicas'], { CLUSTER_PATH: '', ...REPLICAS }),
    ],
  },
});
