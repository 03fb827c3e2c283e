import {
  AGE,
  MAX_STALENESS,
  MIN_REVISION,
  type Provenance,
  provenanceHeaders,
  READ,
  READ_LEASE,
  REVISION,
  SOURCE,
  STALE_IF_ERROR,
} from '../../../shared/api/freshness.ts';
import { IDEMPOTENCY_KEY, IDEMPOTENCY_SINCE } from '../../../shared/api/idempotency.ts';
import { limits } from '../../../shared/config.ts';

/**
 * etcd adds these three headers to every response of its client port: by default every page may
 * read them.
 */
export const CORS_HEADERS = {
  'Access-Control-Allow-Headers': 'accept, content-type, authorization',
  'Access-Control-Allow-Methods': 'POST, GET, OPTIONS, PUT, DELETE',
  'Access-Control-Allow-Origin': '*',
} as const;

/** The response to a preflight. Without its age, a browser would ask again after five seconds. */
export function preflightResponse(headers: Readonly<Record<string, string>> = {}): Response {
  const age = { 'Access-Control-Max-Age': `${limits.preflightSeconds}` };
  return new Response(null, { headers: { ...headers, ...age } });
}

/** The headers of a request that etcd does not have. */
export const OWN_HEADERS = [
  ...[IDEMPOTENCY_KEY, IDEMPOTENCY_SINCE],
  ...[MAX_STALENESS, MIN_REVISION, READ, STALE_IF_ERROR],
].join(', ');

export const PROVENANCE_HEADERS = [REVISION, AGE, SOURCE, READ_LEASE].join(', ');

/** The headers that state a provenance, also to a page of another origin. */
export function exposedProvenance(provenance: Provenance): Record<string, string> {
  return { ...provenanceHeaders(provenance), 'Access-Control-Expose-Headers': PROVENANCE_HEADERS };
}

/**
 * Restricts a response to the origins in ETCD_CORS ("https://a.example:443,…"). The header names a
 * listed origin; for any other all three headers are removed. As in etcd there is no Vary.
 */
export function restrictOrigins(response: Response, origin: string | null, allowed: string): void {
  if (allowed === '*') return;
  const items = allowed.split(',').map((item) => item.trim());
  if (items.includes('*')) return;
  if (origin !== null && isListed(origin, items)) {
    response.headers.set('Access-Control-Allow-Origin', origin);
    return;
  }
  for (const name of Object.keys(CORS_HEADERS)) response.headers.delete(name);
}

/**
 * Whether a page may authenticate with its user's cookies, which a browser sends for any page. Only
 * pages of this origin or of an origin in ETCD_CORS may; "*" does not include any.
 */
export function mayUseCookie(request: Request, allowed: string | undefined): boolean {
  const origin = request.headers.get('origin');
  if (origin === null || origin === new URL(request.url).origin) return true;
  const items = (allowed ?? '').split(',').map((item) => item.trim());
  return isListed(origin, items);
}

/** Whether the list in ETCD_CORS has the origin, or `*`. */
export function allowsOrigin(origin: string, allowed: string): boolean {
  const items = allowed.split(',').map((item) => item.trim());
  return items.includes('*') || isListed(origin, items);
}

/**
 * etcd requires a port in every item of the list, but browsers omit the default port of the scheme.
 */
function isListed(origin: string, items: readonly string[]): boolean {
  return items.includes(origin) || items.some((item) => originOf(item) === origin);
}

function originOf(item: string): string | null {
  try {
    const { origin } = new URL(item);
    // Unrelated pages share the origin "null", so only an item with exactly this text matches it.
    return origin === 'null' ? null : origin;
  } catch {
    return null;
  }
}
