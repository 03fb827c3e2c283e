import { closeSync, writeSync } from 'node:fs';
import { BackendExport } from '../../node/backend/backend_export.ts';
import { Bucket, readRevisionKey } from '../../node/backend/buckets.ts';
import { BboltReader } from '../../node/bbolt/bbolt_reader.ts';
import { BboltError } from '../../node/bbolt/layout.ts';
import { StartError } from '../../node/common/start_error.ts';
import { openUnnamed } from '../../node/common/unnamed_file.ts';
import { crc32c } from '../../shared/lib/crc32c.ts';
import { messageOf } from '../../shared/lib/error.ts';
import { isEtcdFile, openEtcdFile } from './etcd_file.ts';
import { readAt } from './snapshot_source.ts';
import { StoredSnapshot } from './stored_snapshot.ts';

/** What `etcdctl snapshot status` shows. */
export interface SnapshotStatus {
  readonly hash: number;
  readonly revision: number;
  /** The entries of all buckets: each version of a key counts. */
  readonly totalKey: number;
  readonly totalSize: number;
}

/**
 * Reads a snapshot of etcd, or one of ours as etcd would save the same state.
 * @throws StartError if the file has neither format, or is damaged
 */
export function snapshotStatus(path: string): SnapshotStatus {
  try {
    return isEtcdFile(path) ? statusOfEtcd(path) : statusOfOurs(path);
  } catch (error) {
    if (error instanceof StartError) throw error;
    throw new StartError(`${path}: ${messageOf(error)}`);
  }
}

function statusOfEtcd(path: string): SnapshotStatus {
  const { file, isHashed, hasValidHash, source } = openEtcdFile(path);
  try {
    // A copy of etcd's database has no hash.
    if (isHashed && !hasValidHash()) {
      throw new BboltError('the hash does not match: the file is incomplete or damaged');
    }
    return statusOf(new BboltReader(source));
  } finally {
    closeSync(file);
  }
}

function statusOfOurs(path: string): SnapshotStatus {
  const snapshot = StoredSnapshot.open(path);
  const file = openUnnamed();
  try {
    const target = new BackendExport({
      write: (bytes, offset) => writeSync(file, bytes, 0, bytes.length, offset),
    });
    for (const chunk of snapshot.chunks()) target.write(chunk);
    const bytes = target.finish();
    return statusOf(new BboltReader({ bytes, read: (at, length) => readAt(file, at, length) }));
  } finally {
    closeSync(file);
    snapshot.close();
  }
}

function statusOf(file: BboltReader): SnapshotStatus {
  let [hash, revision, totalKey] = [0, 0, 0];
  for (const name of file.bucketNames) {
    hash = crc32c(Buffer.from(name), hash);
    for (const [key, value] of file.entries(name)) {
      hash = crc32c(value, crc32c(key, hash));
      if (name === Bucket.key) revision = readRevisionKey(key).place.revision;
      totalKey++;
    }
  }
  return { hash, revision, totalKey, totalSize: file.bytes };
}
