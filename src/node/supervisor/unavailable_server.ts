import { Code, EtcdError } from '../../shared/api/errors/error.ts';
import { encodeError } from '../../shared/api/errors/error_body.ts';
import { MEMBER_STATE_HEADER, type MemberState } from '../../shared/api/member_state.ts';
import { NOTHING_DONE } from '../../shared/api/stream_call.ts';
import { healthReply, isProbePath } from '../../shared/metrics/health.ts';
import type { Address } from '../common/listen_url.ts';
import { HttpServer, pathOf } from '../front/http_server.ts';
import { Port } from '../front/port.ts';
import { freeSockets } from './ports.ts';

/**
 * Responds on the ports of a member that cannot run: 503 with the reason, in the member's own
 * formats.
 * @throws StartError when a port is unavailable
 */
export function serveUnavailable(
  listeners: readonly Address[],
  reason: string,
  state: MemberState,
): Promise<Port> {
  const server = new HttpServer(async (request, response) => {
    const { contentType, body } = refusalOf(pathOf(request), reason);
    response.setHeader(MEMBER_STATE_HEADER, state).setHeader(...NOTHING_DONE);
    // The next request needs a new connection, because the member may have started by then.
    response.writeHead(503, { 'content-type': contentType, connection: 'close' }).end(body);
  });
  freeSockets(listeners);
  return new Port(server).listenAtAll(listeners);
}

function refusalOf(path: string, reason: string) {
  if (path === '/health') return healthReply(reason);
  if (isProbePath(path)) return { contentType: 'text/plain; charset=utf-8', body: `${reason}\n` };
  const { body } = encodeError(new EtcdError(Code.unavailable, `etcdserver: ${reason}`));
  return { contentType: 'application/json', body };
}
