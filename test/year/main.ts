import { parseArgs } from 'node:util';
import { billing, prices, usageLimits } from '../../src/shared/config/prices.ts';
import { messageOf } from '../../src/shared/lib/error.ts';
import { seededPrng } from '../../src/shared/lib/prng.ts';
import { costOf, dollarsOf, KINDS } from '../../src/shared/metrics/usage.ts';
import { loadProduct, SHAPES, Site } from './site.ts';
import { COMPARED_MONTHS, FILLS, type Figures, runYear, type Year } from './year.ts';

const USAGE = `npm run year -- [--seed N] [--days N] [--shape ${SHAPES.join('|')}] [--checkout DIRECTORY]`;
/** Each month needs a day on which the job crashes, and one on which it does not. */
const DAYS_MIN = 24;
/** Resets and compactions come at random, so two equal days differ by up to this share. */
const NOISE = 0.5;
/** The meter samples short wakes. Equal months differ by the time of a few samples. */
const SAMPLED_SECONDS =
  (3 * usageLimits.sampleDollars) / (billing.objectGigabytes * prices.duration.dollars);

const COLUMNS: Readonly<Record<keyof Figures, string>> = {
  bytes: 'bytes',
  leases: 'leases',
  memory: 'memory',
  rowsPerDay: 'rows a day',
  awakeSecondsPerDay: 'awake s a day',
};
const FIGURES = Object.keys(COLUMNS) as (keyof Figures)[];

function readOptions() {
  const { values } = parseArgs({
    options: {
      seed: { type: 'string', default: '1' },
      days: { type: 'string', default: '365' },
      shape: { type: 'string' },
      checkout: { type: 'string', default: '.' },
    },
  });
  const [seed, days] = [Number(values.seed), Number(values.days)];
  const shapes = SHAPES.filter((shape) => (values.shape ?? shape) === shape);
  if (!Number.isInteger(seed)) throw new Error('--seed must be a whole number');
  if (!Number.isInteger(days) || days < DAYS_MIN) throw new Error(`--days is at least ${DAYS_MIN}`);
  if (shapes.length === 0) throw new Error(`there is no shape ${values.shape}`);
  return { seed, days, shapes, checkout: values.checkout };
}

function print({ months, usage }: Year): void {
  const row = (first: string, cells: readonly (string | number)[]) =>
    console.log(first.padStart(7) + cells.map((cell) => `${cell}`.padStart(15)).join(''));
  row('month', Object.values(COLUMNS));
  for (const [i, month] of months.entries()) {
    row(
      `${i + 1}`,
      FIGURES.map((name) => (Number.isNaN(month[name]) ? '' : Math.round(month[name]))),
    );
  }
  const parts = KINDS.map((kind) => `${kind} $${costOf(kind, usage[kind]).toFixed(4)}`);
  console.log(`the bill at list prices: $${dollarsOf(usage).toFixed(2)} (${parts.join(', ')})`);
}

/** @throws Error if a figure of the last month is above that of the third */
function checkGrowth({ months }: Year, days: number): void {
  const [third, last] = COMPARED_MONTHS.map((month) => months[month - 1]) as [Figures, Figures];
  const factor = 1 + NOISE / Math.sqrt(days / 12);
  const error: Partial<Figures> = { awakeSecondsPerDay: SAMPLED_SECONDS / (days / 12) };
  const grown = FIGURES.filter((name) => last[name] > factor * third[name] + (error[name] ?? 0));
  if (grown.length > 0) throw new Error(`grown: ${grown.map((name) => COLUMNS[name]).join(', ')}`);
}

/**
 * `npm run year`: an app runs for a year without an operator, on the platform and the clock of
 * `edgetcd/testing`. Each day has logins, rate limits, a cache, presence, deploys, a reset and a
 * job under a lock. The settings are the defaults, except for a root password and a small quota.
 *
 * The run fails if a call fails, if a key, a lock or a presence ends early or late, or if a figure
 * has grown beyond the noise. The seed fixes what the app does and when, but not the members' own
 * random numbers. The bill comes from the members' meter, which test/e2e/meter.test.ts compares
 * with the same meter in workerd.
 * @returns the exit code
 */
async function main({ seed, days, shapes, checkout }: ReturnType<typeof readOptions>) {
  const product = await loadProduct(checkout);
  let exitCode = 0;
  for (const shape of shapes) {
    console.log(`\n${shape}: ${days} days, seed ${seed}, writes of ${FILLS} times the quota`);
    try {
      const year = await runYear(new Site(product, shape), seededPrng(seed), days);
      print(year);
      checkGrowth(year, days);
      console.log(`${shape} has passed`);
    } catch (error) {
      console.error(`${shape} has FAILED ${messageOf(error)}`);
      exitCode = 1;
    }
  }
  return exitCode;
}

try {
  process.exitCode = await main(readOptions());
} catch (error) {
  console.error(`${messageOf(error)}\n${USAGE}`);
  process.exitCode = 2;
}
