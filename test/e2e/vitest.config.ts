import { defineConfig } from 'vitest/config';

/** Tests with real processes. They mostly wait, so there may be more of them than cores. */
export default defineConfig({
  root: new URL('../..', import.meta.url).pathname,
  test: {
    include: ['test/e2e/**/*.test.ts', 'test/doors/doors.test.ts'],
    maxWorkers: 3,
    testTimeout: 120_000,
    hookTimeout: 30_000,
  },
});
