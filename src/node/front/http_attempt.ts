import type { ClientRequest, IncomingMessage } from 'node:http';
import type { Duplex } from 'node:stream';
import { CERTIFICATE_HEADER } from '../../shared/api/auth/certificate_token.ts';
import { credentials, reset } from './connection.ts';
import type { Endpoint, Endpoints } from './endpoints.ts';
import { requestHeaders, without } from './http_headers.ts';
import { isUpgrade } from './http_server.ts';

/** In milliseconds; 0 for no timeout. */
export interface Timeouts {
  readonly dialMs: number;
  readonly writeMs: number;
  readonly readMs: number;
}

export interface Route {
  readonly endpoints: Endpoints;
  readonly timeouts?: Timeouts;
  /** Whether the member gets the Host of the client, because the client has addressed it. */
  readonly keepsHost?: boolean;
}

export interface Answered {
  readonly answer: IncomingMessage;
  /** The connection, if the member has accepted a WebSocket. */
  readonly switched?: Duplex;
}

export type Outcome = Answered | { readonly isSent: boolean; readonly reason: string };

/** The request of an attempt. By default it has the client's method and URL. */
export interface Message {
  /** Null if the body is streamed. */
  readonly body: Buffer | null;
  readonly method?: string | undefined;
  readonly url?: string;
  /** They replace the client's headers of the same names. */
  readonly headers?: Readonly<Record<string, string>>;
}

/** A request to one member. */
export class Attempt {
  readonly outcome: Promise<Outcome>;
  readonly #sent: ClientRequest;
  #isSent = false;

  constructor(
    endpoint: Endpoint,
    request: IncomingMessage,
    { timeouts, keepsHost }: Route,
    { body, method = request.method ?? 'GET', url = request.url ?? '/', headers = {} }: Message,
  ) {
    const host = keepsHost ? (request.headers.host ?? '') : endpoint.host;
    const sent = endpoint.request(method, url, replaced(headersOf(request, host, body), headers));
    this.#sent = sent;
    this.outcome = new Promise<Outcome>((resolve) => {
      sent.once('response', (answer) => resolve({ answer }));
      sent.once('upgrade', (answer, switched, head) => {
        switched.unshift(head);
        resolve({ answer, switched });
      });
      // The listener stays for later errors, which do not change the outcome.
      sent.on('error', ({ message }) => resolve({ isSent: this.#isSent, reason: message }));
    });
    const { dialMs = 0, writeMs = 0, readMs = 0 } = timeouts ?? {};
    if (readMs > 0) sent.setTimeout(readMs, () => this.end('i/o timeout'));
    // The body stays unread until there is a connection, so that another member can still get it.
    const send = (): void => {
      this.#isSent = true;
      if (body !== null || !hasBody(request))
        return void sent.end(body ?? undefined, this.#within(writeMs));
      // The member's time limit for the body begins with the head.
      if (request.readableLength === 0) sent.flushHeaders();
      request.pipe(sent).on('close', () => request.resume());
    };
    sent.once('socket', (socket) => {
      if (!socket.connecting) return send();
      const connected = 'encrypted' in socket ? 'secureConnect' : 'connect';
      socket.once(connected, this.#within(dialMs));
      // An earlier listener may have refused the certificate of the member.
      socket.once(connected, () => socket.destroyed || send());
    });
  }

  /** Aborts the request. A complete response is not affected. */
  end(reason: string): void {
    const { destroyed, socket } = this.#sent;
    if (destroyed) return;
    this.#sent.emit('error', new Error(reason));
    // Only a reset tells the member that the client has disconnected.
    if (socket !== null) reset(socket);
    this.#sent.destroy();
  }

  /** Aborts the request unless the returned function is called in time. */
  #within(timeoutMs: number): () => void {
    if (timeoutMs === 0) return () => undefined;
    const timer = setTimeout(() => this.end('i/o timeout'), timeoutMs).unref();
    return () => clearTimeout(timer);
  }
}

function replaced(raw: string[], headers: Readonly<Record<string, string>>): string[] {
  const names = Object.keys(headers);
  if (names.length === 0) return raw;
  return [
    ...without(raw, new RegExp(`^(${names.join('|')})$`, 'i')),
    ...Object.entries(headers).flat(),
  ];
}

function headersOf(request: IncomingMessage, host: string, body: Buffer | null): string[] {
  const { socket, rawHeaders, headers } = request;
  const scheme = 'encrypted' in socket ? 'https' : 'http';
  const sent = requestHeaders(rawHeaders, host, { address: socket.remoteAddress, scheme });
  const credential = credentials.get(socket);
  if (credential) sent.push(CERTIFICATE_HEADER, credential);
  if (isUpgrade(request)) return [...sent, 'Connection', 'Upgrade', 'Upgrade', 'websocket'];
  if (body === null && headers['transfer-encoding'])
    return [...sent, 'Transfer-Encoding', 'chunked'];
  return [...sent, 'Content-Length', String(body?.length ?? headers['content-length'] ?? 0)];
}

/** The bytes after a request for a WebSocket are no body, and wait until the member has agreed. */
export function hasBody(request: IncomingMessage): boolean {
  if (isUpgrade(request)) return false;
  const { headers } = request;
  return headers['content-length'] !== undefined || headers['transfer-encoding'] !== undefined;
}
