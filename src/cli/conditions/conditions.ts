import { HOST_LOCATIONS } from '../../shared/api/placement/location.ts';
import {
  CONTINENTS,
  type Continent,
  PLACES,
  type RoundTrips,
} from '../../shared/api/placement/round_trips.ts';
import { type Plan, platformLimits } from '../../shared/config/platform.ts';
import { nearest } from '../../shared/lib/flags.ts';

/**
 * The conditions of the platform that a local runtime lacks. The simulator (test/sim/plan.ts) has
 * the same faults of objects under the same names.
 */
export interface Conditions {
  /** Determines the random faults. */
  readonly seed: number;
  /** The continent of clients that do not name theirs. */
  readonly client: Continent;
  readonly roundTripMs: RoundTrips;
  /** The share of objects that are {@link FAR_MS} from the others at their location. */
  readonly farProbability: number;
  /** The median time until a write is durable. */
  readonly syncMs: number;
  /** The time that one write in a hundred exceeds; up to `syncMs`, all take equally long. */
  readonly syncMsP99: number;
  /** How often the storage of each object stalls for more than half a second. */
  readonly stallsPerMinute: number;
  /** The share of stalls that last for many seconds. */
  readonly longStallShare: number;
  /** The share of writes that fail, at their statement or at their commit. */
  readonly storageErrorProbability: number;
  /** The size above which the commit of a write fails; 0: none. */
  readonly databaseBytesMax: number;
  /** The mean time until the platform replaces an object; 0: never. */
  readonly crashIntervalMs: number;
  /** The share of calls that the platform refuses because the object is overloaded. */
  readonly overloadProbability: number;
  /** The plan whose limits apply to each request; null: none. */
  readonly plan: Plan | null;
  /** The share of the Free plan's daily limits that the rest of the account leaves. */
  readonly dailyShare: number;
  /** The continent where the Worker runs; null: near each client. */
  readonly placement: Continent | null;
  /** The calls of one request that may wait for their replies at a time; 0: any number. */
  readonly openCallsMax: number;
  /** The most by which an alarm is late. */
  readonly alarmDelayMs: number;
  /** Every alarm is at least so late. */
  readonly alarmDelayMsMin: number;
  /** The mean number of requests until a gateway forgets its cluster; 0: never. */
  readonly gatewayRequests: number;
}

/**
 * An object's write is durable when three of its five followers in nearby data centres have it.
 * Measured on Cloudflare: 10 to 13 ms
 * (https://lumenize.com/blog/what-i-got-wrong-about-do-throughput).
 */
const syncMs = 10;

export const FAR_MS = 30;

export const DEFAULTS: Conditions = {
  seed: 1,
  client: 'EU',
  roundTripMs: {},
  farProbability: 0,
  syncMs,
  syncMsP99: 0,
  stallsPerMinute: 0,
  longStallShare: 0,
  storageErrorProbability: 0,
  databaseBytesMax: 0,
  crashIntervalMs: 0,
  overloadProbability: 0,
  plan: 'paid',
  dailyShare: 1,
  placement: null,
  openCallsMax: 0,
  alarmDelayMs: 0,
  alarmDelayMsMin: 0,
  gatewayRequests: 0,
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

/** A new version of the Worker. The rest of the objects and requests get the first one. */
export interface Deploy {
  /** Those that differ from the first version. */
  readonly variables: Readonly<Record<string, string>>;
  /** The share of objects and requests that get it; 0 is a rollback. */
  readonly percent: number;
  /** After this time, the platform resets an object that has not hibernated. */
  readonly maxDelayMs: number;
}

const DEPLOY: Deploy = { variables: {}, percent: 100, maxDelayMs: platformLimits.updateDelayMs };

/** Reads the body of a request for a deploy. @throws ConditionsError */
export function readDeploy(text: string): Deploy {
  const given = entriesOf('', parse(text), Object.keys(DEPLOY));
  const deploy: Deploy = { ...DEPLOY, ...Object.fromEntries(given) };
  number('percent', deploy.percent, 100);
  number('maxDelayMs', deploy.maxDelayMs, Number.MAX_SAFE_INTEGER);
  const isObject = deploy.variables?.constructor === Object;
  if (isObject && Object.values(deploy.variables).every((each) => typeof each === 'string'))
    return deploy;
  throw new ConditionsError('variables must be an object of strings');
}

/** A fault of the storage of one member, in every cluster that has a member of this name. */
export interface Fault {
  readonly member: string;
  /** Its writes stall for so long from now on; 0 ends such a stall. */
  readonly stallMs: number;
  /** Where its next write fails. */
  readonly error: 'statement' | 'commit' | null;
}

const FAULT: Fault = { member: '', stallMs: 0, error: null };

/** Reads the body of a request for a fault. @throws ConditionsError */
export function readFault(text: string): Fault {
  const given = entriesOf('', parse(text), Object.keys(FAULT));
  const fault: Fault = { ...FAULT, ...Object.fromEntries(given) };
  number('stallMs', fault.stallMs, Number.MAX_SAFE_INTEGER);
  choice('error', fault.error, ['statement', 'commit', null]);
  return fault;
}

function check(key: keyof Conditions, value: unknown): unknown {
  switch (key) {
    case 'client':
      return choice(key, value, CONTINENTS);
    case 'placement':
      return choice(key, value, [...CONTINENTS, null]);
    case 'plan':
      return choice(key, value, [...Object.keys(platformLimits.subrequestsMax), null]);
    case 'alarmDelayMs':
    case 'alarmDelayMsMin':
      return number(key, value, 3_600_000);
    case 'roundTripMs':
      for (const [from, row] of entriesOf(key, value, PLACES)) {
        const path = `${key}.${from}`;
        for (const [to, ms] of entriesOf(path, row, HOST_LOCATIONS))
          number(`${path}.${to}`, ms, 10_000);
      }
      return value;
    case 'overloadProbability':
    case 'farProbability':
    case 'longStallShare':
    case 'storageErrorProbability':
      return number(key, value, 1);
    case 'stallsPerMinute':
      return number(key, value, 12);
    case 'syncMs':
    case 'syncMsP99':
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

function choice(key: string, value: unknown, allowed: readonly unknown[]): unknown {
  if (allowed.includes(value)) return value;
  throw new ConditionsError(`${key} must be one of ${allowed.map(String).join(', ')}`);
}

function number(path: string, value: unknown, high: number): number {
  if (typeof value === 'number' && value >= 0 && value <= high) return value;
  const range = high === Number.MAX_SAFE_INTEGER ? 'of at least 0' : `from 0 to ${high}`;
  throw new ConditionsError(`${path} must be a number ${range}, not ${JSON.stringify(value)}`);
}
