import type { DescMessage, MessageShape } from '@bufbuild/protobuf';
import type { EtcdError } from '../../../shared/api/errors/error.ts';
import { type WatchResponse, WatchResponseSchema } from '../../../shared/api/gen/rpc_pb.ts';
import { encodeBinary } from '../../../shared/api/protobuf/protobuf.ts';
import { limits } from '../../../shared/config.ts';
import { concatBytes } from '../../../shared/lib/bytes.ts';
import { microtask } from '../../../shared/lib/microtask.ts';
import { HeldParts, onlyEvents } from './response_parts.ts';
import type { StreamSink } from './stream_sink.ts';

/** The session that a stream belongs to. */
export interface SessionPort {
  /** Sends a response of a stream that continues. */
  answer(sink: SessionSink, response: Uint8Array): void;
  /** Ends the stream, with or without an error. */
  finish(sink: SessionSink, error: EtcdError | null): void;
  /** Disconnects a client that does not read its responses. */
  cutOff(): void;
}

/** The sink of one stream of a session. */
export class SessionSink implements StreamSink {
  readonly id: number;
  readonly #port: SessionPort;
  readonly #held = new HeldParts<Uint8Array>();
  #unreadBytes = 0;
  #waiting: (() => void)[] = [];

  constructor(id: number, port: SessionPort) {
    this.id = id;
    this.#port = port;
  }

  /** Bytes that were sent and that the client has not acknowledged. */
  get bufferedBytes(): number {
    return this.#unreadBytes;
  }

  send<O extends DescMessage>(output: O, message: MessageShape<O>): number {
    return this.#send(encodeBinary(output, message));
  }

  sendPart(part: WatchResponse, _withText: boolean, heldBytesMax: number): number {
    const events = encodeBinary(WatchResponseSchema, onlyEvents(part));
    const parts = this.#held.add(events, !part.fragment, heldBytesMax);
    if (parts === null) return 0;
    const head = encodeBinary(WatchResponseSchema, { ...part, events: [] });
    return this.#send(concatBytes([head, ...parts]));
  }

  dropParts(): void {
    this.#held.clear();
  }

  malformed(error: EtcdError): void {
    this.#port.finish(this, error);
  }

  end(error: EtcdError | null): void {
    this.#port.finish(this, error);
  }

  cutOff(): void {
    this.#port.cutOff();
  }

  drained(callback: () => void): void {
    this.#waiting.push(callback);
    microtask(() => this.#wake());
  }

  /** The client has acknowledged this many more bytes. */
  acked(bytes: number): void {
    this.#unreadBytes -= bytes;
    this.#wake();
  }

  #send(response: Uint8Array): number {
    this.#unreadBytes += response.length;
    this.#port.answer(this, response);
    return response.length;
  }

  #wake(): void {
    if (this.#unreadBytes > limits.streamHighWaterBytes) return;
    const waiting = this.#waiting;
    this.#waiting = [];
    for (const callback of waiting) callback();
  }
}
