import type { IncomingHttpHeaders, IncomingMessage } from 'node:http';
import { callContext } from '../../server/gateway/http/call_context.ts';
import type { CallContext } from '../../shared/api/call.ts';
import { MAX_STALENESS, MIN_REVISION, READ } from '../../shared/api/freshness.ts';
import { IDEMPOTENCY_KEY } from '../../shared/api/idempotency.ts';
import { isCallMethod } from '../../shared/api/idempotency_headers.ts';
import { type Method, methodOf } from '../../shared/api/methods.ts';
import { httpLimits } from '../../shared/config/http.ts';
import { isRebindable } from '../../shared/lib/host_name.ts';

/** A request whose head a session can carry. */
export interface HttpCall {
  readonly method: Method;
  readonly context: CallContext;
  readonly bodyBytes: number;
}

const TOKEN = /^(Basic )?[!-~]+$/i;

/** Headers that a session can carry, and those that do not affect a call. */
const KNOWN: ReadonlySet<string> = new Set([
  'authorization',
  'grpc-timeout',
  'grpc-metadata-hasleader',
  'grpc-metadata-token',
  IDEMPOTENCY_KEY,
  MAX_STALENESS,
  MIN_REVISION,
  READ,
  'host',
  'user-agent',
  'accept',
  'accept-encoding',
  'accept-language',
  'connection',
  'content-length',
  'content-type',
  'sec-fetch-mode',
]);

/**
 * Reads the headers as the gateway does.
 * @param isLoopback whether to leave requests for host names that a web page could choose (DNS
 * rebinding) to the member
 * @returns null when the member must see the original request
 */
export function callOf(request: IncomingMessage, isLoopback: boolean): HttpCall | null {
  const { url = '', httpVersion, headers, rawHeaders } = request;
  const method = httpVersion === '1.1' ? methodOf(url) : undefined;
  if (method?.front !== 'fast') return null;
  const names = Object.keys(headers);
  // Of a repeated header, Node may keep only one value.
  if (2 * names.length !== rawHeaders.length || !names.every((name) => KNOWN.has(name)))
    return null;
  const bodyBytes = Number(headers['content-length'] ?? 0);
  if (bodyBytes === 0 || bodyBytes > httpLimits.callBytesMax) return null;
  const { host = '' } = headers;
  if (isLoopback && isRebindable(host.toLowerCase().replace(/:\d+$/, ''))) return null;
  const fields = new Fields(headers);
  if (!isCallMethod(request.method ?? '', url, fields)) return null;
  try {
    const context = callContext(fields);
    const { token, timeoutMs } = context;
    const isTokenPlain =
      token === null || (token.length <= httpLimits.tokenCharsMax && TOKEN.test(token));
    // A session counts whole milliseconds, and has no deadline that has already passed.
    const isTimeoutPlain = timeoutMs === null || (timeoutMs >= 1 && timeoutMs < 2 ** 31);
    return isTokenPlain && isTimeoutPlain ? { method, context, bodyBytes } : null;
  } catch {
    // The member responds with etcd's error.
    return null;
  }
}

/** Node's headers, with the methods that the gateway's code uses. */
class Fields {
  readonly #headers: IncomingHttpHeaders;

  constructor(headers: IncomingHttpHeaders) {
    this.#headers = headers;
  }

  get(name: string): string | null {
    return this.#headers[name]?.toString() ?? null;
  }

  has(name: string): boolean {
    return this.#headers[name] !== undefined;
  }
}

/** @returns null if the body is late. It is then unread, and the member's time limit applies. */
export async function bodyOf(request: IncomingMessage, bytes: number): Promise<Buffer | null> {
  // Node first parses the rest of what it has received, which is mostly the whole body.
  await undefined;
  if (request.readableLength === bytes) return request.read();
  return new Promise((resolve) => {
    const finish = (body: Buffer | null): void => {
      clearTimeout(timer);
      request.off('readable', onReadable);
      resolve(body);
    };
    const onReadable = (): void => {
      const body: Buffer | null = request.read(bytes);
      if (body !== null) finish(body);
    };
    const timer = setTimeout(finish, httpLimits.callBodyMs, null);
    request.on('readable', onReadable);
  });
}
