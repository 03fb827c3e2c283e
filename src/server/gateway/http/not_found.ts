import { methodOf } from '../../../shared/api/methods.ts';
import { PLAIN_PATHS } from '../routes/status_routes.ts';
import { cleanPath, requestQuery } from './path.ts';
import { redirectResponse, textError } from './responses.ts';

/**
 * The response to a request without a route, by the rules of etcd's muxes in their order: untidy
 * paths are redirected to the clean one, and the gateway rejects everything under /v3/.
 */
export function unrouted(request: Request, path: string): Response {
  const clean = path === '/v3' ? '/v3/' : cleanPath(path);
  if (clean !== path) {
    return redirectResponse(location(clean, request), request.method);
  }
  if (methodOf(path) !== undefined) return textError(405, 'Method Not Allowed');
  if (path.startsWith('/v3/')) return textError(404, 'Not Found');
  if (PLAIN_PATHS.has(path)) return textError(405, 'Method Not Allowed', { Allow: 'GET' });
  if (path.startsWith('/v2/keys/')) return textError(404, '404 page not found', NO_V2_STORE);
  return textError(404, '404 page not found');
}

/**
 * Every response of etcd's v2 keys API contains the index of its store; without a store it is zero.
 */
const NO_V2_STORE = { 'X-Etcd-Index': '0' };

function location(path: string, request: Request): string {
  const query = requestQuery(request);
  return query === '' ? encodeURI(path) : `${encodeURI(path)}?${query}`;
}
