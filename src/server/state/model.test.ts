import fc from 'fast-check';
import { describe, it } from 'vitest';
import { cases } from '../../../test/support/cases.ts';
import { Rig } from '../../../test/support/state/rig.ts';
import { life, live, sealedLife } from '../../../test/support/state/steps.ts';

describe('state machine compared with the model', () => {
  it('returns the same responses, regardless of flushes, crashes, compactions and snapshots', () => {
    fc.assert(
      fc.property(life, (steps) => live(new Rig(), steps)),
      { numRuns: cases(250), seed: 20_260_101 },
    );
  });

  it('refuses the same commands under a seal', () => {
    fc.assert(
      fc.property(sealedLife, (steps) => live(new Rig(), steps)),
      { numRuns: 60, seed: 20_260_101 },
    );
  });
});
