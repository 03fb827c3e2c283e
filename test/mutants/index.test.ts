import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import {
  CORE_HUNTS,
  CORE_HUNTS_OF_FIVE,
  CORE_HUNTS_OF_THREE,
  EDGE_HUNTS,
  LEASE_HUNTS_OF_ONE,
  ONLY_IN_STATE_MODEL,
  SERVICE_HUNTS,
} from './hunts.ts';
import { MUTANTS, withActive, withMutants } from './index.ts';
import { NAMED_TESTS } from './named_tests.ts';

const root = new URL('../../', import.meta.url);
const files = new Set(MUTANTS.flatMap(({ edits }) => edits.map(({ file }) => file)));

test.each([...files])('every mutant matches the source of %s', (file) => {
  expect(() => withMutants(file, readFileSync(new URL(file, root), 'utf8'))).not.toThrow();
});

test('every mutant has a hunt in the simulator, or a named test', () => {
  const hunted = [CORE_HUNTS, SERVICE_HUNTS].flatMap((hunts) => Object.values(hunts).flat());
  const named = NAMED_TESTS.map(({ mutant }) => mutant);
  const names = MUTANTS.map(({ name }) => name);
  const ofOneSize = [...LEASE_HUNTS_OF_ONE, ...CORE_HUNTS_OF_THREE, ...CORE_HUNTS_OF_FIVE];
  expect(
    [...hunted, ...ofOneSize, ...Object.keys(EDGE_HUNTS), ...named, ...ONLY_IN_STATE_MODEL].sort(),
  ).toEqual(names.sort());
});

test.each(NAMED_TESTS)('the test for $mutant exists', ({ file, title }) => {
  expect(readFileSync(new URL(file, root), 'utf8')).toContain(`it('${title}'`);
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
