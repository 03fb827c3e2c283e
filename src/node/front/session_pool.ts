import type { CallContext } from '../../api/call.ts';
import { Code, EtcdError } from '../../api/error.ts';
import type { Method } from '../../api/methods.ts';
import { mayRepeat, outcomeOfLoss } from '../../api/outcome.ts';
import { isRead } from '../../api/read_methods.ts';
import { methodNumber, type SessionPath } from '../../api/session/methods.ts';
import { Action } from '../../api/session/request.ts';
import type { Answer } from '../../api/session/response.ts';
import { grpcProxyLimits } from '../../config/bridge.ts';
import { EMPTY_BYTES } from '../../lib/bytes.ts';
import type { Endpoints } from './endpoints.ts';
import { type Operation, SessionClient } from './session_client.ts';
import type { CallListener, Upstream, UpstreamCall } from './upstream.ts';

/**
 * Relays calls to a cluster through sessions: all calls with the same token share a few WebSockets.
 * Streams that may carry much data have their own session, so that they can be paused.
 *
 * One shared WebSocket would be slower: the member responds to all operations of a frame in one
 * frame, and would be idle while all clients wait for it.
 */
export class SessionUpstream implements Upstream {
  readonly #endpoints: Endpoints;
  readonly #shared = new Map<string, SessionClient[]>();
  readonly #sessions = new Set<SessionClient>();

  constructor(endpoints: Endpoints) {
    this.#endpoints = endpoints;
  }

  open(method: Method, context: CallContext, listener: CallListener): UpstreamCall {
    const session = (): SessionClient =>
      DEDICATED.has(method.path) ? this.#connect(context, null) : this.#sharedSession(context);
    return new SessionCall(method, context, listener, session, this.#endpoints.count);
  }

  get isIdle(): boolean {
    return [...this.#sessions].every(({ openCount }) => openCount === 0);
  }

  close(): void {
    for (const session of this.#sessions) session.close();
  }

  #sharedSession(context: CallContext): SessionClient {
    const { token, requireLeader } = context;
    const name = `${requireLeader}${token === null ? '' : `=${token}`}`;
    const sessions = this.#shared.get(name) ?? [];
    let least = sessions[0];
    for (const session of sessions) {
      if (least === undefined || session.openCount < least.openCount) least = session;
    }
    const isEnough = least !== undefined && least.openCount < grpcProxyLimits.callsPerLink;
    if (least !== undefined && (isEnough || sessions.length === grpcProxyLimits.links))
      return least;
    return this.#connect(context, name);
  }

  #connect({ token, requireLeader }: CallContext, name: string | null): SessionClient {
    const url = this.#endpoints.current;
    const session: SessionClient = new SessionClient(url, { token, requireLeader }, (wasOpen) => {
      this.#sessions.delete(session);
      if (name !== null) this.#unshare(name, session);
      if (!wasOpen) this.#endpoints.failed(url);
    });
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

/** The methods whose calls have their own session. */
const DEDICATED: ReadonlySet<string> = new Set(['/v3/watch', '/v3/maintenance/snapshot']);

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
    if (DEDICATED.has(this.#method.path)) this.#session?.pause(true);
  }

  resume(): void {
    if (DEDICATED.has(this.#method.path)) this.#session?.pause(false);
  }

  answered({ response, more, failure }: Answer): void {
    if (this.#over) return;
    if (failure !== null) return this.#end(EtcdError.reported(failure.code, failure.message));
    if (response !== null) this.#listener.message(response);
    if (!more) this.#end(null);
  }

  /**
   * Repeats a unary call at the next endpoint if the request was not sent, or is only a read. Other
   * calls end with an error: the client of a stream knows where to resume.
   */
  lost(sent: boolean): void {
    if (this.#over) return;
    const request = this.#request;
    const isSafe = mayRepeat(outcomeOfLoss(sent), isRead(this.#method.path));
    if (request !== null && isSafe && --this.#triesLeft > 0) return this.#begin(request);
    const unsent = this.#session?.refusal ?? unreachable();
    this.#end(sent ? EtcdError.of('timeoutDueToConnectionLost') : unsent);
  }

  #begin(bytes: Uint8Array): void {
    this.#session = this.#connect();
    // Only methods of the gateway are registered, and all of them have a number in sessions.
    const method = methodNumber(this.#method.path as SessionPath);
    const timeoutMs = Math.ceil(this.#context.timeoutMs ?? 0);
    this.#id = this.#session.begin(method, bytes, timeoutMs, this);
  }

  #end(error: EtcdError | null): void {
    if (this.#over) return;
    this.#over = true;
    this.#closeDedicated();
    this.#listener.end(error);
  }

  #closeDedicated(): void {
    if (DEDICATED.has(this.#method.path)) this.#session?.close();
  }
}

/** Uses the message of grpc-go, by which etcd's clients recognize that they may repeat a write. */
function unreachable(): EtcdError {
  return new EtcdError(Code.unavailable, 'there is no connection available');
}
