import { isError } from '../../shared/api/errors/classify.ts';
import { CLIENT_ERRORS } from '../../shared/api/errors/client_errors.ts';
import {
  FLOOR_STALENESS_MS,
  type Freshness,
  STALE_MS_MAX,
  STALENESS_MS_MAX,
} from '../../shared/api/freshness.ts';
import type { UnaryMethods } from '../../shared/api/gen/messages.ts';
import type { FreshnessOptions } from '../options.ts';
import type { ReadOrigin } from '../result.ts';
import type { Calls, UnaryOptions } from '../transport/calls.ts';
import type { Init } from '../transport/channel.ts';

type ReadPath = '/v3/kv/range' | '/v3/kv/txn';

/** A linearizable read has every write that finished before the call. */
export const LINEARIZABLE: ReadOrigin = { ageMs: 0, source: 'member' };
export const UNSTATED: ReadOrigin = { ageMs: null, source: null };

/**
 * What a read with these options asks for. A bound or `leased` of the call replaces both defaults.
 * @returns null for a linearizable read @throws TypeError
 */
export function freshnessFor(own: FreshnessOptions, defaults: FreshnessOptions): Freshness | null {
  const { maxStalenessMs, leased } =
    (own.maxStalenessMs ?? own.leased) === undefined ? defaults : own;
  const { staleIfErrorMs = defaults.staleIfErrorMs } = own;
  check('maxStalenessMs', maxStalenessMs, STALENESS_MS_MAX);
  check('staleIfErrorMs', staleIfErrorMs, STALE_MS_MAX);
  const boundMs = maxStalenessMs ?? (own.minRevision && !leased ? FLOOR_STALENESS_MS : undefined);
  if (boundMs === 0 || !(boundMs || leased)) return null;
  return { maxStalenessMs: boundMs, isLeased: leased, staleIfErrorMs };
}

function check(name: string, ms: number | undefined, msMax: number): void {
  if (ms === undefined || (Number.isInteger(ms) && ms >= 0 && ms <= msMax)) return;
  throw new TypeError(`${name} is ${ms}: it must be a whole number from 0 to ${msMax}`);
}

/**
 * Makes a bounded or leased read, at or above the client's floor.
 * @param request must not be serializable, so that a server that ignores the freshness reads
 * linearizably @throws EtcdError
 */
export async function readFresh<P extends ReadPath>(
  calls: Calls,
  path: P,
  request: Init<UnaryMethods[P]['request']>,
  wanted: Freshness,
  options: UnaryOptions & FreshnessOptions,
): Promise<readonly [UnaryMethods[P]['response'], ReadOrigin]> {
  const { floor } = calls;
  const limited = { ...options, ...calls.limits(options) };
  floor.carry(options.minRevision);
  if (!floor.doubt) {
    try {
      const freshness = { ...wanted, minRevision: floor.at };
      const response = await calls.unary(path, request, { ...limited, freshness });
      const { ageMs, source } = response.provenance ?? UNSTATED;
      return [response, { ageMs, source }];
    } catch (error) {
      if (!isError(error, CLIENT_ERRORS.floorNotReached)) throw error;
      floor.drop();
    }
  }
  const { doubt } = floor;
  const response = await calls.unary(path, request, limited);
  floor.settle(doubt);
  return [response, LINEARIZABLE];
}
