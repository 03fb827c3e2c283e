import { defineConfig } from 'vitest/config';

/** The examples of the manual. Each continues where the previous one of its page ended. */
export default defineConfig({
  root: new URL('../..', import.meta.url).pathname,
  test: { include: ['test/manual/**/*.test.ts'], testTimeout: 60_000, hookTimeout: 120_000 },
});
