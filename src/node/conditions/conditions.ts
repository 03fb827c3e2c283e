import { HOST_LOCATIONS } from '../../api/placement/location.ts';
import {
  CONTINENTS,
  type Continent,
  PLACES,
  type RoundTrips,
} from '../../api/placement/round_trips.ts';
import { nearest } from '../../lib/flags.ts';

/**
 * The conditions of the platform that a local runtime lacks. The simulator (test/sim/plan.ts) has
 * the same faults under the same names.
 */
export interface Conditions {
  /** Determines the random faults. */
  readonly seed: number;
  /** The continent of clients that do not name theirs. */
  readonly client: Continent;
  readonly roundTripMs: RoundTrips;
  /** The time until a write is durable. */
  readonly syncMs: number;
  /** The mean time until the platform replaces an object; 0: never. */
  readonly crashIntervalMs: number;
  /** The share of calls that the platform refuses because the object is overloaded. */
  readonly overloadProbability: number;
}

/**
 * An object's write is durable when three of its five followers in nearby data centres have it.
 * Measured on Cloudflare: 10 to 13 ms
 * (https://lumenize.com/blog/what-i-got-wrong-about-do-throughput).
 */
const syncMs = 10;

const DEFAULTS: Conditions = {
  seed: 1,
  client: 'EU',
  roundTripMs: {},
  syncMs,
  crashIntervalMs: 0,
  overloadProbability: 0,
};

/** A value that cannot be used. The message has its place and what is allowed. */
export class ConditionsError extends Error {
  override readonly name = 'ConditionsError';
}

/** Reads the file of `--conditions`. @throws ConditionsError */
export function readConditions(text: string): Conditions {
  const given = entriesOf('', parse(text), Object.keys(DEFAULTS));
  const checked = given.map(([key, value]) => [key, check(key as keyof Conditions, value)]);
  return { ...DEFAULTS, ...Object.fromEntries(checked) };
}

function check(key: keyof Conditions, value: unknown): unknown {
  switch (key) {
    case 'client':
      if ((CONTINENTS as readonly unknown[]).includes(value)) return value;
      throw new ConditionsError(`client must be one of ${CONTINENTS.join(', ')}`);
    case 'roundTripMs':
      for (const [from, row] of entriesOf(key, value, PLACES)) {
        const path = `${key}.${from}`;
        for (const [to, ms] of entriesOf(path, row, HOST_LOCATIONS))
          number(`${path}.${to}`, ms, 10_000);
      }
      return value;
    case 'overloadProbability':
      return number(key, value, 1);
    case 'syncMs':
      return number(key, value, 10_000);
    default:
      return number(key, value, Number.MAX_SAFE_INTEGER);
  }
}

function parse(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch (error) {
    throw new ConditionsError(`it is not JSON: ${(error as Error).message}`);
  }
}

function entriesOf(path: string, value: unknown, allowed: readonly string[]): [string, unknown][] {
  if (typeof value !== 'object' || value === null || Array.isArray(value)) {
    throw new ConditionsError(`${path || 'it'} must be an object with ${allowed.join(', ')}`);
  }
  for (const key of Object.keys(value)) {
    if (allowed.includes(key)) continue;
    const near = nearest(key, allowed);
    const hint = near === null ? '' : ` (did you mean ${near}?)`;
    const place = path === '' ? key : `${path}.${key}`;
    throw new ConditionsError(`${place} is none of ${allowed.join(', ')}${hint}`);
  }
  return Object.entries(value);
}

function number(path: string, value: unknown, high: number): number {
  if (typeof value === 'number' && value >= 0 && value <= high) return value;
  const range = high === Number.MAX_SAFE_INTEGER ? 'of at least 0' : `from 0 to ${high}`;
  throw new ConditionsError(`${path} must be a number ${range}, not ${JSON.stringify(value)}`);
}
