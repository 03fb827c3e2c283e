import { Code } from '../shared/api/errors/client_errors.ts';
import { isDefinite, REPEAT_MS_MAX, revisionBefore } from '../shared/api/idempotency.ts';
import {
  afterUnknownOutcome,
  deadlineExceeded,
  EtcdError,
  isOfProxy,
  isUnsupported,
} from './error.ts';
import { HangUp, nowMs, within } from './limits.ts';
import type { CallContext } from './transport/channel.ts';
import type { Endpoint } from './transport/endpoints.ts';
import type { Tokens } from './transport/tokens.ts';

/** What a client knows about its cluster. */
interface Seen {
  readonly clusterId: bigint;
  readonly seenRevision: number;
}

/** Makes one attempt. */
export type Try<T> = (endpoint: Endpoint, context: CallContext) => Promise<T>;

/** After this time the client tries again whether a server has been upgraded. */
const KEYLESS_MS = 60_000;

/**
 * The attempts of a write with an idempotency key. Once an attempt has an unknown outcome, the
 * later ones are repeats. All have a form that a gateway without idempotency keys rejects, because
 * old and new gateways serve one address during an upgrade. After such a rejection the client sends
 * the write in etcd's form, and does not repeat that.
 */
export class WriteOnce<T> {
  readonly #send: Try<T>;
  readonly #key: string;
  readonly #seen: Seen;
  readonly #tokens: Tokens;
  readonly #deadlineMs: number;
  readonly #startMs = nowMs();
  /** The first attempt that may have been applied. */
  #unclear: Promise<T> | null = null;
  /** Marks the first attempt as such while it is open, for a second one beside it. */
  #markUnclear: (() => void) | null = null;
  /** The repeats that a server may have accepted. */
  #repeats = 0;
  /** The token of that attempt. */
  #token: string | null = null;
  /** Aborts that attempt, if it may still run. */
  #running: HangUp | null = null;
  /** Whether the server may have ignored the key of that attempt. */
  #isKeyOptional = false;

  /** @param seen before the first attempt @param deadlineMs of the whole call */
  constructor(send: Try<T>, key: string, seen: Seen, tokens: Tokens, deadlineMs: number) {
    this.#send = send;
    this.#key = key;
    this.#seen = { clusterId: seen.clusterId, seenRevision: seen.seenRevision };
    this.#tokens = tokens;
    this.#deadlineMs = deadlineMs;
  }

  readonly attempt: Try<T> = (endpoint, context) => {
    this.#markUnclear?.();
    const first = this.#unclear;
    return first ? this.#repeat(first, endpoint, context) : this.#first(endpoint, context);
  };

  /** The result of the call after its last attempt has failed. The first may still succeed. */
  failed(error: unknown): Promise<T> {
    if (this.#unclear === null || !(error instanceof EtcdError) || isDefinite(error.code))
      throw error;
    return this.#unclear.catch((first: unknown) => {
      throw isUnsupported(error) ? first : afterUnknownOutcome(error);
    });
  }

  /** The call is over. A request that stays open would keep a process running. */
  end(): void {
    this.#running?.abort();
  }

  async #first(endpoint: Endpoint, context: CallContext): Promise<T> {
    this.#isKeyOptional = nowMs() < endpoint.keylessUntilMs;
    try {
      return await this.#sendFirst(endpoint, context);
    } catch (error) {
      if (this.#isKeyOptional || !(error instanceof EtcdError && isUnsupported(error))) throw error;
      // A repeat has gone to another server meanwhile, which may have applied it.
      if (this.#repeats > 0) throw error;
      this.#unclear = null;
      this.#isKeyOptional = true;
      // A proxy's error says nothing about the next write.
      if (!isOfProxy(error)) endpoint.keylessUntilMs = nowMs() + KEYLESS_MS;
      return this.#sendFirst(endpoint, context);
    }
  }

  /** It runs on after its share of the time, because the server may accept no repeat. */
  async #sendFirst(endpoint: Endpoint, context: CallContext): Promise<T> {
    const isKeyOptional = this.#isKeyOptional;
    const deadlineMs = this.#deadlineMs;
    const idempotency = { key: this.#key, since: 0 };
    const running = context.deadlineMs < deadlineMs ? new HangUp(Infinity, context.signal) : null;
    const { signal } = running ?? context;
    const sent = this.#send(endpoint, {
      ...context,
      deadlineMs,
      signal,
      idempotency,
      isKeyOptional,
    });
    const markUnclear = (): void => {
      this.#unclear = sent;
      this.#token = context.token;
      this.#running = running;
    };
    this.#markUnclear = markUnclear;
    try {
      return await (running ? within(sent, context, 'unknown') : sent);
    } catch (error) {
      if (error instanceof EtcdError && error.outcome === 'unknown') markUnclear();
      throw error;
    } finally {
      this.#markUnclear = null;
      if (this.#unclear === null) running?.done();
    }
  }

  #repeat(first: Promise<T>, endpoint: Endpoint, context: CallContext): Promise<T> {
    if (this.#isKeyOptional) {
      return Promise.reject(
        new EtcdError(Code.unimplemented, 'the server takes no repeat', 'none'),
      );
    }
    // The cluster may have forgotten the key by now. No further attempt follows this code.
    if (nowMs() > this.#startMs + REPEAT_MS_MAX) {
      return Promise.reject(new EtcdError(Code.unknown, deadlineExceeded().message, 'unknown'));
    }
    // The cluster would look for the key among those of another user.
    if (!this.#tokens.isSameUser(this.#token, context.token)) {
      const text = 'the write is not repeated, because the new token may be of another user';
      return Promise.reject(new EtcdError(Code.unknown, text, 'unknown'));
    }
    const repeat = this.#sendRepeat(endpoint, context);
    return Promise.race([repeat, first.catch(() => repeat)]);
  }

  /**
   * A cluster that has dropped keys needs a revision from before the first attempt. One that the
   * client has seen proves nothing in a cluster that was restored since, which has another id.
   */
  async #sendRepeat(endpoint: Endpoint, context: CallContext): Promise<T> {
    const send = (since: number) =>
      this.#send(endpoint, { ...context, idempotency: { key: this.#key, since } });
    this.#repeats++;
    try {
      return await send(1);
    } catch (error) {
      if (error instanceof EtcdError && isUnsupported(error)) this.#repeats--;
      if ((error as EtcdError).code !== Code.unknown) throw error;
      const { channel } = endpoint;
      const path = '/v3/maintenance/status';
      let seen = 0;
      const ask = async (agoMs: number): Promise<number> => {
        const status = await channel.unary(path, channel.encode(path, { agoMs }), context);
        seen = status.header?.clusterId === this.#seen.clusterId ? this.#seen.seenRevision : 0;
        return status.earlierRevision ?? 0;
      };
      const since = Math.max(await revisionBefore(() => nowMs() - this.#startMs, ask), seen);
      if (since <= 1) throw error;
      return send(since);
    }
  }
}
