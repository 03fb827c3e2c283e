import { Socket } from 'node:net';
import type { Duplex } from 'node:stream';

/**
 * The tokens that stand for the clients of connections, such as one for a certificate. The member
 * verifies them itself, and uses one where a request has no token of its own.
 */
export const credentials = new WeakMap<Duplex, string | null>();

/** Closes a connection so that the other end notices at once, even after this end has finished. */
export function reset(socket: Duplex): void {
  // Only plain TCP has resets, and only its sockets have an address.
  const isTcp = socket instanceof Socket && !('encrypted' in socket) && socket.localPort;
  if (isTcp && !socket.destroyed) socket.resetAndDestroy();
  else socket.destroy();
}

/** Closes a connection after its pending writes. */
export function closeSoon(socket: Duplex): void {
  socket.end(() => socket.destroy());
}
