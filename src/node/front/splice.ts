import type { Duplex } from 'node:stream';
import { closeSoon, reset } from './connection.ts';
import type { Endpoint } from './endpoints.ts';

/**
 * All connections read into this one buffer, and each read is copied out of it: a write to a slow
 * client still needs its bytes when the next read of any connection overwrites the buffer.
 */
const buffer = Buffer.allocUnsafe(64 * 1024);

/** Copies bytes between a client and a server until both have ended. It parses none of them. */
export function splice(client: Duplex, to: Endpoint): void {
  // The server pauses when the client has no room for more.
  const callback = (length: number): boolean =>
    client.write(Buffer.from(buffer.subarray(0, length)));
  const server = to.connect({ allowHalfOpen: true, onread: { buffer, callback } });
  client.on('drain', () => server.resume()).pipe(server);
  // The client may have ended its side before it disconnected: only a reset tells the server.
  client.on('close', () => reset(server));
  server.on('end', () => client.end()).on('close', () => closeSoon(client));
  // If the server is unreachable or disappears, the client sees a port without a listener.
  server.on('error', () => reset(client));
}
