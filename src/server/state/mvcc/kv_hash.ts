import { BinaryWriter } from '../../../shared/lib/binary.ts';
import { crc32c } from '../../../shared/lib/crc32c.ts';
import type { Sliced } from '../../../shared/lib/sliced.ts';
import { ALL_KEYS } from './key_range.ts';
import type { Mvcc } from './mvcc.ts';
import { scanVersions } from './scan.ts';

/** To encode and hash a key takes twice as long as to read its row. */
const OBJECTS_PER_KEY = 16;

export interface KvHash {
  readonly hash: number;
  readonly compactRevision: number;
  readonly hashRevision: number;
}

/**
 * A checksum over the live keys at a revision, in key order, with everything that a read returns.
 * It does not depend on compaction or on the layout of rows, so all members get the same.
 */
export function* hashKeys(mvcc: Mvcc, revision: number, compactRevision: number): Sliced<KvHash> {
  let hash = 0;
  yield* scanVersions(mvcc, { range: ALL_KEYS, revision }, (version) => {
    const record = new BinaryWriter(64 + version.payloadBytes)
      .bytes(version.key)
      .varint(version.createRevision)
      .varint(version.modRevision)
      .varint(version.sub)
      .varint(version.version)
      .int64(version.lease)
      .bytes(version.value);
    hash = crc32c(record.finish(), hash);
    mvcc.budget.chargeObjects(OBJECTS_PER_KEY);
    return true;
  });
  return { hash, compactRevision, hashRevision: revision };
}
