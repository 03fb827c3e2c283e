import { Code } from '../../shared/api/errors/client_errors.ts';
import type { Provenance } from '../../shared/api/freshness.ts';
import type { StreamMethods } from '../../shared/api/gen/messages.ts';
import { WireWriter } from '../../shared/api/protobuf/wire.ts';
import { protocolsOf } from '../../shared/api/session/bearer.ts';
import { SESSION_PATH } from '../../shared/api/session/methods.ts';
import { MAY_MOVE } from '../../shared/api/stream_call.ts';
import { clientClosed, connectionLost, EtcdError, isResumable } from '../error.ts';
import { nowMs, onAbort, within } from '../limits.ts';
import { decodeBinary, encodeBinary } from './binary.ts';
import type { CallContext, Channel, Encoded, Reply, StreamPath, UnaryPath } from './channel.ts';
import { type Answered, ClientSession, CONNECT_MS_MAX } from './client_session.ts';
import { type Fields, requestSchema, responseSchema } from './schema.ts';
import type { OpenSocket } from './socket.ts';

/**
 * The limit of unread responses of a stream. Beyond it the stream fails, and its reader can resume.
 */
const UNREAD_ANSWERS_MAX = 4_096;
const UNREAD_BYTES_MAX = 32 * 1024 * 1024;

/** A session with one endpoint. A call opens the connection if there is none. */
export class SessionChannel implements Channel {
  readonly #url: string;
  readonly #open: OpenSocket;
  readonly #http: Channel | null;
  /** That of the same endpoint over HTTP. */
  json: Channel['json'];
  #connection: ClientSession | null = null;
  /** Connections with an earlier token or a silent member, which finish their operations. */
  #replaced: ClientSession[] = [];
  #connecting: Promise<ClientSession> | null = null;
  readonly #writer = new WireWriter();
  #closed = false;

  /**
   * @param url of the endpoint, without a trailing slash
   * @param http the same endpoint, if it is a named cluster or the owner's route
   */
  constructor(url: string, open: OpenSocket, http: Channel | null = null) {
    this.#url = url + SESSION_PATH;
    this.#open = open;
    this.#http = http;
  }

  encode(path: UnaryPath | StreamPath, request: object): Uint8Array {
    this.#writer.clear();
    return encodeBinary(requestSchema(path), request as Fields, this.#writer);
  }

  async unary<P extends UnaryPath>(
    path: P,
    request: Encoded,
    context: CallContext,
  ): Promise<Reply<P>> {
    const connection = this.#liveFor(context) ?? (await this.#connect(context));
    const [bytes, provenance] = await answerOf(connection, path, request as Uint8Array, context);
    const response = decodeBinary(responseSchema(path), bytes);
    return (provenance ? { ...response, provenance } : response) as Reply<P>;
  }

  async *stream<P extends StreamPath>(
    path: P,
    request: Encoded,
    context: CallContext,
  ): AsyncGenerator<StreamMethods[P]['response'], void, void> {
    const connection = this.#liveFor(context) ?? (await this.#connect(context));
    const answers = new AnswerQueue();
    const lasting = { ...context, deadlineMs: Infinity };
    const id = connection.call(path, request as Uint8Array, lasting, answers, true);
    context.onSocket?.(() => connection.ping());
    const done = onAbort(context.signal, (reason) => {
      connection.cancel(id);
      answers.discard(reason);
    });
    try {
      for (;;) {
        const answer = await answers.next();
        if (answer === null) return;
        yield decodeBinary(responseSchema(path), answer) as StreamMethods[P]['response'];
      }
    } finally {
      done();
      connection.cancel(id);
    }
  }

  /** Whether the server accepts a session within the limits of the call. */
  async opens(context: CallContext): Promise<boolean> {
    try {
      const connection = this.#liveFor(context) ?? (await this.#connect(context));
      return await within(connection.isWelcome, context);
    } catch {
      return false;
    }
  }

  reconnect(): boolean {
    const live = this.#live;
    if (!live?.welcome) return false;
    this.#replaced.push(live);
    this.#connection = null;
    return true;
  }

  close(): void {
    this.#closed = true;
    for (const each of this.#replaced) each.close();
    this.#connection?.close();
    this.#http?.close();
  }

  /** As of the opening of the connection. */
  get leads(): boolean | null {
    const { welcome = null } = this.#live ?? {};
    if (welcome === null || welcome.leaderId === 0n) return null;
    return welcome.leaderId === welcome.memberId;
  }

  /** Whether a replica has accepted the last connection. */
  get isAtReplica(): boolean {
    return !!this.#connection?.welcome?.replicaReconnectMs;
  }

  /** How long a watch waits, if the connection is lost. */
  get reconnectMs(): number | undefined {
    const welcome = this.#live ? null : this.#connection?.welcome;
    return welcome?.replicaReconnectMs ?? welcome?.watchReconnectMs;
  }

  get #live(): ClientSession | null {
    return this.#connection?.over === false ? this.#connection : null;
  }

  /** In a named cluster of an earlier release, a connection keeps the rights of its first token. */
  #liveFor({ token }: CallContext): ClientSession | null {
    const live = this.#live;
    return this.#http === null || live?.token === token ? live : null;
  }

  /** Concurrent calls share one attempt to connect. Each waits within its own limits. */
  #connect(context: CallContext): Promise<ClientSession> {
    if (this.#closed) throw clientClosed();
    this.#connecting ??= this.#connectNow(context).finally(() => {
      this.#connecting = null;
    });
    return within(this.#connecting, context);
  }

  async #connectNow(context: CallContext): Promise<ClientSession> {
    const { token, requireLeader, mayMove, connectMs = CONNECT_MS_MAX } = context;
    if (this.#connection?.welcome === null) await this.#checkAccess(context);
    // A deployment checks who may use a named cluster before it opens a session.
    const isSent = this.#http !== null && token !== null;
    const url = mayMove ? `${this.#url}?${MAY_MOVE}=true` : this.#url;
    const opening = Promise.resolve(this.#open(url, isSent ? protocolsOf(token) : []));
    try {
      const socket = await within(opening, { deadlineMs: nowMs() + connectMs });
      if (this.#connection) this.#replaced.push(this.#connection);
      this.#replaced = this.#replaced.filter(({ over }) => !over);
      this.#connection = new ClientSession(this.#url, socket, token, requireLeader, connectMs);
      if (this.#closed) this.#connection.close();
      return this.#connection;
    } catch (error) {
      // Closes a socket that opens after the timeout.
      opening.then((socket) => socket.close()).catch(() => {});
      throw error instanceof EtcdError && error.code !== Code.deadlineExceeded
        ? error
        : connectionLost(false, error);
    }
  }

  /**
   * Many platforms do not say why a server has refused a WebSocket, but a request does. @throws
   * EtcdError if the next attempt would fail as well
   */
  async #checkAccess({ idempotency: _, ...context }: CallContext): Promise<void> {
    // Every user may call this method.
    await this.#http?.unary('/v3/maintenance/status', '{}', context).catch((error: unknown) => {
      if (!isResumable(error)) throw error;
    });
  }
}

/** The single response to a call. */
function answerOf(
  connection: ClientSession,
  path: UnaryPath,
  request: Uint8Array,
  context: CallContext,
): Promise<readonly [Uint8Array, Provenance | undefined]> {
  const { signal } = context;
  return new Promise((resolve, reject) => {
    if (signal?.aborted) return reject(signal.reason);
    let done = (): void => {};
    const id = connection.call(path, request, context, {
      answer: (response, _more, provenance) => {
        done();
        if (response !== null) resolve([response, provenance]);
        else reject(connectionLost(true, 'the server sent no response message'));
      },
      fail: (error) => {
        done();
        reject(error);
      },
    });
    if (signal === null) return;
    done = onAbort(signal, (reason) => {
      connection.cancel(id);
      reject(reason);
    });
  });
}

/** Buffers the responses of a stream for its reader. */
class AnswerQueue implements Answered {
  #answers: Uint8Array[] = [];
  #bytes = 0;
  #ended: { readonly reason: unknown } | null = null;
  #wake: (() => void) | null = null;

  answer(response: Uint8Array | null, more: boolean): void {
    if (this.#ended !== null) return;
    if (response !== null) {
      // A copy, because a view would retain the whole frame.
      this.#answers.push(response.slice());
      this.#bytes += response.length;
    }
    const tooMany = this.#answers.length > UNREAD_ANSWERS_MAX || this.#bytes > UNREAD_BYTES_MAX;
    if (tooMany) this.#ended = { reason: connectionLost(true, 'the stream is read too slowly') };
    else if (!more) this.#ended = { reason: null };
    this.#wake?.();
  }

  fail(reason: EtcdError): void {
    this.#ended ??= { reason };
    this.#wake?.();
  }

  /** Ends the stream when its reader aborts it. */
  discard(reason: unknown): void {
    this.#answers = [];
    this.#ended = { reason };
    this.#wake?.();
  }

  /** The next response; null at the end of the stream. @throws the error that ended the stream */
  async next(): Promise<Uint8Array | null> {
    for (;;) {
      const answer = this.#answers.shift();
      if (answer !== undefined) {
        this.#bytes -= answer.length;
        return answer;
      }
      if (this.#ended !== null) {
        if (this.#ended.reason === null) return null;
        throw this.#ended.reason;
      }
      await new Promise<void>((resolve) => {
        this.#wake = resolve;
      });
      this.#wake = null;
    }
  }
}
