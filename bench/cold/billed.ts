import { Meter } from '../../src/cli/conditions/meter.ts';

/** The pending work that keeps the objects billed, and the time at which the last of it ended. */
export const billed = { holds: new Set<() => void>(), releasedMs: 0 };

const { hold } = Meter.prototype;
Meter.prototype.hold = function () {
  const release = hold.call(this);
  billed.holds.add(release);
  return () => {
    if (billed.holds.delete(release)) billed.releasedMs = Date.now();
    release();
  };
};
