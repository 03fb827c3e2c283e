import { methodOf } from '../../../shared/api/methods.ts';
import { cleanPath, PLAIN_PATHS, rawPath, requestQuery } from './path.ts';
import { redirectResponse, textError } from './responses.ts';

/**
 * The response to a request without a route, by the rules of etcd's muxes in their order: untidy
 * paths are redirected to the clean one, and the gateway rejects everything under /v3/.
 */
export function unrouted(request: Request, path: string): Response {
  const clean = path === '/v3' ? '/v3/' : cleanPath(path);
  if (clean !== path) {
    // After a 301, clients repeat a write without its body, or as a GET. A 308 keeps both.
    const isAsInEtcd = clean === '/v3/' || PLAIN_PATHS.has(clean) || V2_PATH.test(clean);
    const target = isAsInEtcd ? encodeURI(clean) : (keyPath(request) ?? encodeURI(clean));
    return redirectResponse(withQuery(target, request), request.method, isAsInEtcd ? 301 : 308);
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

const V2_PATH = /^(?:\/clusters\/[^/]+)?\/v2\//;

/** The clean path of a key's URL. The key stays as it was sent, or it could become another one. */
function keyPath(request: Request): string | null {
  const [, before, key] = /^(.*?\/v3(?:beta)?\/+keys)(\/.*)$/.exec(rawPath(request)) ?? [];
  return before === undefined || cleanPath(before) === before ? null : cleanPath(before) + key;
}

function withQuery(path: string, request: Request): string {
  const query = requestQuery(request);
  return query === '' ? path : `${path}?${query}`;
}
