import fc from 'fast-check';
import { expect, test } from 'vitest';
import { Rig } from '../support/state/rig.ts';
import { life, live, sealedLife } from '../support/state/steps.ts';
import { SERVICE_HUNTS } from './hunts.ts';
import { withActive } from './index.ts';
import { SEAL_MUTANTS } from './seal.ts';
import { STATE_MUTANTS } from './state.ts';

// The model has no users, removed members, v2 API or repeats, so only the simulator exposes these.
const FOUND_ELSEWHERE = [
  'removed-id-returns',
  'auth-nested-unchecked',
  'auth-previous-leaks',
  'auth-revision-ignored',
  'v2-picture-torn',
  ...(SERVICE_HUNTS.counters ?? []),
];
const names = STATE_MUTANTS.map(({ name }) => name);

test.each([
  ...names.filter((name) => !FOUND_ELSEWHERE.includes(name)).map((name) => [name, life] as const),
  ...SEAL_MUTANTS.map(({ name }) => [name, sealedLife] as const),
])('comparison with the model reveals %s', (name, lives) => {
  const found = withActive([name], () =>
    fc.check(
      fc.property(lives, (steps) => live(new Rig(), steps)),
      { numRuns: 2_000, seed: 7, endOnFailure: true },
    ),
  );
  expect(found.failed).toBe(true);
});
