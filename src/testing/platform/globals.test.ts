import { expect, it, vi } from 'vitest';
import { ClusterClock } from '../clock.ts';
import { workerGlobals } from './globals.ts';

it('a run prints nothing after its end', () => {
  const error = vi.spyOn(console, 'error').mockReturnValue();
  const run = { isOver: false, hold: () => () => {}, report() {}, adopt: () => {} };
  const own = workerGlobals(new ClusterClock(), run) as { console: Console };
  own.console.error('before');
  run.isOver = true;
  own.console.error('after');
  expect(error.mock.calls).toEqual([['before']]);
});
