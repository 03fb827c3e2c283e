import { expect, it, vi } from 'vitest';
import { restoreGlobals } from './support/real_globals.ts';

it.each(['setTimeout', 'setInterval', 'setImmediate', 'clearInterval', 'Date'] as const)(
  'leaves the real %s to the next file after a spy on the fake one',
  (name) => {
    const real = globalThis[name];
    vi.useFakeTimers();
    vi.spyOn(globalThis, name).mockRestore();
    vi.useRealTimers();
    restoreGlobals();
    expect(globalThis[name]).toBe(real);
  },
);
