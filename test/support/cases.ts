/** `.ci/run --nightly` and `npm run hunt` set this variable. */
export const ALL_CASES = process.env['ALL_CASES'] !== undefined;

/** How many of its random cases a slow test runs: a plain `npm test` runs the first fifth. */
export function cases(all: number): number {
  return ALL_CASES ? all : Math.ceil(all / 5);
}

/**
 * `.ci/run` sets this variable before a merge, and so skips the tests with the tag `nightly`. Give
 * that tag to a slow test if a quicker one covers its feature, and no later test depends on it.
 * A test's own `skipIf` overrides the tag, so its condition must include this variable.
 */
export const QUICK = process.env['QUICK'] !== undefined;

/** The options of a test in a loop, of whose cases only some run before a merge. */
export function nightlyIf(isNightly: boolean): { tags: string[] } {
  return { tags: isNightly ? ['nightly'] : [] };
}
