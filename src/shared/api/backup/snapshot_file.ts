import { concatBytes, textOf, utf8 } from '../../lib/bytes.ts';

/**
 * The file that /v3/maintenance/snapshot sends and `npm run restore` reads:
 *
 *   the line `edgetcd snapshot 1`, with the version of the format
 *   one line of JSON: {@link SnapshotInfo}
 *   chunks of the state, each after its length in four bytes, little-endian
 *   the 32 bytes of the SHA-256 of everything before them, as at the end of etcd's snapshots
 *
 * The state machine defines the content of the chunks (state/snapshot.ts).
 */
const NAME = 'edgetcd snapshot ';
export const SNAPSHOT_FORMAT = 1;
export const SNAPSHOT_HASH_BYTES = 32;
/** The maximum size of the two lines at the start. */
export const SNAPSHOT_HEAD_BYTES_MAX = 1_024;
export const CHUNK_PREFIX_BYTES = 4;

/** Describes the state in the file, for operators and for a restore. */
export interface SnapshotInfo {
  /** The release that wrote the file. */
  readonly version: string;
  /** The cluster's id in hex. */
  readonly cluster: string;
  /** See `saverOf` in backup.ts. Earlier releases recorded none. */
  readonly saver?: string;
  readonly revision: number;
  readonly index: number;
  readonly term: number;
  /** Set if no leader has confirmed the state: it is the effect of one member's whole log. */
  readonly unconfirmed?: {
    readonly member: string;
    /** How many of the last entries were not known to be committed. */
    readonly uncommitted: number;
    /** How many of the last entries it lacks, because the member cannot apply the first. */
    readonly unapplied?: number;
    /** The time of the revision, if the state has it. */
    readonly writtenMs: number | null;
  };
}

/** The file is not an edgetcd snapshot, or it is incomplete. */
export class SnapshotFileError extends Error {
  override readonly name = 'SnapshotFileError';
}

export function snapshotHead(info: SnapshotInfo): Uint8Array {
  return utf8(`${NAME}${SNAPSHOT_FORMAT}\n${JSON.stringify(info)}\n`);
}

/** A chunk with its length, as it appears in the file. */
export function framedChunk(chunk: Uint8Array): Uint8Array {
  const prefix = new Uint8Array(CHUNK_PREFIX_BYTES);
  new DataView(prefix.buffer).setUint32(0, chunk.length, true);
  return concatBytes([prefix, chunk]);
}

/** The length of the chunk that follows these four bytes. */
export function chunkLength(prefix: Uint8Array): number {
  return new DataView(prefix.buffer, prefix.byteOffset).getUint32(0, true);
}

/** @param start the first bytes of the file @throws SnapshotFileError */
export function readSnapshotHead(start: Uint8Array): { info: SnapshotInfo; headBytes: number } {
  const text = textOf(start.subarray(0, SNAPSHOT_HEAD_BYTES_MAX));
  if (!text.startsWith(NAME)) throw new SnapshotFileError('not a snapshot of edgetcd');
  const [first = '', second] = text.split('\n', 2);
  const format = first.slice(NAME.length);
  if (format !== String(SNAPSHOT_FORMAT)) {
    throw new SnapshotFileError(`format ${format}, this release knows ${SNAPSHOT_FORMAT}`);
  }
  try {
    const info = JSON.parse(second ?? '') as SnapshotInfo;
    return { info, headBytes: utf8(`${first}\n${second}\n`).length };
  } catch {
    throw new SnapshotFileError('its head is damaged');
  }
}
