import { create, type MessageInitShape } from '@bufbuild/protobuf';
import { sha256 } from '@noble/hashes/sha2.js';
import { saverOf } from '../../../shared/api/backup/backup.ts';
import {
  framedChunk,
  type SnapshotInfo,
  snapshotHead,
} from '../../../shared/api/backup/snapshot_file.ts';
import { Code, EtcdError } from '../../../shared/api/errors/error.ts';
import { type SnapshotResponse, SnapshotResponseSchema } from '../../../shared/api/gen/rpc_pb.ts';
import { ETCD_MINOR_VERSION, ETCD_VERSION } from '../../../shared/config/etcd_version.ts';
import { limits } from '../../../shared/config.ts';
import type { OpenSnapshot, StateMachine } from '../../state/state_machine.ts';
import type { MemberEnvironment } from '../environment.ts';
import type { Node } from '../raft_node/node.ts';

/** Receives all pieces of a file, for the SHA-256 that follows them. */
interface FileHash {
  update(bytes: Uint8Array): void;
}

interface Piece {
  readonly blob: Uint8Array;
  /** Only the hash follows. */
  readonly isLast: boolean;
  /** The file has read its next chunk, which took a slice. */
  readonly needsPause: boolean;
}

/** Produces a snapshot file (api/backup/snapshot_file.ts) in pieces. */
export class SnapshotFile {
  readonly #source: Pick<OpenSnapshot, 'next'>;
  readonly #hash: FileHash;
  #rest: Uint8Array;
  /** The bytes after `rest`, read ahead to recognize the last piece. Null at the end. */
  #next: Uint8Array | null;

  constructor(source: Pick<OpenSnapshot, 'next'>, info: SnapshotInfo, hash: FileHash) {
    this.#source = source;
    this.#hash = hash;
    this.#rest = snapshotHead(info);
    this.#next = this.#read();
  }

  /** The next bytes of the file. Null after the last ones. */
  next(): Piece | null {
    if (this.#rest.length === 0) return null;
    const blob = this.#rest.subarray(0, limits.snapshotBlobBytes);
    this.#rest = this.#rest.subarray(blob.length);
    const endsChunk = this.#rest.length === 0;
    if (endsChunk && this.#next !== null) {
      this.#rest = this.#next;
      this.#next = this.#read();
    }
    this.#hash.update(blob);
    return { blob, isLast: this.#rest.length === 0, needsPause: endsChunk && this.#next !== null };
  }

  #read(): Uint8Array | null {
    const chunk = this.#source.next();
    return chunk && framedChunk(chunk);
  }
}

/** A snapshot of a member's state as of now, which is read in pieces. */
export interface OpenSnapshotFile {
  readonly machine: StateMachine;
  readonly snapshot: OpenSnapshot;
  readonly file: SnapshotFile;
}

/**
 * Until the snapshot is closed, the removal of compacted rows pauses. The caller first waits for
 * `whenWhole` of the node. @throws EtcdError
 */
export function openSnapshotFile(
  environment: Pick<MemberEnvironment, 'identity' | 'config' | 'backupOwner'>,
  node: Node,
  hash: FileHash,
): OpenSnapshotFile {
  const { machine } = node;
  const { identity, config } = environment;
  const saver = saverOf(environment.backupOwner(config.jurisdiction), config.cluster);
  const opened = node.guard(() => {
    const snapshot = machine.openSnapshot();
    const { index, term } = snapshot;
    const { revision } = machine;
    const info = {
      version: ETCD_VERSION,
      cluster: identity.clusterId,
      saver,
      revision,
      index,
      term,
    };
    return { machine, snapshot, file: new SnapshotFile(snapshot, info, hash) };
  });
  if (opened === null) throw EtcdError.of('stopped');
  return opened;
}

/** The client's stream: see `ResponseSink` in requests/service.ts. */
interface SnapshotSink {
  readonly bufferedBytes: number;
  send(message: SnapshotResponse): void;
  end(error?: EtcdError): void;
  drained(callback: () => void): void;
}

/**
 * Sends a snapshot of the state to a client, as fast as the client reads it. Until the end, the
 * removal of compacted rows pauses.
 */
export class SnapshotStream {
  readonly #environment: MemberEnvironment;
  readonly #node: Node;
  readonly #sink: SnapshotSink;
  readonly #machine: StateMachine;
  readonly #snapshot: OpenSnapshot;
  readonly #file: SnapshotFile;
  readonly #hash = sha256.create();
  #pieces = 0;
  /** An estimate by the size of the tables, which are slightly larger than the file. */
  #remainingBytes: number;
  #over = false;

  constructor(environment: MemberEnvironment, node: Node, sink: SnapshotSink) {
    this.#environment = environment;
    this.#node = node;
    this.#sink = sink;
    const { machine, snapshot, file } = openSnapshotFile(environment, node, this.#hash);
    this.#machine = machine;
    this.#snapshot = snapshot;
    this.#file = file;
    this.#remainingBytes = machine.sizeBytes;
    this.#watch(0);
  }

  /** Whether the snapshot is complete or aborted. */
  get isOver(): boolean {
    return this.#over;
  }

  /** Sends until the client's buffer is full, and continues when it has drained. */
  pump(): void {
    const sink = this.#sink;
    while (!this.#over && sink.bufferedBytes < limits.streamHighWaterBytes) {
      // A snapshot from the leader has replaced the rows that this one reads.
      if (this.#node.machine !== this.#machine) return this.#end(EtcdError.of('stateReplaced'));
      if (this.#snapshot.isCanceled()) return this.#end(EtcdError.of('snapshotCanceled'));
      const piece = this.#node.guard(() => this.#file.next());
      if (piece === null) return this.#end(EtcdError.of('stopped'));
      this.#send(piece.blob, piece.isLast);
      if (piece.needsPause) return this.#environment.nextSlice(() => this.pump());
      if (!piece.isLast) continue;
      sink.send(message({ blob: this.#hash.digest() }));
      return this.#end();
    }
    if (!this.#over) sink.drained(() => this.pump());
  }

  /** Lets compaction continue. It may be called more than once. */
  close(): void {
    this.#over = true;
    this.#snapshot.close();
  }

  /**
   * Aborts the snapshot when the client reads nothing for a while. The platform often does not
   * report that a client has disconnected, and compaction waits for the snapshot.
   */
  #watch(piecesBefore: number): void {
    this.#environment.setTimer(() => {
      if (this.#over) return;
      if (this.#pieces === piecesBefore) this.#end(STALLED);
      else this.#watch(this.#pieces);
    }, limits.snapshotStallMs);
  }

  #send(blob: Uint8Array, isLast: boolean): void {
    this.#pieces++;
    // As in etcd, it reaches zero with the last piece and not before.
    this.#remainingBytes = isLast ? 0 : Math.max(1, this.#remainingBytes - blob.length);
    this.#sink.send(message({ remainingBytes: BigInt(this.#remainingBytes), blob }));
  }

  #end(error?: EtcdError): void {
    this.close();
    this.#sink.end(error);
  }
}

const STALLED = EtcdError.constant(
  Code.unavailable,
  'etcdserver: the snapshot was not taken by its client for too long',
);

function message(fields: MessageInitShape<typeof SnapshotResponseSchema>): SnapshotResponse {
  return { ...create(SnapshotResponseSchema, fields), version: ETCD_MINOR_VERSION };
}
