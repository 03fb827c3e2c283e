import { bareToken } from '../../../shared/api/auth/bearer.ts';
import { certificateTokenOf } from '../../../shared/api/auth/certificate_token.ts';
import { isPassword } from '../../../shared/api/auth/password.ts';
import type { CallContext } from '../../../shared/api/call.ts';
import { Code, EtcdError } from '../../../shared/api/errors/error.ts';
import { freshnessOf } from '../../../shared/api/freshness_headers.ts';
import { tokenOfMetadata } from '../../../shared/api/grpc_metadata.ts';
import { grpcTimeoutMs } from '../../../shared/api/grpc_timeout.ts';
import { IDEMPOTENCY_KEY, IDEMPOTENCY_SINCE } from '../../../shared/api/idempotency.ts';
import { idempotencyOf } from '../../../shared/api/idempotency_headers.ts';
import { type Method, methodNamed } from '../../../shared/api/methods.ts';
import { tokenOfProtocols } from '../../../shared/api/session/bearer.ts';
import { MAY_MOVE } from '../../../shared/api/stream_call.ts';
import { Parameters } from './parameters.ts';
import { requestPath, requestQuery } from './path.ts';

/** Reads the context of a call from its headers. @throws EtcdError for a malformed one */
export function callContext(headers: Pick<Headers, 'get'>): CallContext {
  const context = connectionContext(headers);
  const idempotency = idempotencyOf(headers.get(IDEMPOTENCY_KEY), headers.get(IDEMPOTENCY_SINCE));
  const freshness = freshnessOf(headers);
  if (!idempotency && !freshness) return context;
  return { ...context, ...(idempotency && { idempotency }), ...(freshness && { freshness }) };
}

/** What all calls of a connection may share, unlike an idempotency key or a freshness. */
function connectionContext(headers: Pick<Headers, 'get'>): CallContext {
  return {
    token: tokenOf(headers),
    timeoutMs: timeoutOf(headers.get('grpc-timeout')),
    requireLeader: headers.get('grpc-metadata-hasleader') === 'true',
  };
}

/** As in etcd, a token that the client sends wins over its certificate. */
export function tokenOf(headers: Pick<Headers, 'get'>): string | null {
  return sentToken(headers) ?? certificateTokenOf(headers);
}

/** Cloudflare's edge hands a call of gRPC to a Worker in this form. */
export function isGrpcWeb(headers: Pick<Headers, 'get'>): boolean {
  return /^application\/grpc-web(\+proto)?\s*(;|$)/i.test(headers.get('content-type') ?? '');
}

/** The method whose gRPC name ends the path of the request. */
export function rpcOf(request: Request): Method | undefined {
  return methodNamed(requestPath(request).split('/').slice(-2).join('/'));
}

/** etcd checks the metadata `token` first and `authorization` second. */
function sentToken(headers: Pick<Headers, 'get'>): string | null {
  // gRPC's metadata has no prefix. Few requests have that header, so the others skip the check.
  if (headers.get('token') !== null && isGrpcWeb(headers)) return tokenOfMetadata(headers);
  return bareToken(
    headers.get('grpc-metadata-token') ??
      headers.get('authorization') ??
      headers.get('grpc-metadata-authorization'),
  );
}

/**
 * Adds the options of the query. etcd ignores the query; here `utf8=true` adds bytes as text to the
 * response, and `may_move=true` lets a watch leave a member without a leader. @throws EtcdError
 */
export function withQuery(context: CallContext, query: string): CallContext {
  if (query === '') return context;
  const parameters = new Parameters(query);
  const [utf8, mayMove] = [parameters.flag('utf8'), parameters.flag(MAY_MOVE)];
  return { ...context, ...(utf8 && { utf8 }), ...(mayMove && { mayMove }) };
}

/**
 * Reads the context of a request that opens a WebSocket or an event stream for a web page, which
 * cannot set headers. The token may be the second of two protocols (`Bearer, <token>`) or a cookie,
 * as in etcd's WebSocket proxy, or for an event stream the parameter `access_token`.
 */
export function pageContext(request: Request, mayUseCookie: boolean): CallContext {
  const context = connectionContext(request.headers);
  if (sentToken(request.headers) !== null) return context;
  const offered = tokenOfProtocols(request.headers.get('sec-websocket-protocol') ?? '');
  const cookies = mayUseCookie ? (request.headers.get('cookie') ?? '') : '';
  const cookie = /(?:^|;\s*)token=([^;\s]+)/.exec(cookies)?.[1];
  return { ...context, token: offered ?? queryToken(request) ?? cookie ?? context.token };
}

/** URLs end up in logs, so only an EventSource may use its URL, for a token. @throws EtcdError */
function queryToken(request: Request): string | null {
  const isEvents = request.headers.get('accept')?.includes('text/event-stream');
  if (request.method !== 'GET' || !isEvents) return null;
  const query = new Parameters(requestQuery(request));
  const token = query.text('access_token');
  if (!isPassword(token)) return token;
  throw query.refusal('access_token', 'must not be a password: log in, and send the token');
}

/**
 * The deadline of the call. As in grpc-gateway there is none if the header is absent, empty or
 * zero.
 */
function timeoutOf(header: string | null): number | null {
  if (header === null || header === '') return null;
  const timeoutMs = grpcTimeoutMs(header, /^[+-]?\d{1,19}$/);
  if (timeoutMs === null) {
    throw new EtcdError(Code.invalidArgument, `invalid grpc-timeout: ${header}`);
  }
  return timeoutMs === 0 ? null : timeoutMs;
}
