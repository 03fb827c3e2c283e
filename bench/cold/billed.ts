import { Meter } from '../../src/cli/conditions/meter.ts';

/** What keeps the objects of this Worker billed, and when the last of it ended. */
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
