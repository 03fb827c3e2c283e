import { create } from '@bufbuild/protobuf';
import { EtcdError } from '../../shared/api/errors/error.ts';
import {
  type ReadLeasesRequest,
  type ReadLeasesResponse,
  ReadLeasesResponseSchema,
} from '../../shared/api/gen/read_lease_pb.ts';
import { readLeaseLimits } from '../../shared/config/reads/read_lease.ts';
import { bytesOfMapKey, mapKey } from '../../shared/lib/bytes.ts';
import type { Sliced } from '../../shared/lib/sliced.ts';
import { prefixRange } from './mvcc/key_range.ts';
import { scanVersions } from './mvcc/scan.ts';
import type { Run } from './run.ts';
import { NO_SEAL, type Seal, type SealRecord } from './seal.ts';
import { validateReadLeases } from './validate.ts';

/** Changes the prefixes or the duration, which waits for read leases like a write. */
export function* configureReadLeases(
  seal: Seal,
  run: Run,
  request: ReadLeasesRequest,
): Sliced<ReadLeasesResponse> {
  validateReadLeases(request);
  const { record } = seal;
  const before = new Set(record.prefixes.map(mapKey));
  const names = new Set(before);
  for (const prefix of request.remove) names.delete(mapKey(prefix));
  for (const prefix of request.declare) names.add(mapKey(prefix));
  if (names.size > readLeaseLimits.prefixesMax) throw EtcdError.of('tooManyReadLeasePrefixes');
  const added = [...names].filter((name) => !before.has(name)).map(bytesOfMapKey);
  const durationMs = request.durationMs || record.durationMs;
  if (yield* run.decide(hasLeasedKey(run, added))) throw EtcdError.of('prefixHasLeases');
  if (added.length > 0 || names.size !== before.size || durationMs !== record.durationMs) {
    seal.checkOpen();
    const prefixes = [...names].sort().map(bytesOfMapKey);
    const isDefault = prefixes.length === 0 && durationMs === NO_SEAL.durationMs;
    seal.set(isDefault ? NO_SEAL : { ...record, prefixes, durationMs });
  }
  return describeSeal(seal.record);
}

export function describeSeal({ prefixes, durationMs, phase }: SealRecord): ReadLeasesResponse {
  return create(ReadLeasesResponseSchema, { prefixes: [...prefixes], durationMs, phase });
}

function* hasLeasedKey({ mvcc, leases }: Run, prefixes: readonly Uint8Array[]): Sliced<boolean> {
  if (leases.count + leases.deadlines.count === 0) return false;
  let isFound = false;
  for (const prefix of prefixes) {
    const scan = {
      range: prefixRange(prefix),
      revision: mvcc.revision,
      needOf: () => 'head' as const,
    };
    yield* scanVersions(mvcc, scan, ({ lease }) => {
      isFound ||= lease !== 0n;
      return !isFound;
    });
  }
  return isFound;
}
