import { connectionLost, OptionError, sessionRefused } from '../error.ts';
import type { Fetcher } from './channel.ts';
import { reportedError } from './http_channel.ts';

/** The fields of a WebSocket's events that a session reads. */
export interface SocketEvent {
  /** In a message event. */
  readonly data?: unknown;
  /** In a close event. */
  readonly code?: number;
  /** In a close event. */
  readonly reason?: string;
  /** In an error event. */
  readonly message?: string;
}

/** A WebSocket: the platform's own, or an object with the same interface. */
export interface SocketLike {
  /** The client sets it to `arraybuffer`. */
  binaryType?: string;
  /** 1: the socket is already open. */
  readonly readyState?: number;
  /** Sends a message. */
  send(data: Uint8Array | string): void;
  /** Closes the connection. */
  close(code?: number, reason?: string): void;
  /** Closes the connection without a handshake, if the implementation supports that. */
  terminate?(): void;
  /** Adds a listener for an event. */
  addEventListener(
    type: 'open' | 'message' | 'close' | 'error',
    listener: (event: SocketEvent) => void,
  ): void;
}

/**
 * Opens a WebSocket to a URL. The protocols carry the token to a named cluster or the owner's
 * route, and otherwise there are none.
 */
export type OpenSocket = (url: string, protocols: string[]) => SocketLike | Promise<SocketLike>;

/** Uses the platform's own WebSocket, which Node has since version 22. */
export const openPlatformSocket: OpenSocket = (...target) => {
  const { WebSocket } = globalThis as { WebSocket?: new (...target: unknown[]) => unknown };
  if (WebSocket === undefined) {
    throw new OptionError('this platform has no WebSocket: set the option webSocket');
  }
  return new WebSocket(...target) as SocketLike;
};

/** Opens a WebSocket through a binding: the response to the upgrade request has the socket. */
export function socketOpenerOf(fetcher: Fetcher): OpenSocket {
  return async (url, protocols) => {
    const headers: Record<string, string> = { upgrade: 'websocket' };
    if (protocols.length > 0) headers['sec-websocket-protocol'] = protocols.join();
    const response = await fetcher.fetch(url, { headers });
    const { webSocket } = response as { webSocket?: (SocketLike & { accept(): void }) | null };
    if (webSocket === undefined || webSocket === null) {
      const { status } = response;
      const text = await response.text();
      const why = `${status} ${text.slice(0, 100)}`;
      if (status >= 500) throw connectionLost(false, why, status);
      throw reportedError(status, text) ?? sessionRefused(url, why, status);
    }
    webSocket.accept();
    return webSocket;
  };
}
