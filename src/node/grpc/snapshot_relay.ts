import { createHash } from 'node:crypto';
import { closeSync, readSync, writeSync } from 'node:fs';
import { create, fromBinary, toBinary } from '@bufbuild/protobuf';
import { SnapshotStream } from '../../shared/api/backup/snapshot_stream.ts';
import type { CallContext } from '../../shared/api/call.ts';
import { Code, EtcdError } from '../../shared/api/errors/error.ts';
import { SnapshotRequestSchema, SnapshotResponseSchema } from '../../shared/api/gen/rpc_pb.ts';
import { methodOf } from '../../shared/api/methods.ts';
import { grpcProxyLimits } from '../../shared/config/node/bridge.ts';
import { must } from '../../shared/lib/assert.ts';
import { messageOf } from '../../shared/lib/error.ts';
import { BackendExport } from '../backend/backend_export.ts';
import { openUnnamed } from '../common/unnamed_file.ts';
import type { Upstream, UpstreamCall } from '../front/upstream.ts';
import type { ClientStream } from './client_stream.ts';

const METHOD = must(methodOf('/v3/maintenance/snapshot'), 'snapshots are served');

/** The size of the blobs in etcd's own responses. */
const BLOB_BYTES = 32 * 1024;

/**
 * Serves a snapshot to tools that expect etcd's format. The relay converts the member's snapshot to
 * a temporary file in that format while it arrives, and then sends the file. The file is unlinked
 * as soon as it is open, so that nothing remains of it even after a crash.
 */
export class SnapshotRelay {
  readonly #client: ClientStream;
  readonly #stream = new SnapshotStream();
  readonly #file: number;
  readonly #export = new BackendExport({
    write: (bytes, offset) => writeSync(this.#file, bytes, 0, bytes.length, offset),
  });
  readonly #call: UpstreamCall;
  #version = '';
  #over = false;

  constructor(
    upstream: Upstream,
    context: CallContext,
    client: ClientStream,
    dataDirectory?: string,
  ) {
    this.#file = openUnnamed(dataDirectory);
    this.#client = client;
    this.#call = upstream.open(METHOD, context, {
      message: (bytes) => this.#guarded(() => this.#received(bytes)),
      end: (error) => this.#guarded(() => this.#ended(error)),
    });
    this.#call.send(toBinary(SnapshotRequestSchema, create(SnapshotRequestSchema)));
    this.#call.finish();
  }

  /** The client has disconnected, or has received everything. */
  close(): void {
    if (this.#over) return;
    this.#over = true;
    this.#call.cancel();
    closeSync(this.#file);
  }

  #received(bytes: Uint8Array): void {
    const { blob, version } = fromBinary(SnapshotResponseSchema, bytes);
    this.#version = version;
    for (const chunk of this.#stream.push(blob)) this.#export.write(chunk);
  }

  #ended(error: EtcdError | null): void {
    if (error !== null) throw error;
    for (const chunk of this.#stream.finish()) this.#export.write(chunk);
    this.#send(this.#export.finish(), 0, createHash('sha256'));
  }

  /** Sends as much as the client reads, and continues when its buffer has drained. */
  #send(size: number, from: number, hash: ReturnType<typeof createHash>): void {
    let at = from;
    while (at < size && this.#client.pendingBytes < grpcProxyLimits.highWaterBytes) {
      const blob = new Uint8Array(Math.min(BLOB_BYTES, size - at));
      readSync(this.#file, blob, 0, blob.length, at);
      hash.update(blob);
      at += blob.length;
      this.#sendBlob(blob, size - at);
      // The client read too slowly, so its stream has ended.
      if (this.#over) return;
    }
    if (at < size) return this.#client.drained(() => this.#send(size, at, hash));
    this.#sendBlob(hash.digest(), 0);
    this.#client.end(null);
  }

  #sendBlob(blob: Uint8Array, remaining: number): void {
    const remainingBytes = BigInt(remaining);
    const message = create(SnapshotResponseSchema, {
      blob,
      remainingBytes,
      version: this.#version,
    });
    this.#client.send(toBinary(SnapshotResponseSchema, message));
  }

  #guarded(work: () => void): void {
    if (this.#over) return;
    try {
      work();
    } catch (error) {
      const isKnown = error instanceof EtcdError;
      this.#client.end(isKnown ? error : new EtcdError(Code.dataLoss, messageOf(error)));
    }
  }
}
