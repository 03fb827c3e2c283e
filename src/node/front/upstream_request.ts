import {
  type ClientRequest,
  Agent as HttpAgent,
  request as httpRequest,
  type IncomingMessage,
} from 'node:http';
import { Agent as HttpsAgent, request as httpsRequest } from 'node:https';
import type { Duplex } from 'node:stream';
import type { SecureContextOptions } from 'node:tls';
import { proxyLimits } from '../../config/proxy.ts';
import type { Endpoint, RequestInFlight } from './endpoint.ts';

/** A request that the proxy may send to several members in turn. */
export interface Outgoing {
  readonly method: string;
  readonly path: string;
  /** Returns the headers for the member at this host. */
  readonly headersFor: (host: string) => string[];
  readonly body: Buffer | null;
  /** The request has no effect, so another member may get it after a failure. */
  readonly isRepeatable: boolean;
}

/** The result of one attempt. */
export type Outcome =
  | { readonly kind: 'answer'; readonly response: IncomingMessage }
  | {
      readonly kind: 'switched';
      readonly response: IncomingMessage;
      readonly socket: Duplex;
      readonly head: Buffer;
    }
  | {
      readonly kind: 'failure';
      /** The member has received no byte of the request. */
      readonly isUnsent: boolean;
      readonly reason: string;
    };

/** In milliseconds; 0 for no timeout. */
export interface Timeouts {
  readonly dialMs: number;
  readonly writeMs: number;
  readonly readMs: number;
}

/** The certificates for connections to members. */
export type TlsOptions = Pick<SecureContextOptions, 'ca' | 'cert' | 'key'> & {
  readonly rejectUnauthorized?: boolean;
};

/** The pooled connections to members. */
export class Connections {
  readonly timeouts: Timeouts;
  readonly #http: HttpAgent;
  readonly #https: HttpsAgent;

  constructor(timeouts: Timeouts, tls: TlsOptions = {}) {
    const options = {
      keepAlive: true,
      // Closes idle connections only: requests in flight have their own timeouts.
      timeout: proxyLimits.idleConnectionMs,
      maxFreeSockets: proxyLimits.idleConnectionsMax,
      scheduling: 'lifo' as const,
      noDelay: true,
    };
    this.timeouts = timeouts;
    this.#http = new HttpAgent(options);
    this.#https = new HttpsAgent({ ...options, ...tls });
  }

  request(url: URL, { method, path, headersFor }: Outgoing): ClientRequest {
    const isSecure = url.protocol === 'https:';
    return (isSecure ? httpsRequest : httpRequest)({
      host: url.hostname.replace(/^\[|\]$/g, ''),
      port: url.port === '' ? (isSecure ? 443 : 80) : url.port,
      method,
      path: url.pathname.replace(/\/$/, '') + path,
      headers: headersFor(url.host),
      agent: isSecure ? this.#https : this.#http,
    });
  }

  close(): void {
    this.#http.destroy();
    this.#https.destroy();
  }
}

/** A request to one member. */
export class UpstreamRequest implements RequestInFlight {
  readonly startedMs = performance.now();
  readonly isRepeatable: boolean;
  readonly outcome: Promise<Outcome>;
  readonly #request: ClientRequest;
  #isWritten = false;
  #reason: string | null = null;

  constructor(endpoint: Endpoint, outgoing: Outgoing, connections: Connections) {
    this.isRepeatable = outgoing.isRepeatable;
    this.#request = connections.request(new URL(endpoint.url), outgoing);
    endpoint.inFlight.add(this);
    this.outcome = this.#settle(connections.timeouts).finally(() => endpoint.inFlight.delete(this));
    this.#request.once('finish', () => {
      this.#isWritten = true;
    });
    this.#request.end(outgoing.body ?? undefined);
  }

  isStuck(nowMs: number, writeMs: number): boolean {
    return writeMs > 0 && !this.#isWritten && nowMs - this.startedMs > writeMs;
  }

  /** Aborts the request. A complete response is not affected. */
  end(reason: string): void {
    this.#reason ??= reason;
    this.#request.destroy(new Error(reason));
  }

  #settle({ dialMs, readMs }: Timeouts): Promise<Outcome> {
    const request = this.#request;
    let isUnsent = true;
    return new Promise((resolve) => {
      request.once('socket', (socket) => {
        if (!socket.connecting) {
          isUnsent = false;
          return;
        }
        // Detects a member that disappears without closing its streams.
        socket.setKeepAlive(true, proxyLimits.keepAliveMs);
        const timer = dialMs > 0 ? setTimeout(() => this.end('i/o timeout'), dialMs) : undefined;
        socket.once('close', () => clearTimeout(timer));
        socket.once('encrypted' in socket ? 'secureConnect' : 'connect', () => {
          clearTimeout(timer);
          isUnsent = false;
        });
      });
      if (readMs > 0) request.setTimeout(readMs, () => this.end('i/o timeout'));
      request.once('response', (response) => resolve({ kind: 'answer', response }));
      request.once('upgrade', (response, socket, head) => {
        resolve({ kind: 'switched', response, socket, head });
      });
      // The listener stays for later errors, which do not change the outcome.
      request.on('error', (error) => {
        resolve({ kind: 'failure', isUnsent, reason: this.#reason ?? error.message });
      });
    });
  }
}
