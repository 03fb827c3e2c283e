import { expect, it, vi } from 'vitest';
import { platformClock } from './clock.ts';

it('calls back for a time that has passed, without a negative delay', async () => {
  using timer = vi.spyOn(globalThis, 'setTimeout');
  await new Promise<void>((resolve) => platformClock.after(-5, resolve));
  expect(timer).toHaveBeenCalledWith(expect.any(Function), 0);
});
