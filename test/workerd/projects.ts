import { fileURLToPath } from 'node:url';
import { cloudflareTest } from '@cloudflare/vitest-plugin';
import type { TestProjectInlineConfiguration as Project } from 'vitest/config';
import { QUICK } from '../support/cases.ts';
import { bundledDeployment, quietBindings } from '../support/deployment.ts';
import { bundledSource } from './bundled_source.ts';

const root = fileURLToPath(new URL('../..', import.meta.url));

/** Tests that create clusters with options of their own. */
const NAMED_ONLY = ['bounds', 'presence'];
/** The tests that need nothing but the API run in a named cluster as well. */
const API = ['cluster', 'keys', 'streams', 'v2', 'web_rpc'];
/** Tests that replace a module of src. */
const MOCKING = ['log_model'];

const OWN = { CLUSTER_PATH: '' };
const NAMED = {
  CLUSTER_PATH: '/clusters/tests',
  EDGETCD_CLUSTERS: 'open',
  EDGETCD_CLUSTER_TEMPLATE: '{"members":3}',
};
const REPLICAS = { ...OWN, EDGETCD_CLUSTERS: 'open', EDGETCD_REPLICAS: 'wnam,enam,weur,apac,oc' };

const pathOf = (file: string) => `test/workerd/${file}.test.ts`;

/** Tests that need the platform: its SQLite, its objects, and the Worker in front of them. */
export async function workerdProjects(): Promise<Project[]> {
  // A second, bundled deployment. In the first one, the test runner imports the Worker from another
  // object before every event, which can reorder two messages of a WebSocket. The platform never
  // does that, and sessions rely on their order.
  const deployment = await bundledDeployment('deployment');
  const bundled = await bundledSource();
  /** @param bindings of the first deployment */
  const project = (name: string, include: string[], bindings: Record<string, string>) => ({
    plugins: [
      include === MOCKING ? [] : bundled,
      cloudflareTest({
        main: `${root}src/worker.ts`,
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
      exclude: include.includes('*') ? [...NAMED_ONLY, ...MOCKING, 'replicas'].map(pathOf) : [],
      // A test that replaces a module loads the member itself, after `vi.mock`.
      setupFiles: [
        'test/support/property_seed.ts',
        ...(include === MOCKING ? [] : ['test/workerd/load_member.ts']),
      ],
      // The cache knows a module by its own file, but a bundled one depends on many.
      fsModuleCache: false,
      // Two workers leave a third of two cores idle, because the tests wait for elections.
      maxWorkers: 3,
      testTimeout: 60_000,
      hookTimeout: 60_000,
    },
  });
  return [
    project('own cluster', ['*'], OWN),
    project('named cluster', [...(QUICK ? ['cluster'] : API), ...NAMED_ONLY], NAMED),
    project('replicas', ['replicas'], REPLICAS),
    project('mocks', MOCKING, OWN),
  ];
}
