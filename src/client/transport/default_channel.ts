import type { StreamMethods } from '../../shared/api/gen/messages.ts';
import type { Clock } from '../clock.ts';
import { connectionLost, isResumable } from '../error.ts';
import { HangUp, nowMs, onAbort, sleepBy } from '../limits.ts';
import type { CallContext, Encoded, Fetcher, StreamPath } from './channel.ts';
import { HttpChannel } from './http_channel.ts';
import type { InvocationIds } from './invocation_ids.ts';
import { fromJson } from './json.ts';
import { requestSchema } from './schema.ts';
import type { SessionChannel } from './session_channel.ts';

/** How long a watch waits for the WebSocket before it begins over HTTP. */
const PATIENCE_MS = 2_000;

/** If the socket of a crowded member does not open, others are probably still returning. */
const CROWDED_TRIES = 5;
const CROWDED_PAUSE_MS = 10_000;

/** The reason with which a watch over HTTP ends when the WebSocket has opened. */
const MOVED = Symbol('moved');

/** A session, and the number of streams that use it. */
interface Shared {
  readonly session: SessionChannel;
  streams: number;
}

/** The kind of stream that has opened a session. That of a watch may be at a replica. */
type Opener = 'watch' | 'hold';

/**
 * Sends each call as a request, and all watches over one WebSocket: a stream over HTTP keeps its
 * member awake, and takes one of the six connections that a browser has for a server. Where no
 * WebSocket opens, as at etcd or behind some proxies, watches use HTTP.
 */
export class DefaultChannel extends HttpChannel {
  readonly #newSession: (opener: Opener) => SessionChannel;
  readonly #clock: Clock;
  readonly #shared: { [Kind in Opener]?: Shared | undefined } = {};
  /** The server responds over HTTP, but the last WebSocket has not opened. */
  #isBlocked = false;
  /** A WebSocket has opened before. If the next is slow, a request would only add to the load. */
  #hasOpened = false;
  /** The attempts that are left before a watch of a crowded member tries HTTP. */
  #crowdedTries = 0;

  constructor(
    url: string,
    fetcher: Fetcher,
    clock: Clock,
    newSession: (opener: Opener) => SessionChannel,
    invocations?: InvocationIds,
  ) {
    super(url, fetcher, invocations);
    this.#clock = clock;
    this.#newSession = newSession;
  }

  get isCrowded(): boolean {
    return this.#crowdedTries > 0;
  }

  override async *stream<P extends StreamPath>(
    path: P,
    request: Encoded,
    context: CallContext,
  ): AsyncGenerator<StreamMethods[P]['response'], void, void> {
    const isHold = path === '/v3/lease/hold';
    if (path !== '/v3/watch' && !isHold) return yield* super.stream(path, request, context);
    const { watch, hold } = this.#shared;
    // A replica holds no leases. Otherwise both kinds share the session that exists.
    const isOpen = isHold && !hold && (await watch?.session.opens(context));
    const isAtMember = isOpen && this.#shared.watch?.session.isAtReplica === false;
    const opener = (isHold ? !isAtMember : hold && !watch) ? 'hold' : 'watch';
    const shared = this.#shared[opener] ?? { session: this.#newSession(opener), streams: 0 };
    // In a Worker, a socket belongs to the request that has opened it.
    if (!('WebSocketPair' in globalThis)) this.#shared[opener] = shared;
    const { session } = shared;
    const over = new HangUp(Infinity, context.signal);
    shared.streams++;
    // Not in `finally`, which runs only when the caller reads on.
    onAbort(over.signal, (reason) => {
      // The watch that moves returns at once. Otherwise the session closes when it is idle.
      const isUnused = --shared.streams === 0 && reason !== MOVED;
      // A held lease may keep the session of a stalled member open. Watches resume on another.
      const isLeft = isUnused || isResumable(reason);
      if (isLeft && this.#shared[opener] === shared) this.#shared[opener] = undefined;
      if (isUnused) session.close();
    });
    try {
      // Over HTTP, a hold only finds out whether the server can be reached.
      const deadlineMs = isHold || this.#hasOpened ? Infinity : nowMs() + PATIENCE_MS;
      if ((isHold || !this.#isBlocked) && (await session.opens({ ...context, deadlineMs }))) {
        this.#hasOpened = true;
        this.#crowdedTries = 0;
        const message = fromJson(requestSchema(path), JSON.parse(request as string));
        return yield* session.stream(path, session.encode(path, message), context);
      }
      if (!isHold && this.#crowdedTries-- > 0) {
        await sleepBy(this.#clock, CROWDED_PAUSE_MS * Math.random(), over.signal);
        throw connectionLost(false, 'the server does not respond');
      }
      let isFirst = true;
      const untilMoved = { ...context, signal: over.signal };
      for await (const answer of super.stream(path, request, untilMoved)) {
        if (isFirst) void this.#tryAgain(shared, context, over);
        isFirst = false;
        yield answer;
      }
    } catch (error) {
      if (error === MOVED) return;
      // A deploy closes all sockets at once, and the server may have had thousands.
      const { reconnectMs } = session;
      if (reconnectMs && !session.isAtReplica) this.#crowdedTries = CROWDED_TRIES;
      if (reconnectMs && !isHold) await sleepBy(this.#clock, reconnectMs, over.signal);
      throw error;
    } finally {
      over.abort();
    }
  }

  override close(): void {
    super.close();
    for (const shared of Object.values(this.#shared)) shared?.session.close();
  }

  /** The socket may only have been slow, or the network may have returned just after it failed. */
  async #tryAgain(shared: Shared, context: CallContext, over: HangUp): Promise<void> {
    this.#isBlocked = !(await shared.session.opens(context));
    if (!this.#isBlocked && Object.values(this.#shared).includes(shared)) over.abort(MOVED);
  }
}
