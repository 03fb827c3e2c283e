import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import {
  CORE_HUNTS,
  CORE_HUNTS_OF_FIVE,
  CORE_HUNTS_OF_THREE,
  LEASE_HUNTS_OF_ONE,
  SERVICE_HUNTS,
} from './hunts.ts';
import { MUTANTS, withActive, withMutants } from './index.ts';
import { SEAL_MUTANTS } from './seal.ts';

const root = new URL('../../', import.meta.url);
const files = new Set(MUTANTS.flatMap(({ edits }) => edits.map(({ file }) => file)));

test.each([...files])('every mutant matches the source of %s', (file) => {
  expect(() => withMutants(file, readFileSync(new URL(file, root), 'utf8'))).not.toThrow();
});

test('the simulator has a hunt for every mutant', () => {
  const hunted = [CORE_HUNTS, SERVICE_HUNTS].flatMap((hunts) => Object.values(hunts).flat());
  // The model of the state machine reveals those of the seal: state.test.ts.
  const names = MUTANTS.filter((each) => !SEAL_MUTANTS.includes(each)).map(({ name }) => name);
  const ofOneSize = [...LEASE_HUNTS_OF_ONE, ...CORE_HUNTS_OF_THREE, ...CORE_HUNTS_OF_FIVE];
  expect([...hunted, ...ofOneSize].sort()).toEqual(names.sort());
});

test('a mutant is active only while the callback runs', async () => {
  const active = () => (globalThis as { activeMutants?: ReadonlySet<string> }).activeMutants;
  expect(withActive(['a'], () => active()?.has('a'))).toBe(true);
  expect(active()?.has('a')).toBe(false);
  await withActive(['b'], async () => {
    await Promise.resolve();
    expect(active()?.has('b')).toBe(true);
  });
  expect(active()?.has('b')).toBe(false);
});
