import { afterAll, afterEach, vi } from 'vitest';
import { budgetCheck } from './event_budget.ts';

// The next file may run in the same process.
afterAll(() => {
  vi.useRealTimers().restoreAllMocks().unstubAllGlobals().unstubAllEnvs();
});

afterEach(() => {
  const [overrun] = budgetCheck.overruns.splice(0);
  if (overrun) throw overrun;
});
