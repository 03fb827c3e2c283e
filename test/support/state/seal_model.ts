import { create } from '@bufbuild/protobuf';
import { SEALED } from '../../../src/server/state/seal.ts';
import { EtcdError } from '../../../src/shared/api/errors/error.ts';
import type { KeyValue } from '../../../src/shared/api/gen/kv_pb.ts';
import {
  type ReadLeasesRequest,
  ReadLeasesResponseSchema,
  SealPhase,
} from '../../../src/shared/api/gen/read_lease_pb.ts';
import { bytesOfMapKey, mapKey } from '../../../src/shared/lib/bytes.ts';

/** The model's seal. Prefixes are strings with one character for each byte. */
export interface ModelSeal {
  readonly prefixes: readonly string[];
  readonly durationMs: number;
  readonly phase: SealPhase;
  readonly generation: number;
}

export const MODEL_SEAL: ModelSeal = {
  prefixes: [],
  durationMs: 2_000,
  phase: SealPhase.OPEN,
  generation: 0,
};

export function isUnder({ prefixes }: ModelSeal, key: Uint8Array): boolean {
  return prefixes.some((prefix) => mapKey(key).startsWith(prefix));
}

/** @param live all keys of the store @throws EtcdError */
export function configured(
  seal: ModelSeal,
  { declare, remove, durationMs }: ReadLeasesRequest,
  live: readonly KeyValue[],
): ModelSeal {
  const kept = seal.prefixes.filter((prefix) => !remove.map(mapKey).includes(prefix));
  const prefixes = [...new Set([...kept, ...declare.map(mapKey)])].sort();
  const next = { ...seal, prefixes, durationMs: durationMs || seal.durationMs };
  if (live.some(({ key, lease }) => lease !== 0n && isUnder(next, key))) {
    throw EtcdError.of('prefixHasLeases');
  }
  const isSame = JSON.stringify(next) === JSON.stringify(seal);
  if (!isSame && seal.phase !== SealPhase.OPEN) throw SEALED;
  return next;
}

export function described({ prefixes, durationMs, phase }: ModelSeal): object {
  return create(ReadLeasesResponseSchema, {
    prefixes: prefixes.map(bytesOfMapKey),
    durationMs,
    phase,
  });
}
