import { defineConfig } from 'vitest/config';
import { mutantsPlugin } from './mutants/load.ts';

const root = new URL('..', import.meta.url).pathname;
const shared = { root, testTimeout: 30_000, setupFiles: ['test/property_seed.ts'] };

/**
 * All tests that run in plain Node: unit, property and scenario tests, the simulator, and the
 * project's own rules. The mutants are a separate project, so that all other tests run the
 * unchanged source.
 */
export default defineConfig({
  root,
  test: {
    // By default one core stays idle, but the simulator's shards use both.
    maxWorkers: 2,
    projects: [
      {
        test: {
          ...shared,
          name: 'source',
          include: [
            'src/**/*.test.ts',
            'test/*.test.ts',
            'test/self_hosting/**/*.test.ts',
            'test/scenarios/**/*.test.ts',
            'test/sim/**/*.test.ts',
            'test/system/**/*.test.ts',
          ],
        },
      },
      {
        plugins: [mutantsPlugin],
        test: { ...shared, name: 'mutants', include: ['test/mutants/**/*.test.ts'] },
      },
    ],
  },
});
