import type { CallReply } from '../../../shared/api/call.ts';
import { Code, EtcdError } from '../../../shared/api/errors/error.ts';
import { encodeError } from '../../../shared/api/errors/error_body.ts';
import { methodOf } from '../../../shared/api/methods.ts';
import { EARLY_HEAD, encodeHints, type StreamCall } from '../../../shared/api/stream_call.ts';
import { limits } from '../../../shared/config.ts';
import { must } from '../../../shared/lib/assert.ts';
import { inBackground } from '../../../shared/lib/background.ts';
import { textOf } from '../../../shared/lib/bytes.ts';
import type { AccessVariables } from '../../settings/access_variables.ts';
import type { SocketPings } from '../environment.ts';
import type { Schedule } from '../platform/timers.ts';
import { type Dispatcher, type Unavailable, unavailableReply } from '../rpc/dispatch.ts';
import { ClientSockets, type Hibernation } from './client_sockets.ts';
import { type Format, HttpSink, jsonLines } from './http_sink.ts';
import { MessageCutter } from './message_cutter.ts';
import { reconnectDelayMs } from './reconnect.ts';
import { serverSentEvents } from './server_sent_events.ts';
import type { ServerStream } from './server_stream.ts';
import { SessionRegistry } from './session_registry.ts';
import { StreamRegistry } from './stream_registry.ts';
import { StreamingResponse } from './streaming_response.ts';

const STOPPED = 'the member is stopping';
const CUT_OFF = 'the member has not received the whole request';
const NOT_ADMITTED = 'the credential has ended';

/** The streams of a member that serves clients. */
interface RunningStreams {
  readonly dispatcher: Dispatcher;
  readonly streams: StreamRegistry;
  readonly keys: KeysWaiter | null;
}

/** Serves the requests of the v2 API that wait. */
export interface KeysWaiter {
  /** @param hints headers for the gateway */
  wait(body: string, hints: () => Record<string, string>): StreamingResponse;
}

/**
 * Serves requests that outlast a single call: streams over HTTP, as JSON or as server-sent events,
 * WebSockets, and unary methods that wait.
 */
export class StreamEndpoint {
  readonly #sockets: ClientSockets;
  readonly #checkCurrent: () => void;
  readonly #nowMs: () => number;
  readonly #schedule: Schedule;
  /** The next message after this time makes the instance check that it is current. */
  #checkMs = 0;
  #running: RunningStreams | null = null;
  /** The open responses of the v2 API. */
  readonly #waits = new Set<StreamingResponse>();
  /** The open responses of unary methods that wait, such as a lock. */
  readonly #waitingCalls = new Set<StreamingResponse>();

  /** @param checkCurrent throws in an instance of the object that another one has replaced */
  constructor(
    platform: Hibernation,
    checkCurrent: () => void,
    { nowMs, schedule }: { nowMs: () => number; schedule: Schedule },
    access: AccessVariables,
  ) {
    this.#schedule = schedule;
    this.#checkCurrent = checkCurrent;
    this.#nowMs = nowMs;
    this.#sockets = new ClientSockets(platform, schedule, access);
  }

  /** The member has started: accepts streams, and continues those of hibernating sockets. */
  start(dispatcher: Dispatcher, keys: KeysWaiter | null): void {
    const streams = new StreamRegistry(dispatcher, this.#schedule);
    const sessions = new SessionRegistry(dispatcher.member.environment);
    this.#running = { dispatcher, streams, keys };
    this.#sockets.start({ dispatcher, streams, sessions, nowMs: this.#nowMs });
  }

  /** The member stops: ends every stream. */
  stop(): void {
    this.#running?.streams.stop();
    this.#sockets.stop();
    for (const response of this.#waits) response.abort('the member stops');
    this.#waits.clear();
    this.#running = null;
  }

  /**
   * The instance ends: responds to the calls that wait. Their keys stay in their queues, as after
   * a crash. {@link stop} leaves the calls open, so that the gateway can move them to a peer.
   */
  endWaitingCalls(): void {
    const reply = { ...encodeError(EtcdError.of('stopped')), leader: null, retry: false };
    for (const response of this.#waitingCalls) finishWait(response, reply);
  }

  get sockets(): SocketPings {
    return this.#sockets;
  }

  /** Also those of an earlier instance, whose streams may not have been resumed yet. */
  get socketCount(): number {
    return this.#sockets.count;
  }

  get openCount(): number {
    return this.#running?.streams.count ?? 0;
  }

  /** Requests over HTTP that last. Unlike WebSockets, they keep the object awake. */
  get lastingCount(): number {
    return this.#running?.streams.beatingCount ?? 0;
  }

  leaderChanged(): void {
    this.#running?.streams.leaderChanged();
  }

  setQuiescent(isQuiescent: boolean): void {
    this.#sockets.setQuiescent(isQuiescent);
  }

  setResting(isResting: boolean): void {
    this.#sockets.setResting(isResting);
  }

  /**
   * Some messages touch only memory, such as the cancellation of a watch. A replaced instance would
   * not notice from them that it is replaced, and would keep a stream that gets no further events.
   */
  received(socket: WebSocket, data: string | ArrayBuffer): void {
    const nowMs = this.#nowMs();
    if (nowMs >= this.#checkMs) {
      this.#checkMs = nowMs + limits.streamCheckMs;
      this.#checkCurrent();
    }
    this.#sockets.received(socket, data);
  }

  closed(socket: WebSocket, code: number | null): void {
    this.#sockets.closed(socket, code);
  }

  async fetch(request: Request, call: StreamCall): Promise<Response> {
    const running = this.#running;
    if (running === null) return unavailableStream({ kind: 'starting', reason: STOPPED });
    const { behind } = running.dispatcher.host;
    if (behind && methodOf(call.path)?.learner !== true) return unavailableStream(behind);
    if (call.delivery === 'socket') return this.#sockets.accept(call);
    if (call.delivery === 'stream' && methodOf(call.path)?.kind === 'bidi_streaming') {
      return this.#openPiecewise(running, call, request);
    }
    // Not `request.text()`, which drops a byte-order mark: the decoder must reject it.
    const bytes = await request.arrayBuffer().catch(() => null);
    // Usually the client has left, which is not worth an exception in the deployment's log.
    if (bytes === null) return unavailableStream({ kind: 'starting', reason: CUT_OFF });
    const body = textOf(new Uint8Array(bytes));
    if (call.delivery === 'keys') return this.#waitForKeys(running, call, body, request.signal);
    if (call.delivery === 'wait') return this.#wait(running, call, body, request);
    const delayMs = reconnectDelayMs(running.dispatcher.member, running.streams.count);
    const format = call.delivery === 'events' ? serverSentEvents(body, delayMs) : jsonLines;
    const { stream, response } = this.#open(running, call, request.signal, format);
    stream?.receive(body);
    stream?.halfClosed();
    return response;
  }

  /** Handles each request as it arrives, and responds while others are still in flight. */
  #openPiecewise(running: RunningStreams, call: StreamCall, request: Request): Promise<Response> {
    const { stream, response } = this.#open(running, call, request.signal, jsonLines);
    if (stream !== null) inBackground(receiveAll(stream, request.body));
    return response;
  }

  /** These requests do not count as streams of v3. They have a limit of their own. */
  async #waitForKeys(
    { dispatcher, streams, keys }: RunningStreams,
    { context }: StreamCall,
    body: string,
    signal: AbortSignal,
  ): Promise<Response> {
    const hints = () => encodeHints({ leader: dispatcher.member.leaderName, retry: false });
    const streamingResponse = must(keys, 'this build serves v2').wait(body, hints);
    streamingResponse.whenIdle = context.whenIdle;
    whenAborted(signal, () => streamingResponse.hungUp());
    this.#waits.add(streamingResponse);
    const confirm = async () => dispatcher.confirm(context);
    const beating = {
      sendHeartbeat: (nowMs: number) => {
        streamingResponse.sendHeartbeat(nowMs);
        if (context.admission) confirm().catch(() => streamingResponse.abort(NOT_ADMITTED));
      },
    };
    streams.addHeartbeat(beating);
    streamingResponse.whenOver(() => {
      this.#waits.delete(streamingResponse);
      streams.forget(beating);
    });
    return streamingResponse.takeResponse();
  }

  /** @returns a null stream if the path is not that of a stream; the response then has the error */
  #open(
    { dispatcher, streams }: RunningStreams,
    { path, context }: StreamCall,
    signal: AbortSignal,
    format: Format,
  ): { readonly stream: ServerStream | null; readonly response: Promise<Response> } {
    const headers = () => ({
      'Content-Type': format.contentType,
      ...encodeHints({ leader: dispatcher.member.leaderName, retry: false }),
    });
    const streamingResponse = new StreamingResponse(headers, this.#nowMs());
    streamingResponse.whenIdle = context.whenIdle;
    whenAborted(signal, () => streamingResponse.hungUp());
    const sink = new HttpSink(streamingResponse, format);
    const response = streamingResponse.takeResponse();
    const method = methodOf(path);
    if (method === undefined || method.kind === 'unary') {
      sink.end(notAStream(path));
      return { stream: null, response };
    }
    const stream = streams.open(method, context, sink);
    streamingResponse.whenGone(() => stream.gone());
    return { stream, response };
  }

  /**
   * Serves a unary method that waits. The gateway cancels its request when the client disconnects,
   * but the platform may lose the cancellation. The heartbeats then fail, which reveals it.
   */
  async #wait(
    { dispatcher, streams }: RunningStreams,
    { path, context }: StreamCall,
    body: string,
    { signal, headers }: Request,
  ): Promise<Response> {
    if (!headers.has(EARLY_HEAD[0])) {
      return responseOf(await dispatcher.call(path, body, context, signal));
    }
    const hungUp = new AbortController();
    const streamingResponse = new StreamingResponse(() => [[...EARLY_HEAD]], this.#nowMs());
    // At every second sweep, so that the gateway need not probe: see `laterProbeMs`. It never
    // probes a lone member, where a crowd would only pay for these heartbeats with its handovers.
    const isCrowd = streams.beatingCount >= limits.crowdWaitersMin;
    const isRare = isCrowd && dispatcher.member.quorumCheck?.isSoleVoter;
    if (!isRare) streamingResponse.heartbeatMs = limits.streamSweepMs / 2;
    streamingResponse.whenGone(() => hungUp.abort());
    this.#waitingCalls.add(streamingResponse);
    streamingResponse.whenOver(() => {
      this.#waitingCalls.delete(streamingResponse);
      streams.forget(streamingResponse);
    });
    streams.addHeartbeat(streamingResponse);
    whenAborted(signal, () => streamingResponse.hungUp());
    // Until its head arrives, a call takes one of the six connections of the gateway's request,
    // which the holder of the lock may need for its release.
    const onKept = () => streamingResponse.write('\n');
    const replied = dispatcher.call(path, body, { ...context, onKept }, hungUp.signal);
    inBackground(replied.then((reply) => finishWait(streamingResponse, reply)));
    return streamingResponse.takeResponse();
  }
}

/** After an early head, the body has the whole reply with its status. */
function finishWait(response: StreamingResponse, reply: CallReply): void {
  const text = response.begun ? JSON.stringify(reply) : reply.body;
  response.finish(reply.status, text, encodeHints(reply));
}

/** Also calls back for a signal that was aborted before, which fires no event. */
function whenAborted(signal: AbortSignal, callback: () => void): void {
  if (signal.aborted) callback();
  else signal.addEventListener('abort', callback);
}

/** Passes on the requests of a body while it arrives. */
async function receiveAll(
  stream: ServerStream,
  body: ReadableStream<Uint8Array> | null,
): Promise<void> {
  const reader = body?.getReader();
  const cutter = new MessageCutter();
  try {
    while (!stream.over) {
      const { done = true, value } = (await reader?.read()) ?? {};
      const text = value === undefined ? cutter.rest() : cutter.push(value);
      if (text !== null) stream.receive(text);
      if (done) return stream.halfClosed();
    }
    await reader?.cancel();
  } catch (error) {
    // Any other error means that the body ended early.
    const cut = new EtcdError(Code.invalidArgument, 'unexpected EOF');
    stream.end(error instanceof EtcdError ? error : cut);
  }
}

/** The response of an object whose member does not run. */
export function unavailableStream(why: Unavailable): Response {
  return responseOf(unavailableReply(why));
}

function responseOf(reply: CallReply): Response {
  return new Response(reply.body, { status: reply.status, headers: encodeHints(reply) });
}

function notAStream(path: string): EtcdError {
  return new EtcdError(Code.unimplemented, `${path} is not a stream`);
}
