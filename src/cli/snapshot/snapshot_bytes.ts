import { createHash } from 'node:crypto';
import { framedChunk, snapshotHead } from '../../shared/api/backup/snapshot_file.ts';
import { ETCD_VERSION } from '../../shared/config/etcd_version.ts';
import { limits } from '../../shared/config.ts';
import type { SnapshotSource } from './snapshot_source.ts';

/** No member reads the description of a state that is restored. */
const HEAD = snapshotHead({ version: ETCD_VERSION, cluster: '', revision: 0, index: 0, term: 0 });

/** The bytes of a snapshot file in pieces for single requests. A file of etcd is converted. */
export function* snapshotBytes(
  source: Pick<SnapshotSource, 'chunks'>,
): Generator<{ readonly bytes: Uint8Array<ArrayBuffer>; readonly isLast: boolean }> {
  const hash = createHash('sha256').update(HEAD);
  let parts: Uint8Array[] = [HEAD];
  let bytes = HEAD.length;
  for (const chunk of source.chunks()) {
    const framed = framedChunk(chunk);
    if (bytes + framed.length > limits.restoreStepBytes) {
      yield { bytes: Buffer.concat(parts), isLast: false };
      parts = [];
      bytes = 0;
    }
    hash.update(framed);
    parts.push(framed);
    bytes += framed.length;
  }
  yield { bytes: Buffer.concat([...parts, hash.digest()]), isLast: true };
}
