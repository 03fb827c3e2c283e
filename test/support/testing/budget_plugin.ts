import { fileURLToPath } from 'node:url';
import type { Plugin } from 'esbuild';

/** Makes an event above its budget fail the test. */
export const checkedBudget: Plugin = {
  name: 'checked budget',
  setup: ({ onResolve }) =>
    onResolve({ filter: /^\.\/budget\.ts$/ }, () => ({
      path: fileURLToPath(new URL('./checked_budget.ts', import.meta.url)),
    })),
};
