import type { SessionIdentity } from '../../client/transport/session_connection.ts';
import type { CallContext } from '../../shared/api/call.ts';
import { Code, EtcdError } from '../../shared/api/errors/error.ts';
import { mayRepeat, outcomeOfLoss } from '../../shared/api/errors/outcome.ts';
import type { Method } from '../../shared/api/methods.ts';
import { descriptorOf } from '../../shared/api/protobuf/descriptors.ts';
import { decodeBinary, encodeBinary } from '../../shared/api/protobuf/protobuf.ts';
import { clearSerializable } from '../../shared/api/serializable.ts';
import { methodNumber, type SessionPath } from '../../shared/api/session/methods.ts';
import { Action } from '../../shared/api/session/request.ts';
import type { Answer } from '../../shared/api/session/response.ts';
import { httpLimits } from '../../shared/config/http.ts';
import { grpcProxyLimits } from '../../shared/config/node/bridge.ts';
import { EMPTY_BYTES } from '../../shared/lib/bytes.ts';
import type { FixedEndpoints } from './endpoints.ts';
import { type Operation, SessionClient } from './session_client.ts';
import type { CallListener, Upstream, UpstreamCall } from './upstream.ts';

/** The calls of a lane share sessions only with each other. */
export type Lane = 'grpc' | 'writes' | 'reads' | 'lists';

/**
 * The sessions with a cluster (docs/reference/protocols.md): calls with the same token share a few
 * of them. Streams that may carry much data have their own session, so that they can be paused.
 *
 * One shared WebSocket would be slower: the member responds to all operations of a frame in one
 * frame, and would be idle while all clients wait for it.
 */
export class SessionPool implements Upstream {
  readonly #endpoints: FixedEndpoints;
  readonly #shared = new Map<string, SessionClient[]>();
  readonly #sessions = new Set<SessionClient>();

  constructor(endpoints: FixedEndpoints) {
    this.#endpoints = endpoints;
  }

  open(method: Method, context: CallContext, listener: CallListener): UpstreamCall {
    const session = (): SessionClient =>
      method.front === 'dedicated'
        ? this.#connect(context, null)
        : this.#sharedSession(context, 'grpc');
    return new SessionCall(method, context, listener, session, this.#endpoints.available.length);
  }

  /**
   * Finds a session for a call that can also go to the member by other means. It calls back with
   * null if the member does not accept one soon, or if too many tokens have sessions.
   */
  whenAccepted(
    identity: SessionIdentity,
    lane: Lane,
    callback: (session: SessionClient | null) => void,
  ): void {
    const isFull = this.#sessions.size >= httpLimits.sessionsMax;
    if (isFull && !this.#shared.has(nameOf(identity, lane))) callback(null);
    else this.#sharedSession(identity, lane).whenAccepted(callback);
  }

  get isIdle(): boolean {
    return [...this.#sessions].every(({ openCount }) => openCount === 0);
  }

  close(): void {
    for (const session of this.#sessions) session.close();
  }

  /** The least busy session. Another one opens meanwhile if all are busy. */
  #sharedSession(identity: SessionIdentity, lane: Lane): SessionClient {
    const name = nameOf(identity, lane);
    const sessions = this.#shared.get(name) ?? [];
    let least = sessions[0];
    if (least === undefined) return this.#connect(identity, name);
    for (const session of sessions) {
      if (session.welcome !== null && session.openCount < least.openCount) least = session;
    }
    const { links, callsPerLink } = lane === 'grpc' ? grpcProxyLimits : httpLimits;
    const mayGrow = sessions.length < links && sessions.at(-1)?.welcome !== null;
    if (mayGrow && least.openCount >= callsPerLink) this.#connect(identity, name);
    return least;
  }

  #connect({ token, requireLeader }: SessionIdentity, name: string | null): SessionClient {
    const endpoint = this.#endpoints.first;
    const session: SessionClient = new SessionClient(
      endpoint,
      { token, requireLeader },
      (wasOpen) => {
        this.#sessions.delete(session);
        if (name !== null) this.#unshare(name, session);
        if (!wasOpen) this.#endpoints.failed(endpoint);
      },
    );
    this.#sessions.add(session);
    if (name !== null) this.#shared.set(name, [...(this.#shared.get(name) ?? []), session]);
    return session;
  }

  #unshare(name: string, session: SessionClient): void {
    const left = (this.#shared.get(name) ?? []).filter((each) => each !== session);
    if (left.length > 0) this.#shared.set(name, left);
    else this.#shared.delete(name);
  }
}

function nameOf({ token, requireLeader }: SessionIdentity, lane: Lane): string {
  return `${lane} ${requireLeader}${token === null ? '' : `=${token}`}`;
}

/** One call, which is repeated in another session where that is safe. */
class SessionCall implements UpstreamCall, Operation {
  readonly #method: Method;
  readonly #context: CallContext;
  readonly #listener: CallListener;
  readonly #connect: () => SessionClient;
  #triesLeft: number;
  #session: SessionClient | null = null;
  #id = 0;
  /** The request of a unary call, kept to repeat it. */
  #request: Uint8Array | null = null;
  #over = false;

  constructor(
    method: Method,
    context: CallContext,
    listener: CallListener,
    connect: () => SessionClient,
    tries: number,
  ) {
    this.#method = method;
    this.#context = context;
    this.#listener = listener;
    this.#connect = connect;
    this.#triesLeft = tries;
  }

  send(bytes: Uint8Array): void {
    if (this.#over) return;
    if (this.#session !== null) return this.#session.more(this.#id, bytes);
    if (this.#method.kind === 'unary') this.#request = bytes;
    this.#begin(bytes);
  }

  finish(): void {
    if (this.#over || this.#method.kind === 'unary') return;
    if (this.#session === null) this.#end(null);
    else this.#session.more(this.#id, EMPTY_BYTES, Action.finish);
  }

  cancel(): void {
    if (this.#over) return;
    this.#over = true;
    this.#session?.cancel(this.#id);
    this.#closeDedicated();
  }

  pause(): void {
    if (this.#method.front === 'dedicated') this.#session?.pause(true);
  }

  resume(): void {
    if (this.#method.front === 'dedicated') this.#session?.pause(false);
  }

  answered({ response, more, failure, provenance }: Answer): void {
    if (this.#over) return;
    if (failure !== null) return this.#end(EtcdError.reported(failure.code, failure.message));
    if (response !== null) this.#listener.message(response, provenance);
    if (!more) this.#end(null);
  }

  /**
   * Repeats a unary call at the next endpoint if the request was not sent, or is only a read. Other
   * calls end with an error: the client of a stream knows where to resume.
   */
  lost(sent: boolean): void {
    if (this.#over) return;
    const request = this.#request;
    const isSafe = mayRepeat(outcomeOfLoss(sent), this.#method.effect === 'read');
    if (request !== null && isSafe && --this.#triesLeft > 0) return this.#begin(request);
    const unsent = this.#session?.refusal ?? unreachable();
    this.#end(sent ? EtcdError.of('timeoutDueToConnectionLost') : unsent);
  }

  #begin(bytes: Uint8Array): void {
    this.#session = this.#connect();
    // Only methods of the gateway are registered, and all of them have a number in sessions.
    const method = methodNumber(this.#method.path as SessionPath);
    const timeoutMs = Math.ceil(this.#context.timeoutMs ?? 0);
    const idempotency = this.#method.kind === 'unary' ? this.#context.idempotency : undefined;
    const freshness = this.#method.freshness ? this.#context.freshness : undefined;
    const own = freshness ? linearizable(this.#method, bytes) : bytes;
    this.#id = this.#session.begin(
      method,
      own,
      timeoutMs,
      this,
      Action.send,
      idempotency,
      freshness,
    );
  }

  #end(error: EtcdError | null): void {
    if (this.#over) return;
    this.#over = true;
    this.#closeDedicated();
    this.#listener.end(error);
  }

  #closeDedicated(): void {
    if (this.#method.front === 'dedicated') this.#session?.close();
  }
}

/** The member responds to a malformed request with etcd's error. */
function linearizable(method: Method, bytes: Uint8Array): Uint8Array {
  const input = descriptorOf(method.input);
  try {
    const request = decodeBinary(input, bytes);
    return clearSerializable(request) ? encodeBinary(input, request) : bytes;
  } catch {
    return bytes;
  }
}

/** Uses the message of grpc-go, by which etcd's clients recognize that they may repeat a write. */
function unreachable(): EtcdError {
  return new EtcdError(Code.unavailable, 'there is no connection available');
}
