import type { DescMessage, MessageShape } from '@bufbuild/protobuf';
import { Code, type EtcdError } from '../../../shared/api/errors/error.ts';
import { encodeError, encodeStreamError } from '../../../shared/api/errors/error_body.ts';
import type { WatchResponse } from '../../../shared/api/gen/rpc_pb.ts';
import { encodeJson } from '../../../shared/api/json/json.ts';
import { limits } from '../../../shared/config.ts';
import { utf8 } from '../../../shared/lib/bytes.ts';
import type { Schedule } from '../platform/timers.ts';
import { HeldParts, JSON_END, jsonEvents, jsonStart } from './response_parts.ts';
import type { StreamSink } from './stream_sink.ts';

/** Close codes of WebSockets (RFC 6455 and IANA). */
export const CloseCode = {
  normal: 1000,
  protocolError: 1002,
  unsupported: 1003,
  tooLarge: 1009,
  internalError: 1011,
  serviceRestart: 1012,
  tryAgainLater: 1013,
  // For sessions: proto/session.proto.
  noHello: 4000,
  unknownVersion: 4001,
} as const;

/** The longest reason that fits in a close frame. */
const REASON_BYTES_MAX = 123;

/** The part of a WebSocket that the sink uses. */
export interface SocketEnd {
  send(text: string): void;
  close(code: number, reason: string): void;
}

/**
 * Sends the frames of a stream as text messages, one each, like etcd's WebSocket proxy. The
 * platform does not report how many bytes are still buffered. The sink estimates them from a
 * typical bandwidth, and a replay is sent no faster than that.
 */
export class WebSocketSink implements StreamSink {
  readonly #socket: SocketEnd;
  readonly #nowMs: () => number;
  readonly #schedule: Schedule;
  readonly #held = new HeldParts<string>();
  #reckonedBytes = 0;
  #reckonedAtMs: number;

  constructor(socket: SocketEnd, nowMs: () => number, schedule: Schedule) {
    this.#schedule = schedule;
    this.#socket = socket;
    this.#nowMs = nowMs;
    this.#reckonedAtMs = nowMs();
  }

  get bufferedBytes(): number {
    const nowMs = this.#nowMs();
    const carried = ((nowMs - this.#reckonedAtMs) / 1000) * limits.socketBytesPerSecond;
    this.#reckonedBytes = Math.max(0, this.#reckonedBytes - carried);
    this.#reckonedAtMs = nowMs;
    return this.#reckonedBytes;
  }

  send<O extends DescMessage>(output: O, message: MessageShape<O>, withText = false): number {
    const json = encodeJson(output, message, withText);
    this.frame(json);
    return json.length;
  }

  sendPart(part: WatchResponse, withText: boolean, heldBytesMax: number): number {
    const parts = this.#held.add(jsonEvents(part, withText), !part.fragment, heldBytesMax);
    if (parts === null) return 0;
    const json = jsonStart(part, withText) + parts.join(',') + JSON_END;
    this.frame(json);
    return json.length;
  }

  dropParts(): void {
    this.#held.clear();
  }

  /** Sends a response in JSON. */
  frame(json: string): void {
    this.#send(`{"result":${json}}`);
  }

  malformed(error: EtcdError): void {
    this.#send(encodeError(error).body);
    this.#close(closeCodeOf(error.code), error.message);
  }

  end(error: EtcdError | null): void {
    if (error === null) return this.#close(CloseCode.normal, '');
    this.#send(encodeStreamError(error).body);
    this.#close(closeCodeOf(error.code), error.message);
  }

  cutOff(): void {
    this.#close(CloseCode.tryAgainLater, 'the client does not read');
  }

  drained(callback: () => void): void {
    const tooMany = this.bufferedBytes - limits.streamHighWaterBytes;
    this.#schedule(callback, Math.max(0, (tooMany / limits.socketBytesPerSecond) * 1000));
  }

  /** Sends the response of a unary method, which has no frame around it, and closes. */
  answer(text: string): void {
    this.#send(text);
    this.#close(CloseCode.normal, '');
  }

  #send(text: string): void {
    this.#reckonedBytes = this.bufferedBytes + text.length;
    try {
      this.#socket.send(text);
    } catch {
      // The socket is closed, and its close event follows.
    }
  }

  #close(code: number, reason: string): void {
    try {
      this.#socket.close(code, shortened(reason));
    } catch {
      // The socket was closed before.
    }
  }
}

/** Tells the client whether it should retry. */
function closeCodeOf(code: Code): number {
  const isPassing = code === Code.unavailable || code === Code.resourceExhausted;
  return isPassing ? CloseCode.tryAgainLater : CloseCode.internalError;
}

/** Shortens a reason so that it fits in a close frame. */
export function shortened(reason: string): string {
  let text = reason.slice(0, REASON_BYTES_MAX);
  while (utf8(text).length > REASON_BYTES_MAX) text = text.slice(0, -1);
  return text;
}
