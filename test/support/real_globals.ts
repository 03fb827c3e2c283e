import { vi } from 'vitest';

const timers = { setTimeout, setInterval, setImmediate };
const clears = { clearTimeout, clearInterval, clearImmediate };
const clocks = { Date, performance };

/** Undoes all spies, stubs and fake timers. */
export function restoreGlobals(): void {
  vi.useRealTimers().restoreAllMocks().unstubAllGlobals().unstubAllEnvs();
  // Each spy and stub has now put back what it had found, which may be a fake timer that never
  // fires. That includes a spy that its test had already restored.
  Object.assign(globalThis, timers, clears, clocks);
}
