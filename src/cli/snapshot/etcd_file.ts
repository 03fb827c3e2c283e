import { closeSync, fstatSync, openSync } from 'node:fs';
import type { FileSource } from '../../node/bbolt/bbolt_reader.ts';
import { StartError, systemCode } from '../../node/common/start_error.ts';
import { SNAPSHOT_HASH_BYTES } from '../../shared/api/backup/snapshot_file.ts';
import { hasHash, readAt } from './snapshot_source.ts';

/** Divides every page size, so a remainder in the file size is the hash that etcdctl appends. */
const PAGE_DIVISOR = 512;

/** The first bytes of an etcd file: the id of page 0, which is eight zeros. */
const FIRST_BYTES = Buffer.alloc(8);

/** Whether the file begins like one of etcd. @throws StartError if it cannot be read */
export function isEtcdFile(path: string): boolean {
  try {
    const file = openSync(path, 'r');
    try {
      return FIRST_BYTES.equals(readAt(file, 0, FIRST_BYTES.length));
    } finally {
      closeSync(file);
    }
  } catch (error) {
    const code = systemCode(error) ?? String(error);
    const way = 'it is a directory: npm run snapshot -- --data-dir makes a file of it';
    throw new StartError(`cannot read ${path}: ${code === 'EISDIR' ? way : code}`);
  }
}

/** A snapshot from `etcdctl snapshot save`, or a copy of etcd's database. */
export interface EtcdFile {
  /** To be closed by the caller. */
  readonly file: number;
  readonly isHashed: boolean;
  readonly hasValidHash: () => boolean;
  /** Without the hash. */
  readonly source: FileSource;
}

export function openEtcdFile(path: string): EtcdFile {
  const file = openSync(path, 'r');
  const { size } = fstatSync(file);
  const isHashed = size % PAGE_DIVISOR === SNAPSHOT_HASH_BYTES;
  const bytes = isHashed ? size - SNAPSHOT_HASH_BYTES : size;
  const read = (offset: number, length: number): Uint8Array =>
    readAt(file, offset, Math.max(0, Math.min(length, bytes - offset)));
  return { file, isHashed, hasValidHash: () => hasHash(file, bytes), source: { bytes, read } };
}
