import { once } from 'node:events';
import type { IncomingMessage } from 'node:http';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';
import { duplexPair } from 'node:stream';
import { hostInUrl, type Listener } from '../common/listen_url.ts';
import { relayRequest, relayResponse, responseHeaders, sendData } from './http1_relay.ts';
import type { StreamOutlet } from './http2/frame_writer.ts';
import { encodeHeaders, type Headers } from './http2/hpack.ts';
import { Http2Connection } from './http2/http2_connection.ts';
import type { ServerStream, StreamReceiver } from './http2/http2_stream.ts';

/** Where the Worker takes HTTP/1. Connections and calls wait for the promise. */
export type WorkerAddress = () => Listener | Promise<Listener>;

export interface WebConverter {
  readonly port: number;
  /** Also cuts the open connections. */
  close(): void;
}

/** HTTP/2 without TLS begins with `PRI`, as no method of HTTP/1 does. */
const HTTP2_START = 'PRI';
const HOST = /^([\w.-]+|\[[\da-f:.]+\])(:\d+)?$/i;
const PREFIX_BYTES = 5;
/** The flag of the frame in which gRPC-Web has the trailers. */
const TRAILERS = 0x80;

/**
 * Does on this machine what Cloudflare's edge does for a zone with gRPC: it converts native gRPC
 * to gRPC-Web for a Worker, in both directions at once. HTTP/1 passes unchanged.
 * @param at the port 0 takes a free one
 * @throws the error of the system if it cannot listen
 */
export async function startWebConverter(
  at: Listener,
  worker: WorkerAddress,
): Promise<WebConverter> {
  const sockets = new Set<Socket>();
  const server = createServer({ noDelay: true }, (socket) => {
    sockets.add(socket.on('error', () => undefined).on('close', () => sockets.delete(socket)));
    socket.on('readable', function choose() {
      const start: Buffer | null = socket.read(HTTP2_START.length);
      if (start === null) return;
      socket.off('readable', choose).unshift(start);
      if (`${start}` !== HTTP2_START) return void passOn(socket, worker);
      // Node's own HTTP/2 would refuse the authority that etcdctl 3.4 sends for some commands.
      new Http2Connection(socket, (stream, headers) =>
        convertCall(socket, stream, headers, worker),
      );
    });
  });
  await once(server.listen(at.port, at.host), 'listening');
  return {
    port: (server.address() as AddressInfo).port,
    close() {
      server.close();
      for (const socket of sockets) socket.destroy();
    },
  };
}

async function passOn(client: Socket, worker: WorkerAddress): Promise<void> {
  const { host, port } = await worker();
  if (client.destroyed) return;
  const socket = connect({ host, port, noDelay: true }).on('error', () => client.destroy());
  client.on('close', () => socket.destroy());
  client.pipe(socket).pipe(client);
}

/** Each call has its own connection, because only the end of a connection cancels in HTTP/1. */
function convertCall(
  client: Socket,
  stream: ServerStream,
  given: Headers,
  worker: WorkerAddress,
): StreamReceiver {
  const headers = new Map(given).set(':authority', hostOf(given, client));
  const type = given.get('content-type')?.replace(/^application\/grpc(?=[+;]|$)/, '$&-web');
  if (type !== undefined) headers.set('content-type', type);
  // The request waits in this stream until the Worker is ready.
  const [near, far] = duplexPair();
  let socket: Socket | undefined;
  const cut = (): void => {
    near.destroy();
    // workerd takes a plain close for the end of the request, and only a reset for a cancel.
    if (socket?.readyState === 'open') socket.resetAndDestroy();
    else socket?.destroy();
  };
  void Promise.resolve(worker()).then(({ host, port }) => {
    if (near.destroyed) return;
    socket = connect({ host, port, noDelay: true });
    socket.on('error', () => undefined).on('close', () => far.end());
    far.pipe(socket).pipe(far);
  });
  return relayRequest(stream, headers, {
    connection: near,
    cut,
    respond: (response, out) => respond(response, out).then(() => void socket?.destroy()),
  });
}

/** etcdctl 3.4 may send a URL as its authority, and 3.5.0 a list. The Worker needs a host. */
function hostOf(headers: Headers, { localAddress = '', localPort }: Socket): string {
  const authority = headers.get(':authority')?.replace(/^https?:\/\//, '') ?? '';
  return HOST.test(authority) ? authority : `${hostInUrl(localAddress)}:${localPort}`;
}

/** After a response that breaks off the client gets a reset, and etcd's clients resume a watch. */
async function respond(response: IncomingMessage, out: StreamOutlet): Promise<void> {
  if (!response.headers['content-type']?.startsWith('application/grpc-web')) {
    return relayResponse(response, out);
  }
  const kept = responseHeaders(response).filter(([name]) => !/^content-(type|length)$/.test(name));
  out.headers(encodeHeaders([...kept, ['content-type', 'application/grpc']]));
  out.end(encodeHeaders(await passMessages(response, out)));
}

/**
 * Sends each part of a message when it arrives, so that a large message takes no memory here.
 * @returns the trailers
 */
async function passMessages(
  body: AsyncIterable<Buffer>,
  out: StreamOutlet,
): Promise<[string, string][]> {
  let held: Buffer = Buffer.alloc(0);
  /** Where the next frame begins, counted from the start of `held`. */
  let next = 0;
  for await (const chunk of body) {
    held = held.length > 0 ? Buffer.concat([held, chunk]) : chunk;
    while (next + PREFIX_BYTES <= held.length && held[next] !== TRAILERS) {
      next += PREFIX_BYTES + held.readUInt32BE(next + 1);
    }
    const messages = held.subarray(0, next);
    [held, next] = [held.subarray(messages.length), next - messages.length];
    if (messages.length > 0) await sendData(out, messages);
  }
  if (held.length < PREFIX_BYTES || held.length !== PREFIX_BYTES + held.readUInt32BE(1)) {
    throw new Error('the response has ended without trailers');
  }
  const lines = held.toString('latin1', PREFIX_BYTES).matchAll(/^([^:\r\n]+): ?(.*)$/gm);
  return [...lines].map(([, name = '', value = '']) => [name.toLowerCase(), value]);
}
