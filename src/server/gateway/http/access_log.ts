import { NOTHING_DONE } from '../../../shared/api/stream_call.ts';
import type { GatewayEnv } from '../options/gateway_config.ts';
import { requestPath } from './path.ts';
import { REQUEST_ID_HEADER } from './request_id.ts';

/** Clients that wait for a member to start poll this path. */
const STATUS_PATH = '/v3/maintenance/status';

/**
 * Whether a request is logged. EDGETCD_ACCESS_LOG selects none, API requests with a server error
 * (the default), or all. Probes are expected to fail while a member starts, so only `all` logs
 * them. Under `edgetcd dev` the same holds for a call that no member has accepted: it meets each
 * new cluster, and the client repeats it.
 */
export function isLogged(
  env: GatewayEnv,
  request: Request,
  { status, headers }: Response,
): boolean {
  if (env.EDGETCD_ACCESS_LOG === 'all') return true;
  if (status < 500 || env.EDGETCD_ACCESS_LOG === 'off') return false;
  if (env.EDGETCD_DEVELOPMENT === 'yes' && headers.has(NOTHING_DONE[0])) return false;
  const path = requestPath(request);
  return path.startsWith('/v3/') && path !== STATUS_PATH;
}

/**
 * Logs one request after its response has been sent or its client has disconnected: a line of JSON
 * without token, query or keys.
 */
export function logged(
  request: Request,
  response: Response,
  requestId: string,
  startMs: number,
): Response {
  const { status } = response;
  response.headers.set(REQUEST_ID_HEADER, requestId);
  const line = (bytes: number): void => {
    const ms = Date.now() - startMs;
    const { method } = request;
    const path = requestPath(request);
    const entry = { msg: 'request', method, path, status, ms, bytes, request_id: requestId };
    if (status >= 500) console.warn(JSON.stringify(entry));
    else console.log(JSON.stringify(entry));
  };
  const { body, webSocket } = response;
  if (body === null || webSocket) {
    line(0);
    return response;
  }
  return new Response(counted(body, line), { status, headers: response.headers });
}

/**
 * Passes the bytes through. Calls `ended` with their number when the body ends or its reader
 * cancels.
 */
function counted(
  body: ReadableStream<Uint8Array>,
  ended: (bytes: number) => void,
): ReadableStream<Uint8Array> {
  const reader = body.getReader();
  let bytes = 0;
  return new ReadableStream<Uint8Array>(
    {
      async pull(controller) {
        try {
          const { done, value } = await reader.read();
          if (!done) {
            bytes += value.byteLength;
            return controller.enqueue(value);
          }
          controller.close();
        } catch (error) {
          controller.error(error);
        }
        ended(bytes);
      },
      cancel(reason) {
        ended(bytes);
        return reader.cancel(reason);
      },
    },
    { highWaterMark: 0 },
  );
}
