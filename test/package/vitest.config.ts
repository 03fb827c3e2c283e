import { defineConfig } from 'vitest/config';

/** The npm package as a new user installs it. Each test continues where the last one ended. */
export default defineConfig({
  root: new URL('../..', import.meta.url).pathname,
  test: { include: ['test/package/**/*.test.ts'], testTimeout: 180_000, hookTimeout: 360_000 },
});
