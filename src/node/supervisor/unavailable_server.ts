import { createServer, type IncomingMessage, type Server } from 'node:http';
import type { Duplex } from 'node:stream';
import { Code, EtcdError } from '../../api/error.ts';
import { encodeError } from '../../api/error_body.ts';
import { MEMBER_STATE_HEADER, type MemberState } from '../../api/member_state.ts';
import { NOTHING_DONE } from '../../api/stream_call.ts';
import { healthReply, isProbePath } from '../../metrics/health.ts';
import type { Listener } from '../common/listen_url.ts';

/**
 * Responds on the ports of a member that cannot run: 503 with the reason, in the member's own
 * formats.
 */
export class UnavailableServer {
  readonly #servers: readonly Server[];

  private constructor(servers: readonly Server[]) {
    this.#servers = servers;
  }

  /** @throws Error when a port is unavailable */
  static async listen(
    listeners: readonly Listener[],
    reason: string,
    state: MemberState,
  ): Promise<UnavailableServer> {
    const standIn = new UnavailableServer(listeners.map(() => refusing(reason, state)));
    try {
      await Promise.all(
        standIn.#servers.map(
          (server, i) =>
            new Promise<void>((resolve, reject) => {
              server.once('error', reject);
              server.listen({ host: listeners[i]?.host, port: listeners[i]?.port }, resolve);
            }),
        ),
      );
      return standIn;
    } catch (error) {
      await standIn.close();
      throw error;
    }
  }

  /** Resolves when the ports are free. */
  async close(): Promise<void> {
    const closed = this.#servers.map(
      (server) => new Promise<void>((resolve) => server.close(() => resolve())),
    );
    for (const server of this.#servers) server.closeAllConnections();
    await Promise.all(closed);
  }
}

function refusing(reason: string, state: MemberState): Server {
  const server = createServer((request, response) => {
    const { contentType, body } = refusalOf(request, reason);
    request.resume();
    response.setHeader(MEMBER_STATE_HEADER, state).setHeader(...NOTHING_DONE);
    // The next request needs a new connection, because the member may have started by then.
    response.writeHead(503, { 'content-type': contentType, connection: 'close' }).end(body);
  });
  server.on('upgrade', (request: IncomingMessage, socket: Duplex) => {
    const { contentType, body } = refusalOf(request, reason);
    const head = ['HTTP/1.1 503 Service Unavailable', `Content-Type: ${contentType}`];
    const length = `Content-Length: ${Buffer.byteLength(body)}`;
    socket.on('error', () => socket.destroy());
    socket.end([...head, length, 'Connection: close', '', body].join('\r\n'));
  });
  return server;
}

function refusalOf({ url = '' }: IncomingMessage, reason: string) {
  const path = url.split('?')[0] ?? '';
  if (path === '/health') return healthReply(reason);
  if (isProbePath(path)) return { contentType: 'text/plain; charset=utf-8', body: `${reason}\n` };
  const { body } = encodeError(new EtcdError(Code.unavailable, `etcdserver: ${reason}`));
  return { contentType: 'application/json', body };
}
