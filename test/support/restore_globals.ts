import { afterAll, afterEach } from 'vitest';
import { budgetCheck } from './event_budget.ts';
import { restoreGlobals } from './real_globals.ts';

// The next file may run in the same process.
afterAll(restoreGlobals);

afterEach(() => {
  const [overrun] = budgetCheck.overruns.splice(0);
  if (overrun) throw overrun;
});
