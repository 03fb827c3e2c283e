import { EtcdError } from './errors/error.ts';
import {
  type Freshness,
  MAX_STALENESS,
  MIN_REVISION,
  parseRevision,
  READ,
  STALE_IF_ERROR,
  STALE_MS_MAX,
  STALENESS_MS_MAX,
} from './freshness.ts';

/**
 * Reads the headers of a request, or gRPC's metadata.
 * @returns undefined for a default read @throws EtcdError
 */
export function freshnessOf(headers: {
  get(name: string): string | null | undefined;
}): Freshness | undefined {
  const bound = headers.get(MAX_STALENESS) ?? null;
  const floor = headers.get(MIN_REVISION) ?? null;
  const read = headers.get(READ) ?? null;
  if (bound === null && floor === null && read === null) return undefined;
  if (!isWithin(bound, STALENESS_MS_MAX)) throw EtcdError.of('invalidMaxStaleness');
  const stale = headers.get(STALE_IF_ERROR) ?? null;
  if (!isWithin(stale, STALE_MS_MAX)) throw EtcdError.of('invalidStaleIfError');
  const minRevision = floor === null ? undefined : parseRevision(floor);
  if (minRevision === null) throw EtcdError.of('invalidMinRevision');
  if (read !== null && read !== 'leased') throw EtcdError.of('invalidRead');
  const maxStalenessMs = bound === null ? undefined : Number(bound);
  const wanted = { maxStalenessMs, minRevision, isLeased: read !== null };
  return stale === null ? wanted : { ...wanted, staleIfErrorMs: Number(stale) };
}

function isWithin(header: string | null, msMax: number): boolean {
  return header === null || (/^\d{1,9}$/.test(header) && Number(header) <= msMax);
}
