import { create, type DescMessage, isMessage, type MessageShape } from '@bufbuild/protobuf';
import type { EtcdError } from '../../../shared/api/errors/error.ts';
import { encodeError, encodeStreamError } from '../../../shared/api/errors/error_body.ts';
import {
  type ResponseHeader,
  type WatchResponse,
  WatchResponseSchema,
} from '../../../shared/api/gen/rpc_pb.ts';
import { encodeJson } from '../../../shared/api/json/json.ts';
import { limits } from '../../../shared/config.ts';
import { HeldParts, JSON_END, jsonEvents, jsonStart } from './response_parts.ts';
import type { StreamSink } from './stream_sink.ts';
import type { StreamingResponse } from './streaming_response.ts';

/** How the frames of a stream are written into the body of an HTTP response. */
export interface Format {
  readonly contentType: string;
  /** The start of the body. */
  readonly preamble: string;
  frame(json: string, message: unknown): string;
  /** The end of the body after an error. */
  error(error: EtcdError): string;
  /** Ignored by clients. Writing it reveals whether the client is still connected. */
  readonly blank: string;
}

/** The gateway's format: a line for each response, then the error, if any, without a newline. */
export const jsonLines: Format = {
  contentType: 'application/json',
  preamble: '',
  frame: (json) => `{"result":${json}}\n`,
  error: (error) => encodeStreamError(error).body,
  // White space between two JSON texts.
  blank: '\n',
};

const JSON_TYPE = { 'Content-Type': 'application/json' } as const;
/** Stands for the JSON in a frame. No format has this character. */
const GAP = '\0';

/** Sends the frames of a stream as the body of an HTTP response, whose head goes with the first. */
export class HttpSink implements StreamSink {
  readonly #response: StreamingResponse;
  readonly #format: Format;
  /** The end of the frame whose parts are being sent; null between frames. */
  #frameEnd: string | null = null;
  readonly #held = new HeldParts<string>();
  /** That of the last watch response which had a revision. */
  #header: ResponseHeader | undefined;

  constructor(response: StreamingResponse, format: Format) {
    this.#response = response;
    this.#format = format;
  }

  get bufferedBytes(): number {
    return this.#response.bufferedBytes;
  }

  send<O extends DescMessage>(output: O, message: MessageShape<O>, withText = false): number {
    const json = encodeJson(output, message, withText);
    if (isMessage(message, WatchResponseSchema) && message.header?.revision) {
      this.#header = message.header;
    }
    this.frame(json, message);
    return json.length;
  }

  /** Sends a response. @param json the message in JSON */
  frame(json: string, message: unknown): void {
    this.#write(this.#format.frame(json, message));
  }

  sendPart(part: WatchResponse, withText: boolean, heldBytesMax: number): number {
    let text = ',';
    if (this.#frameEnd === null) {
      const whole = { ...part, fragment: false };
      const [start, end] = this.#format.frame(GAP, whole).split(GAP);
      text = start + jsonStart(whole, withText);
      this.#frameEnd = JSON_END + end;
    }
    text += jsonEvents(part, withText);
    if (!part.fragment) {
      text += this.#frameEnd;
      this.#frameEnd = null;
      this.#header = part.header;
    }
    const bytesMax = Math.min(heldBytesMax, limits.streamChunkBytesMax);
    const chunk = this.#held.add(text, !part.fragment, bytesMax)?.join('') ?? '';
    if (chunk !== '') this.#write(chunk);
    return chunk.length;
  }

  /** A frame that has begun cannot be taken back, so the response breaks off. */
  dropParts(): void {
    if (this.#held.isFragmented) this.#response.cutOff();
    this.#held.clear();
    this.#frameEnd = null;
  }

  malformed(error: EtcdError): void {
    if (this.#response.begun) return this.end(error);
    const { status, body } = encodeError(error);
    this.#response.finish(status, body, JSON_TYPE);
  }

  end(error: EtcdError | null): void {
    if (this.#held.isFragmented) return this.#response.abort('the stream ends in a frame');
    const type = { 'Content-Type': this.#format.contentType };
    if (error === null) return this.#response.finish(200, '', type);
    if (this.#response.begun) return this.#response.finish(200, this.#format.error(error), type);
    const { status, body } = encodeStreamError(error);
    this.#response.finish(status, body, JSON_TYPE);
  }

  cutOff(): void {
    this.#response.cutOff();
  }

  drained(callback: () => void): void {
    this.#response.drained(callback);
  }

  sendHeartbeat(nowMs: number, isFull = false): void {
    this.#response.sendHeartbeat(nowMs, isFull, () => this.#filler());
  }

  /**
   * Clients of etcd expect a message in each chunk of a watch. They get a progress notification
   * with a header that they have seen.
   */
  #filler(): string {
    // A new line would end the frame.
    if (this.#held.isFragmented) return ' ';
    const header = this.#header;
    if (!this.#response.whenIdle || header === undefined) return this.#format.blank;
    const progress = create(WatchResponseSchema, { header, watchId: -1n });
    return this.#format.frame(encodeJson(WatchResponseSchema, progress), progress);
  }

  #write(text: string): void {
    this.#response.write(this.#response.begun ? text : this.#format.preamble + text);
  }
}
