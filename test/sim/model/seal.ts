import type { ReadLeasesRequest } from '../../../src/shared/api/gen/read_lease_pb.ts';
import { readLeaseLimits } from '../../../src/shared/config/reads/read_lease.ts';
import { mapKey } from '../../../src/shared/lib/bytes.ts';

/** The agreement on read leases at one time. Immutable: a change creates a new object. */
export interface ModelSeal {
  readonly prefixes: readonly string[];
  readonly durationMs: number;
  readonly phase: 'open' | 'sealed' | 'closing';
  readonly generation: number;
}

export const NO_PREFIXES: ModelSeal = {
  prefixes: [],
  durationMs: readLeaseLimits.defaultMs,
  phase: 'open',
  generation: 0,
};

export function covers({ prefixes }: ModelSeal, key: string): boolean {
  return prefixes.some((prefix) => key.startsWith(prefix));
}

/** The seal with the prefixes and the duration of the request; the same object if it has them. */
export function configured(seal: ModelSeal, request: ReadLeasesRequest): ModelSeal {
  const removed = request.remove.map(mapKey);
  const kept = seal.prefixes.filter((prefix) => !removed.includes(prefix));
  const prefixes = [...new Set([...kept, ...request.declare.map(mapKey)])].sort();
  const durationMs = request.durationMs || seal.durationMs;
  const isSame = durationMs === seal.durationMs && `${prefixes}` === `${seal.prefixes}`;
  return isSame ? seal : { ...seal, prefixes, durationMs };
}
