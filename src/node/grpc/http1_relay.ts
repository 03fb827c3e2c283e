import { type IncomingMessage, request } from 'node:http';
import { type Duplex, duplexPair } from 'node:stream';
import { credentials } from '../front/connection.ts';
import { endToEndHeaders, pairs } from '../front/http_headers.ts';
import type { Adapter } from '../front/port.ts';
import { encodeHeaders, type Headers } from './http2/hpack.ts';
import type { ServerStream, StreamReceiver } from './http2/http2_stream.ts';

const BAD_REQUEST = encodeHeaders([[':status', '400']]);
const BAD_GATEWAY = encodeHeaders([[':status', '502']]);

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
  const { out } = stream;
  let hasBegun = false;
  const fail = (status: Buffer): void => {
    near.destroy();
    if (hasBegun) out.abort();
    else out.end(status);
  };
  try {
    const relayed = request({
      createConnection: () => near,
      method: headers.get(':method') ?? '',
      path: headers.get(':path') ?? '',
      headers: requestHeaders(headers),
    });
    relayed.on('error', () => fail(BAD_GATEWAY));
    relayed.on('response', (response) => {
      hasBegun = true;
      out.headers(encodeHeaders(responseHeaders(response)));
      relayBody(response, stream).catch(() => fail(BAD_GATEWAY));
    });
    server.take(far);
    return {
      data: (bytes, isLast) => {
        if (bytes.length > 0) {
          stream.keep(bytes.length);
          relayed.write(bytes, () => stream.keep(-bytes.length));
        }
        if (isLast) relayed.end();
      },
      closed: () => relayed.destroy(),
      stopping: () => undefined,
    };
  } catch {
    // Node rejects methods and paths that HTTP/1 cannot express.
    fail(BAD_REQUEST);
    return { data: () => undefined, closed: () => undefined, stopping: () => undefined };
  }
}

/** Relays the body as fast as the client reads it. */
async function relayBody(response: IncomingMessage, { out }: ServerStream): Promise<void> {
  for await (const chunk of response) {
    await new Promise<void>((written) => out.data(chunk as Buffer, written));
  }
  out.finish();
}

function requestHeaders(headers: Headers): Record<string, string> {
  const passed: Record<string, string> = { host: headers.get(':authority') ?? '' };
  for (const [name, value] of headers) {
    if (!name.startsWith(':') && name !== 'te' && name !== 'expect') passed[name] = value;
  }
  return passed;
}

function responseHeaders({ statusCode = 502, rawHeaders }: IncomingMessage): [string, string][] {
  const fields = [...pairs([':status', String(statusCode), ...endToEndHeaders(rawHeaders)])];
  return fields.map(([name, value]) => [name.toLowerCase(), value]);
}
