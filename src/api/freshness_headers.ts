import { EtcdError } from './error.ts';
import {
  type Freshness,
  MAX_STALENESS,
  MIN_REVISION,
  parseRevision,
  READ,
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
  if (bound !== null && !(/^\d{1,9}$/.test(bound) && Number(bound) <= STALENESS_MS_MAX)) {
    throw EtcdError.of('invalidMaxStaleness');
  }
  const minRevision = floor === null ? undefined : parseRevision(floor);
  if (minRevision === null) throw EtcdError.of('invalidMinRevision');
  if (read !== null && read !== 'leased') throw EtcdError.of('invalidRead');
  const maxStalenessMs = bound === null ? undefined : Number(bound);
  return { maxStalenessMs, minRevision, isLeased: read !== null };
}
