/** `.ci/run --nightly` and `npm run hunt` set this variable. */
export const ALL_CASES = process.env['ALL_CASES'] !== undefined;

/** How many of its random cases a slow test runs: a plain `npm test` runs the first fifth. */
export function cases(all: number): number {
  return ALL_CASES ? all : Math.ceil(all / 5);
}

/** `.ci/run` sets this variable before a merge: see test/nightly.ts. */
export const QUICK = process.env['QUICK'] !== undefined;
