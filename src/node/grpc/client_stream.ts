import { EtcdError } from '../../shared/api/errors/error.ts';
import { grpcProxyLimits } from '../../shared/config/node/bridge.ts';
import { Backlog, lengthOf } from './backlog.ts';
import type { ServerCall } from './server_call.ts';

/** A stream of responses to a client. */
export interface ClientStream {
  /** Bytes that were written but wait for flow control or the socket. */
  readonly pendingBytes: number;
  /** Calls back once, when `pendingBytes` has fallen far enough to resume the source. */
  drained(callback: () => void): void;
  /** Sends one message. */
  send(...chunks: readonly Uint8Array[]): void;
  end(error: EtcdError | null): void;
}

/**
 * A client stream over gRPC. If the client reads too slowly, the stream ends with an error before
 * the buffer fills the memory.
 */
export class GrpcClientStream implements ClientStream {
  readonly #call: ServerCall;
  readonly #ended: (error: EtcdError | null) => void;
  readonly #pending = new Backlog();
  #drained: (() => void) | null = null;
  #over = false;

  /** @param ended called once, when either side has ended the stream */
  constructor(call: ServerCall, ended: (error: EtcdError | null) => void) {
    this.#call = call;
    this.#ended = ended;
  }

  get pendingBytes(): number {
    return this.#pending.bytes;
  }

  drained(callback: () => void): void {
    this.#drained = callback;
  }

  send(...chunks: readonly Uint8Array[]): void {
    if (this.#over) return;
    const length = lengthOf(chunks);
    this.#pending.add(length);
    this.#call.send(chunks, () => {
      this.#pending.remove(length);
      if (this.#pending.bytes < grpcProxyLimits.highWaterBytes / 2) this.#callDrained();
    });
    if (!this.#pending.isExceeded) return;
    const error = EtcdError.of('streamBacklog');
    this.#call.abort(error);
    this.#finish(error);
  }

  end(error: EtcdError | null): void {
    if (this.#over) return;
    this.#call.end(error);
    this.#finish(error);
  }

  /** The client has cancelled the call or disconnected. */
  cancelled(): void {
    this.#finish(EtcdError.of('canceled'));
  }

  #callDrained(): void {
    const callback = this.#drained;
    this.#drained = null;
    callback?.();
  }

  #finish(error: EtcdError | null): void {
    if (this.#over) return;
    this.#over = true;
    this.#drained = null;
    this.#ended(error);
  }
}
