import type { CallContext } from '../../../shared/api/call.ts';
import { limits } from '../../../shared/config.ts';
import { must } from '../../../shared/lib/assert.ts';
import { utf8 } from '../../../shared/lib/bytes.ts';
import { disconnect } from '../../../shared/lib/disconnect.ts';
import { microtask } from '../../../shared/lib/microtask.ts';

/**
 * An HTTP response whose head and body may be sent at different times. The status is open until the
 * first write, as in etcd.
 *
 * The local platform reports a closed connection only when the member writes to it, and never
 * before the head is sent; on Cloudflare, and after a reset, the request's signal fires.
 * `sendHeartbeat` therefore sends the head and writes to idle clients.
 */
export class StreamingResponse {
  #response: Promise<Response> | null;
  /** Without it, the response has heartbeats. */
  whenIdle: CallContext['whenIdle'];
  heartbeatMs: number = limits.streamHeartbeatMs;
  readonly #headers: () => HeadersInit;
  #respond: (response: Response) => void = () => {};
  #controller: ReadableStreamDefaultController<Uint8Array> | null = null;
  #over = false;
  #isGone = false;
  #onGone: () => void = () => {};
  readonly #onOver: (() => void)[] = [];
  #waiting: (() => void)[] = [];
  #queue: Uint8Array[] = [];
  #queuedBytes = 0;
  #onChunk: () => void = () => {};
  #writtenBytes = 0;
  #takenBytes = 0;
  #idleSinceMs: number;
  #stalledSinceMs: number;

  /** @param headers of a response that begins before its outcome is known, with status 200 */
  constructor(headers: () => HeadersInit, nowMs: number) {
    this.#headers = headers;
    this.#idleSinceMs = nowMs;
    this.#stalledSinceMs = nowMs;
    this.#response = new Promise((resolve) => {
      this.#respond = resolve;
    });
  }

  /**
   * Returns the response, once. An open stream does not keep it, because the platform's Response
   * with its headers takes 2 KB.
   */
  takeResponse(): Promise<Response> {
    const response = must(this.#response, 'a response is sent once');
    this.#response = null;
    return response;
  }

  /** Calls back once when the client has disconnected or was cut off. */
  whenGone(callback: () => void): void {
    this.#onGone = callback;
    if (this.#isGone) callback();
  }

  /** Calls back once when the response has ended, on either side. */
  whenOver(callback: () => void): void {
    if (this.#over) callback();
    else this.#onOver.push(callback);
  }

  /** Whether the head is sent, so that the status is final. */
  get begun(): boolean {
    return this.#controller !== null;
  }

  /** Sends the head before any part of the body. */
  begin(): void {
    if (!this.#over) this.#begin();
  }

  get bufferedBytes(): number {
    return this.#over ? 0 : this.#queuedBytes;
  }

  /** Sends the text as one chunk: some clients parse chunks instead of lines. */
  write(text: string): void {
    if (this.#over) return;
    const bytes = utf8(text);
    this.#writtenBytes += bytes.length;
    this.#queuedBytes += bytes.length;
    this.#queue.push(bytes);
    this.#begin();
    this.#onChunk();
  }

  /** Sends the complete response, or the last part of one whose status has already been sent. */
  finish(status: number, text: string, headers: HeadersInit): void {
    if (this.#over) return;
    const controller = this.#controller;
    if (controller === null) {
      this.#end();
      return this.#respond(new Response(text, { status, headers }));
    }
    if (text !== '') this.write(text);
    this.#end();
    if (this.#queue.length === 0) controller.close();
  }

  /** Breaks off the response, so that the client cannot mistake it for a complete one. */
  abort(reason: string): void {
    if (this.#over) return;
    const controller = this.#begin();
    this.#end();
    this.#queue = [];
    controller.error(disconnect(reason));
  }

  drained(callback: () => void): void {
    if (this.bufferedBytes >= limits.streamHighWaterBytes) this.#waiting.push(callback);
    else microtask(() => this.#over || callback());
  }

  /**
   * Called periodically. Writes to an idle client, and cuts off one that does not read.
   * @param isFull the member needs the places of clients that have left, so it probes sooner
   * @param filler a text that the client ignores
   */
  sendHeartbeat(nowMs: number, isFull = false, filler = () => '\n'): void {
    if (this.#over) return;
    const buffered = this.bufferedBytes;
    const taken = this.#writtenBytes - buffered;
    if (buffered === 0 || taken !== this.#takenBytes) this.#stalledSinceMs = nowMs;
    if (nowMs - this.#stalledSinceMs >= limits.streamStallMs) return this.cutOff();
    const busy = this.begun && (buffered > 0 || taken !== this.#takenBytes);
    this.#takenBytes = taken;
    if (busy) this.#idleSinceMs = nowMs;
    const silenceMs = this.whenIdle && !isFull ? limits.streamProbeMs : this.heartbeatMs;
    if (this.whenIdle === 'nothing' || nowMs - this.#idleSinceMs < silenceMs) return;
    this.#idleSinceMs = nowMs;
    this.write(filler());
  }

  /** Ends the response of a client that does not read. */
  cutOff(): void {
    if (this.#over) return;
    this.abort('the client does not read');
    this.#tellGone();
  }

  /** The client has disconnected. */
  hungUp(): void {
    this.#queue = [];
    if (this.#over) return;
    this.#end();
    this.#waiting = [];
    this.#tellGone();
  }

  #end(): void {
    this.#over = true;
    for (const callback of this.#onOver) callback();
  }

  #tellGone(): void {
    this.#isGone = true;
    this.#onGone();
  }

  #begin(): ReadableStreamDefaultController<Uint8Array> {
    if (this.#controller !== null) return this.#controller;
    let opened: ReadableStreamDefaultController<Uint8Array> | null = null;
    const body = new ReadableStream<Uint8Array>(
      {
        start: (controller) => {
          opened = controller;
        },
        pull: (controller) => this.#pull(controller),
        cancel: () => this.hungUp(),
      },
      { highWaterMark: 0 },
    );
    this.#controller = opened as unknown as ReadableStreamDefaultController<Uint8Array>;
    this.#respond(new Response(body, { headers: this.#headers() }));
    this.#respond = () => {};
    return this.#controller;
  }

  /**
   * Hands the runtime one chunk, and not before a later microtask: workerd joins all that it can
   * read at once.
   */
  async #pull(controller: ReadableStreamDefaultController<Uint8Array>): Promise<void> {
    await new Promise<void>((resolve) => {
      this.#onChunk = resolve;
      if (this.#queue.length > 0) resolve();
    });
    const chunk = this.#queue.shift();
    if (chunk === undefined) return;
    this.#queuedBytes -= chunk.length;
    controller.enqueue(chunk);
    if (this.#over && this.#queue.length === 0) controller.close();
    if (this.#queuedBytes >= limits.streamHighWaterBytes) return;
    for (const callback of this.#waiting.splice(0)) callback();
  }
}
