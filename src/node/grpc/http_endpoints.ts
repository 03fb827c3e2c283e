import { Code, EtcdError } from '../../shared/api/errors/error.ts';
import { encodeError } from '../../shared/api/errors/error_body.ts';
import { grpcProxyLimits } from '../../shared/config/node/bridge.ts';
import { messageOf } from '../../shared/lib/error.ts';
import type { Endpoints } from '../front/endpoints.ts';
import { forward } from '../front/forwarder.ts';
import { type HttpHandler, pathOf } from '../front/http_server.ts';

const GATEWAY = /^\/v3(alpha|beta)?\//;

/**
 * The HTTP endpoints of a standalone gRPC proxy: its own metrics, and the health, the version and
 * the JSON gateway of the cluster. etcd's gRPC proxy also serves /metrics and /health.
 */
export function httpEndpoints(endpoints: Endpoints, metrics: () => string): HttpHandler {
  const route = {
    endpoints,
    timeouts: { dialMs: grpcProxyLimits.connectMs, writeMs: 0, readMs: 0 },
  };
  return async (request, response) => {
    const path = pathOf(request);
    const send = (status: number, body: string, type = 'application/json'): void => {
      response.writeHead(status, { 'content-type': type }).end(body);
    };
    if (path === '/metrics') return send(200, metrics(), 'text/plain; version=0.0.4');
    if (path === '/health' || path === '/proxy/health' || path === '/version') {
      const { status, body } = await pageOf(endpoints, path.replace('/proxy', ''));
      return send(status, body);
    }
    if (!GATEWAY.test(path)) return send(404, '404 page not found\n', 'text/plain');
    const { isAnswered, failures } = await forward(request, response, route);
    const message = `the cluster cannot be reached: ${failures.at(-1)}`;
    if (!isAnswered) send(503, encodeError(new EtcdError(Code.unavailable, message)).body);
  };
}

/** Gets a page from the first endpoint that can be reached. */
export async function pageOf(endpoints: Endpoints, path: string) {
  let reason = '';
  for (const endpoint of endpoints.available) {
    try {
      return await endpoint.get(path, grpcProxyLimits.healthMs);
    } catch (error) {
      reason = messageOf(error);
      endpoints.failed(endpoint, reason);
    }
  }
  return { status: 503, body: JSON.stringify({ health: 'false', reason }) };
}
