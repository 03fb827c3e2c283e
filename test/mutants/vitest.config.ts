import { defineConfig } from 'vitest/config';
import { shared } from '../vitest.config.ts';
import { mutantsPlugin } from './load.ts';
import { NAMED_TESTS } from './named_tests.ts';

/**
 * The long tests in plain Node: all seeds of the simulator, and the mutants. These are a separate
 * project, so that the seeds run the unchanged source.
 */
export default defineConfig({
  root: shared.root,
  test: {
    maxWorkers: 2,
    projects: [
      {
        test: {
          ...shared,
          name: 'seeds',
          include: ['test/sim/sim.*.test.ts'],
          env: { ALL_SEEDS: 'yes' },
        },
      },
      {
        plugins: [mutantsPlugin],
        test: { ...shared, name: 'mutants', include: ['test/mutants/**/*.test.ts'] },
      },
      {
        plugins: [mutantsPlugin],
        test: {
          ...shared,
          name: 'named tests',
          include: NAMED_TESTS.map(({ file }) => file),
          setupFiles: [...shared.setupFiles, 'test/mutants/must_fail.ts'],
        },
      },
    ],
  },
});
