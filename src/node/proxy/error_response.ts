import { CORS_HEADERS } from '../../server/gateway/http/cors.ts';
import { Code, EtcdError } from '../../shared/api/errors/error.ts';
import { encodeError } from '../../shared/api/errors/error_body.ts';
import { NOTHING_DONE } from '../../shared/api/stream_call.ts';

/** A response that the proxy creates itself. */
export interface ErrorResponse {
  readonly status: number;
  readonly headers: readonly string[];
  readonly body: string;
}

const CORS = Object.entries(CORS_HEADERS).flat();

/**
 * An error with the text of etcd's proxy. Clients of v3 get it in their own format; if the request
 * may have had an effect, they get etcd's error for a lost connection instead.
 */
export function refusal(
  status: number,
  text: string,
  path: string,
  isNothingDone: boolean,
): ErrorResponse {
  const message = `httpproxy: ${text}`;
  const headers = [...CORS, 'Content-Type', 'application/json'];
  if (isNothingDone) headers.push(...NOTHING_DONE);
  if (!path.startsWith('/v3/')) return { status, headers, body: JSON.stringify({ message }) };
  const error = isNothingDone
    ? new EtcdError(Code.unavailable, message)
    : EtcdError.of('timeoutDueToConnectionLost');
  return { status, headers, body: encodeError(error).body };
}

/** The response of a read-only proxy to a write: like etcd's, it has no body. */
export const NOT_IMPLEMENTED: ErrorResponse = { status: 501, headers: [], body: '' };

export const METHOD_NOT_ALLOWED: ErrorResponse = {
  status: 405,
  headers: [
    ...CORS,
    ...['Allow', 'GET', 'Content-Type', 'text/plain; charset=utf-8'],
    ...['X-Content-Type-Options', 'nosniff'],
  ],
  body: 'Method Not Allowed\n',
};

/** A response with information about the proxy. */
export function ownResponse(contentType: string, body: string): ErrorResponse {
  return { status: 200, headers: [...CORS, 'Content-Type', contentType], body };
}
