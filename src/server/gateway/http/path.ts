import { HEALTH_PATHS } from '../../../shared/metrics/health.ts';

/** The endpoints that are not methods; a member serves them. */
export const PLAIN_PATHS: ReadonlySet<string> = new Set(['/version', '/metrics', ...HEALTH_PATHS]);

/** The path below which each key has a URL. */
export const KEYS_PATH = '/v3/keys';

/** What precedes the key in such a path, in the deployment's own cluster or in a named one. */
const BEFORE_KEY = /^(?:\/clusters\/[^/]+)?\/v3(?:beta)?\/keys(?=\/)/;

/**
 * The path for routing and for the log: decoded, with the prefix of etcd 3.3 replaced. It ends
 * before a key, which may have any bytes.
 */
export function requestPath(request: Request): string {
  const whole = rawPath(request);
  const raw = BEFORE_KEY.exec(whole)?.[0] ?? whole;
  return withoutBeta(raw.includes('%') ? decoded(raw) : raw);
}

/** Replaces the prefix that etcd 3.3 had. */
export function withoutBeta(path: string): string {
  return path.startsWith('/v3beta/') ? `/v3${path.slice('/v3beta'.length)}` : path;
}

/** The key after {@link KEYS_PATH}, with its escapes; empty if the path has none. */
export function requestKey(request: Request): string {
  const path = rawPath(request);
  const before = BEFORE_KEY.exec(path)?.[0];
  return before === undefined ? '' : path.slice(before.length + 1);
}

/** Cloudflare merges adjacent slashes before a Worker sees a path, unlike a local runtime. */
export function warnOfSlashes(request: Request): void {
  const sent = `/${requestKey(request)}`;
  if (!sent.includes('//')) return;
  const merged = sent.replace(/\/+/g, '/').slice(1);
  const safe = KEYS_PATH + sent.replace(/(?<=\/)\//g, '%2F');
  console.warn(
    `Cloudflare merges slashes, so there this request acts on "${merged}": write ${safe}`,
  );
}

/** The path as it stands in the text of the URL, because the URL parser would normalize it. */
export function rawPath({ url }: Request): string {
  const start = url.indexOf('/', url.indexOf('://') + 3);
  if (start < 0) return '/';
  const end = url.slice(start).search(/[?#]/);
  return end < 0 ? url.slice(start) : url.slice(start, start + end);
}

/** The query without "?", or an empty string. */
export function requestQuery(request: Request): string {
  const start = request.url.indexOf('?');
  return start < 0 ? '' : request.url.slice(start + 1);
}

/** Cleans a path like Go's ServeMux: no empty, "." or ".." segments, but a trailing slash stays. */
export function cleanPath(path: string): string {
  const kept: string[] = [];
  for (const segment of path.split('/')) {
    if (segment === '..') kept.pop();
    else if (segment !== '' && segment !== '.') kept.push(segment);
  }
  const clean = `/${kept.join('/')}`;
  return path.endsWith('/') && clean !== '/' ? `${clean}/` : clean;
}

function decoded(path: string): string {
  try {
    return decodeURIComponent(path);
  } catch {
    return path; // A stray percent sign matches no route.
  }
}

const BASE = Symbol('base');

type Mounted = Request & { [BASE]?: string };

/**
 * Hides the first part of the path from the routes. A new Request with another URL would lose the
 * signal that the client has disconnected. A request outside of the prefix stays as it is.
 */
export async function below(
  request: Mounted,
  prefix: string,
  serve: () => Response | Promise<Response>,
): Promise<Response> {
  if (prefix === '' || !rawPath(request).startsWith(`${prefix}/`)) return serve();
  const { url, [BASE]: outer = '' } = request;
  const start = startOfPath(request);
  const show = (value: string, base: string) => {
    Object.defineProperty(request, 'url', { value, configurable: true });
    request[BASE] = base;
  };
  show(url.slice(0, start) + url.slice(start + prefix.length), outer + prefix);
  try {
    const response = await serve();
    const location = response.headers.get('location');
    if (location?.startsWith('/')) response.headers.set('location', prefix + location);
    return response;
  } finally {
    // The log has the complete path.
    show(url, outer);
  }
}

/** All that {@link below} hides of the path. */
export function baseOf(request: Mounted): string {
  return request[BASE] ?? '';
}

export function startOfPath({ url }: Request): number {
  return url.indexOf('/', url.indexOf('://') + 3);
}
