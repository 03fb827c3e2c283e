import { once } from 'node:events';
import { type IncomingHttpHeaders, type IncomingMessage, request } from 'node:http';
import { createServer as createHttp2Server, type ServerHttp2Stream } from 'node:http2';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';
import type { Listener } from '../common/listen_url.ts';

/** Where the Worker takes HTTP/1. Connections and calls wait for the promise. */
export type WorkerAddress = () => Listener | Promise<Listener>;

export interface WebConverter {
  readonly port: number;
  /** Also cuts the open connections. */
  close(): void;
}

/** HTTP/2 without TLS begins with `PRI`, as no method of HTTP/1 does. */
const HTTP2_START = 'PRI';
const OF_ONE_HOP = /^(:.*|te|connection|keep-alive|transfer-encoding|upgrade)$/;
const PREFIX_BYTES = 5;
/** The flag of the frame in which gRPC-Web has the trailers. */
const TRAILERS = 0x80;
/** Node's default of 10 MB would reset a call beside a few large responses. */
const SESSION_MEGABYTES = 1_000;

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
  const http2 = createHttp2Server({ maxSessionMemory: SESSION_MEGABYTES });
  http2.on('stream', (stream: ServerHttp2Stream, headers: IncomingHttpHeaders) => {
    stream.on('error', () => undefined);
    convertCall(stream, headers, worker).catch((error: Error) => stream.destroy(error));
  });
  const sockets = new Set<Socket>();
  const server = createServer({ noDelay: true }, (socket) => {
    sockets.add(socket.on('error', () => undefined).on('close', () => sockets.delete(socket)));
    socket.on('readable', function choose() {
      const start: Buffer | null = socket.read(HTTP2_START.length);
      if (start === null) return;
      socket.off('readable', choose).unshift(start);
      if (`${start}` === HTTP2_START) http2.emit('connection', socket);
      else passOn(socket, worker).catch(() => socket.destroy());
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
async function convertCall(
  stream: ServerHttp2Stream,
  headers: IncomingHttpHeaders,
  worker: WorkerAddress,
): Promise<void> {
  const { host, port } = await worker();
  if (stream.closed) return;
  const type = headers['content-type']?.replace(/^application\/grpc(?=[+;]|$)/, '$&-web');
  const call = request({
    createConnection: () => connect({ host, port, noDelay: true }),
    method: String(headers[':method']),
    path: String(headers[':path']),
    headers: {
      ...endToEnd(headers),
      ...(headers[':authority'] && { host: String(headers[':authority']) }),
      ...(type && { 'content-type': type }),
    },
  });
  let response: IncomingMessage | undefined;
  stream.on('close', () => {
    // workerd takes a plain close for the end of the request, and only a reset for a cancel.
    if (!response?.complete && call.socket?.readyState === 'open') call.socket.resetAndDestroy();
    call.destroy();
  });
  call.on('error', () => {
    // gRPC's clients read this status as Unavailable.
    if (!stream.headersSent && !stream.closed) {
      stream.respond({ ':status': 502 }, { endStream: true });
    }
  });
  call.on('response', (given) => {
    response = given;
    // The client gets a reset, after which etcd's clients resume a watch.
    respond(stream, given).catch((error: Error) => stream.destroy(error));
  });
  call.flushHeaders();
  stream.pipe(call);
}

/** Passes the response on as fast as the client reads it. @throws Error if it breaks off */
async function respond(stream: ServerHttp2Stream, response: IncomingMessage): Promise<void> {
  const headers = { ...endToEnd(response.headers), ':status': response.statusCode };
  const send = (bytes: Buffer) => new Promise((sent) => stream.write(bytes, sent));
  if (!response.headers['content-type']?.startsWith('application/grpc-web')) {
    stream.respond(headers);
    for await (const chunk of response) await send(chunk);
    return void stream.end();
  }
  const converted = { ...headers, 'content-type': 'application/grpc', 'content-length': undefined };
  stream.respond(converted, { waitForTrailers: true });
  const trailers = await passMessages(response, send);
  await once(stream.end(), 'wantTrailers');
  stream.sendTrailers(trailers);
  // The client may still be sending. Node sends the trailers in its next turn, and a close at once.
  if (!stream.readableEnded) setImmediate(() => setImmediate(() => stream.close()));
}

/**
 * Sends each part of a message when it arrives, so that a large message takes no memory here.
 * @returns the trailers
 */
async function passMessages(
  body: AsyncIterable<Buffer>,
  send: (bytes: Buffer) => Promise<unknown>,
): Promise<Record<string, string>> {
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
    if (messages.length > 0) await send(messages);
  }
  if (held.length < PREFIX_BYTES || held.length !== PREFIX_BYTES + held.readUInt32BE(1)) {
    throw new Error('the response has ended without trailers');
  }
  const lines = held.toString('latin1', PREFIX_BYTES).matchAll(/^([^:\r\n]+): ?(.*)$/gm);
  return Object.fromEntries([...lines].map(([, name, value]) => [name, value]));
}

function endToEnd(headers: IncomingHttpHeaders): IncomingHttpHeaders {
  return Object.fromEntries(Object.entries(headers).filter(([name]) => !OF_ONE_HOP.test(name)));
}
