import { Code } from '../../shared/api/errors/client_errors.ts';
import type { Provenance } from '../../shared/api/freshness.ts';
import {
  methodNumber,
  SESSION_FRAME_BYTES_MAX,
  type SessionPath,
} from '../../shared/api/session/methods.ts';
import { Action } from '../../shared/api/session/request.ts';
import { FOLLOWING_PATHS } from '../../shared/api/stream_call.ts';
import { microtask } from '../../shared/lib/microtask.ts';
import { connectionLost, type EtcdError, errorOf, sessionRefused } from '../error.ts';
import { nowMs } from '../limits.ts';
import type { CallContext } from './channel.ts';
import { type Operation, SessionConnection, type SessionSocket } from './session_connection.ts';
import type { SocketLike } from './socket.ts';

/** How long the connection may take until the server's welcome. */
export const CONNECT_MS_MAX = 5_000;

/**
 * Closes an idle connection: an open one keeps a process running, and on some runtimes keeps the
 * object at this end from hibernating.
 */
const IDLE_MS = 5_000;

/** How long the close handshake may take before the client terminates the socket, where it can. */
const CLOSE_MS = 1_000;

/**
 * Matches the WebSocket error of a permanent rejection: the server does not speak this protocol.
 */
const REFUSED = /\b(4\d\d|501)\b/;

/**
 * After this many microtasks without a new operation, the turn of the event loop counts as over.
 */
const QUIET_MICROTASKS = 8;

/** Room for the fields around a request in a frame. */
const ENVELOPE_BYTES = 1_024;

/** Receives the responses to an operation. */
export interface Answered {
  /** Delivers a response, the last one unless `more`. A stream may end without a response. */
  answer(response: Uint8Array | null, more: boolean, provenance?: Provenance): void;
  /** Ends the operation. Nothing follows. */
  fail(error: EtcdError): void;
}

/** A session with the deadlines, tokens and errors of this client. */
export class ClientSession extends SessionConnection {
  /** The token with which the socket was opened. */
  readonly token: string | null;
  /** Whether the server has accepted the session. */
  readonly isWelcome: Promise<boolean>;
  readonly #url: string;

  constructor(
    url: string,
    socket: SocketLike,
    token: string | null,
    requireLeader: boolean,
    connectMs = CONNECT_MS_MAX,
  ) {
    let settle = (_isWelcome: boolean): void => {};
    const isWelcome = new Promise<boolean>((resolve) => {
      settle = resolve;
    });
    super({
      welcomed: () => settle(true),
      ended: () => settle(false),
      identity: { token, requireLeader },
      open: (connection) => attach(socket, connection),
      afterTurn,
      welcomeMs: connectMs,
      // A stream begins only after the welcome, so the connection is idle until then.
      idleMs: Math.max(IDLE_MS, connectMs),
    });
    this.token = token;
    this.isWelcome = isWelcome;
    this.#url = url;
  }

  /**
   * Starts an operation. @returns its id, for `cancel`. @throws EtcdError if the request is too
   * large
   */
  call(
    path: SessionPath,
    request: Uint8Array,
    context: CallContext,
    to: Answered,
    isStream = false,
  ): number {
    if (request.length + ENVELOPE_BYTES > SESSION_FRAME_BYTES_MAX) {
      throw errorOf(Code.invalidArgument, `a request of ${request.length} bytes is too large`);
    }
    const { token, deadlineMs } = context;
    this.useToken(token);
    const leftMs = deadlineMs === Infinity ? 0 : Math.max(1, Math.ceil(deadlineMs - nowMs()));
    const operation = {
      isStream,
      mayMove: context.mayMove === true && FOLLOWING_PATHS.includes(path),
      deadlineMs,
      answered: ({ response, more, failure, provenance }) => {
        if (failure !== null) to.fail(errorOf(failure.code, failure.message));
        else to.answer(response, more, provenance);
      },
      lost: (sent, why) => {
        const status = this.welcome === null && Number(REFUSED.exec(why)?.[0]);
        to.fail(status ? sessionRefused(this.#url, why, status) : connectionLost(sent, why));
      },
    } satisfies Operation;
    // The client sends no further requests. Methods with a single request ignore that.
    return this.begin(
      methodNumber(path),
      request,
      leftMs,
      operation,
      Action.finish,
      context.idempotency,
      context.freshness,
    );
  }
}

/**
 * Calls back after all operations of this turn of the event loop, as far as the client can detect
 * its end.
 */
function afterTurn(callback: () => void, frame: { readonly length: number }): void {
  let seen = frame.length;
  let quiet = 0;
  const poll = (): void => {
    // A frame with many responses resumes many callers, each some microtasks later.
    quiet = frame.length === seen ? quiet + 1 : 0;
    seen = frame.length;
    if (quiet < QUIET_MICROTASKS) microtask(poll);
    else callback();
  };
  microtask(poll);
}

/** Reports the events of the socket to the connection. */
function attach(socket: SocketLike, connection: SessionConnection): SessionSocket {
  let timer: ReturnType<typeof setTimeout> | undefined;
  socket.binaryType = 'arraybuffer';
  socket.addEventListener('open', () => connection.opened());
  socket.addEventListener('message', ({ data }) => {
    connection.received(data instanceof ArrayBuffer ? new Uint8Array(data) : null);
  });
  socket.addEventListener('error', ({ message = 'closed' }) => connection.lost(message));
  socket.addEventListener('close', ({ code, reason = '' }) => {
    connection.lost(`${code} ${reason}`);
    clearTimeout(timer);
  });
  if (socket.readyState === 1) connection.opened();
  return {
    send: (data) => socket.send(data),
    close: () => {
      try {
        socket.close(1000, '');
        // An unresponsive server would keep the socket open.
        const end = socket.terminate?.bind(socket);
        if (end) timer = setTimeout(end, CLOSE_MS);
      } catch {
        // The socket is closed already.
      }
    },
  };
}
