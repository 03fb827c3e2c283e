import { Code, EtcdError } from '../../../shared/api/errors/error.ts';
import { encodeError } from '../../../shared/api/errors/error_body.ts';
import { CORS_HEADERS, OWN_HEADERS, PROVENANCE_HEADERS } from '../http/cors.ts';

/** The revision of the store to which a response belongs. A watch can start after it. */
export const REVISION_HEADER = 'X-Etcd-Revision';

/**
 * The headers of every response of /v3/keys. Any user may have written a value, and it has the
 * origin of the console, or of the app that contains the gateway.
 */
export const KEY_HEADERS = {
  ...CORS_HEADERS,
  'Access-Control-Allow-Headers': `accept, content-type, authorization, if-match, if-none-match, ${OWN_HEADERS}`,
  'Access-Control-Expose-Headers': `etag, ${REVISION_HEADER.toLowerCase()}, ${PROVENANCE_HEADERS}`,
  // A proxy that compresses a response makes its tag weak, and If-Match would fail with that.
  'Cache-Control': 'no-store, no-transform',
  'X-Content-Type-Options': 'nosniff',
  'Content-Security-Policy': "sandbox; default-src 'none'",
  // An <img> or a <script> of another site sends no Origin, but the user's cookie or certificate.
  'Cross-Origin-Resource-Policy': 'same-origin',
} as const;

export interface Version {
  /** The revision of the store. */
  readonly store: string;
  /** The entity tag of the key, if it exists, or of a page. */
  readonly tag?: string | null;
  readonly isWeak?: boolean;
}

/** A response about the state of the store at a revision. */
export function keyResponse(
  status: number,
  { store, tag, isWeak }: Version,
  content?: { readonly type: string; readonly body: Uint8Array | string },
): Response {
  const headers = new Headers({ [REVISION_HEADER]: store });
  if (tag) headers.set('ETag', `${isWeak ? 'W/' : ''}"${tag}"`);
  if (content) headers.set('Content-Type', content.type);
  return new Response(content?.body ?? null, { status, headers });
}

export function json(body: string): { readonly type: string; readonly body: string } {
  return { type: 'application/json', body };
}

export function keyNotFound(store: string): Response {
  const { body } = encodeError(new EtcdError(Code.notFound, 'edgetcd: the key does not exist'));
  return keyResponse(404, { store }, json(body));
}

export function preconditionFailed(version: Version): Response {
  const message = 'edgetcd: the condition of If-Match or If-None-Match does not hold';
  const { body } = encodeError(new EtcdError(Code.failedPrecondition, message));
  return keyResponse(412, version, json(body));
}
