import { expect, it } from 'vitest';
import { seededPrng } from '../../src/shared/lib/prng.ts';
import { DOORS, WATCH_TRANSPORTS } from './doors/doors.ts';
import { EVENTS, FIXED_SEEDS, type Plan, planOf, SHAPES } from './plan.ts';

const plans = FIXED_SEEDS.map((seed) => planOf(seed, seededPrng(seed)));

/** A change of `planOf` changes what the seeds mean: choose others if this fails. */
it.each<[keyof Plan, readonly unknown[]]>([
  ['shape', SHAPES],
  ['size', [1, 3]],
  ['isNamed', [false, true]],
  ['hasAuth', [false, true]],
  ['hasTls', [false, true]],
  ['hasReplicas', [false, true]],
  ['hasPresence', [false, true]],
  ['doors', Object.keys(DOORS)],
  ['watches', Object.keys(WATCH_TRANSPORTS)],
  ['backup', ['file', 'bucket', 'directory']],
  // That event waits 40 seconds for an eviction, so it is left to fresh seeds.
  ['events', EVENTS.filter((event) => event !== 'rotateSecret')],
])('the seeds of CI have every value of %s', (dimension, values) => {
  expect(new Set(plans.flatMap<unknown>((plan) => plan[dimension]))).toEqual(new Set(values));
});
