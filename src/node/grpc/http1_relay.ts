import { type IncomingMessage, request } from 'node:http';
import { type Duplex, duplexPair } from 'node:stream';
import { credentials } from '../front/connection.ts';
import { endToEndHeaders, pairs } from '../front/http_headers.ts';
import type { Adapter } from '../front/port.ts';
import type { StreamOutlet } from './http2/frame_writer.ts';
import { encodeHeaders, type Headers } from './http2/hpack.ts';
import type { ServerStream, StreamReceiver } from './http2/http2_stream.ts';

const BAD_REQUEST = encodeHeaders([[':status', '400']]);
const BAD_GATEWAY = encodeHeaders([[':status', '502']]);

/** The way of one request to an HTTP/1 server and back. */
export interface Http1Way {
  readonly connection: Duplex;
  /** Drops the connection, because the client has left or the request has failed. */
  cut(): void;
  /** Sends the response, and ends the stream. @throws Error if the response breaks off */
  respond(response: IncomingMessage, out: StreamOutlet): Promise<void>;
}

/**
 * Serves an HTTP/2 request with an HTTP/1 server over an in-memory connection, so that both
 * protocols return the same pages.
 * @param socket the HTTP/2 connection
 */
export function relayToHttp1(
  socket: Duplex,
  stream: ServerStream,
  headers: Headers,
  server: Adapter,
): StreamReceiver {
  const [near, far] = duplexPair();
  near.once('close', () => far.destroy());
  far.once('close', () => near.destroy());
  credentials.set(far, credentials.get(socket) ?? null);
  server.take(far);
  const way = { connection: near, cut: () => void near.destroy(), respond: relayResponse };
  return relayRequest(stream, headers, way);
}

/** Passes each part of an HTTP/2 request on when it arrives, also after the response has begun. */
export function relayRequest(
  stream: ServerStream,
  headers: Headers,
  way: Http1Way,
): StreamReceiver {
  const { out } = stream;
  let hasBegun = false;
  const fail = (status: Buffer): void => {
    way.cut();
    if (hasBegun) out.abort();
    else out.end(status);
  };
  try {
    const relayed = request({
      createConnection: () => way.connection,
      method: headers.get(':method') ?? '',
      path: headers.get(':path') ?? '',
      headers: requestHeaders(headers),
    });
    // Once the response has begun, it shows itself whether it breaks off.
    relayed.on('error', () => hasBegun || fail(BAD_GATEWAY));
    relayed.on('response', (response) => {
      hasBegun = true;
      way.respond(response, out).catch(() => fail(BAD_GATEWAY));
    });
    // A stream may begin without a message.
    if (headers.get('content-type')?.includes('grpc')) relayed.flushHeaders();
    return {
      data: (bytes, isLast) => {
        if (bytes.length > 0) {
          stream.keep(bytes.length);
          relayed.write(bytes, () => stream.keep(-bytes.length));
        }
        if (isLast) relayed.end();
      },
      closed: () => way.cut(),
      stopping: () => undefined,
    };
  } catch {
    // Node rejects methods and paths that HTTP/1 cannot express.
    fail(BAD_REQUEST);
    return { data: () => undefined, closed: () => undefined, stopping: () => undefined };
  }
}

/** Relays the response as fast as the client reads it. */
export async function relayResponse(response: IncomingMessage, out: StreamOutlet): Promise<void> {
  out.headers(encodeHeaders(responseHeaders(response)));
  for await (const chunk of response) await sendData(out, chunk as Buffer);
  out.finish();
}

/** Resolves when flow control has let the bytes pass. */
export function sendData(out: StreamOutlet, bytes: Buffer): Promise<void> {
  return new Promise((written) => out.data(bytes, written));
}

function requestHeaders(headers: Headers): Record<string, string> {
  const passed: Record<string, string> = { host: headers.get(':authority') ?? '' };
  for (const [name, value] of headers) {
    if (!name.startsWith(':') && name !== 'te' && name !== 'expect') passed[name] = value;
  }
  return passed;
}

export function responseHeaders({
  statusCode = 502,
  rawHeaders,
}: IncomingMessage): [string, string][] {
  const fields = [...pairs([':status', String(statusCode), ...endToEndHeaders(rawHeaders)])];
  return fields.map(([name, value]) => [name.toLowerCase(), value]);
}
