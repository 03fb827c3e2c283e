import type { IncomingMessage } from 'node:http';
import { text } from 'node:stream/consumers';
import { WebSocket } from 'ws';
import { isClusterUrl } from '../../api/clusters/url.ts';
import { Code, EtcdError } from '../../api/error.ts';
import { SESSION_PATH } from '../../api/session/methods.ts';
import {
  SessionConnection,
  type SessionIdentity,
  type SessionSocket,
} from '../../client/session_connection.ts';
import { grpcProxyLimits } from '../../config/bridge.ts';

export type { Operation } from '../../client/session_connection.ts';

/** A session with a member, for one identity. */
export class SessionClient extends SessionConnection {
  readonly #refusal: Refusal;

  /**
   * @param ended called when the session accepts no more operations, before the pending ones fail
   * @param welcomed called when the member has accepted the session
   */
  constructor(
    url: string,
    identity: SessionIdentity,
    ended: (wasOpen: boolean) => void,
    welcomed: () => void = () => undefined,
  ) {
    const refusal: Refusal = { error: null };
    super({
      identity,
      open: (connection) => connect(url, identity.token, connection, refusal),
      afterTurn: (callback) => void setImmediate(callback),
      // A member that is starting accepts the socket at once, and sends its welcome later.
      welcomeMs: Infinity,
      idleMs: grpcProxyLimits.idleMs,
      ended,
      welcomed,
    });
    this.#refusal = refusal;
  }

  /** The error with which the server rejected the session itself; null if it did not. */
  get refusal(): EtcdError | null {
    return this.#refusal.error;
  }
}

interface Refusal {
  error: EtcdError | null;
}

function connect(
  url: string,
  token: string | null,
  connection: SessionConnection,
  refusal: Refusal,
): SessionSocket {
  const socket = new WebSocket(url.replace(/^http/, 'ws') + SESSION_PATH, {
    // A deployment checks who may use a named cluster before it accepts the session.
    headers: token === null ? {} : { authorization: token },
    handshakeTimeout: grpcProxyLimits.connectMs,
    maxPayload: grpcProxyLimits.messageBytesMax,
    perMessageDeflate: false,
    // Masks protect proxies from the scripts of web pages, which cannot run here.
    generateMask: (mask) => mask.fill(0),
  });
  socket.on('open', () => connection.opened());
  socket.on('message', (data, isBinary) => connection.received(isBinary ? (data as Buffer) : null));
  socket.on('close', () => connection.lost('the socket is closed'));
  // A 'close' event follows.
  socket.on('error', () => undefined);
  socket.on('unexpected-response', (_request, response) => {
    void refusalOf(url, response).then((error) => {
      refusal.error = error;
      // Ends the request, and with it the socket.
      connection.lost('the server refused the session');
    });
  });
  return socket;
}

/** The error in the response to a refused session; null if another attempt may succeed. */
async function refusalOf(url: string, response: IncomingMessage): Promise<EtcdError | null> {
  const { statusCode = 0 } = response;
  if (statusCode >= 500) return null;
  try {
    const { code, message } = JSON.parse(await text(response)) as { code: Code; message: string };
    return EtcdError.reported(code, message);
  } catch {
    if (statusCode !== 404 || !isClusterUrl(url)) return null;
    const why = `${url} responded with HTTP 404: set EDGETCD_CLUSTERS to have named clusters`;
    return new EtcdError(Code.unimplemented, `edgetcd: ${why}`);
  }
}
