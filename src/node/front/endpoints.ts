import { once } from 'node:events';
import { Agent, type ClientRequest, type IncomingMessage, request } from 'node:http';
import { connect, isIP, type Socket, type SocketConstructorOpts } from 'node:net';
import { text } from 'node:stream/consumers';
import { connect as connectTls } from 'node:tls';
import { AT_ROOT_HEADER } from '../../shared/api/clusters/url.ts';
import { httpLimits } from '../../shared/config/http.ts';
import { must } from '../../shared/lib/assert.ts';
import type { TlsContext } from '../tls/tls_context.ts';

type SocketOptions = Pick<SocketConstructorOpts, 'onread' | 'allowHalfOpen'>;

/** Opens a connection to the server of a URL. Every connection of the front to a member is one. */
export type Dial = (url: URL, options?: SocketOptions) => Socket;

/** Dials by TCP, and by TLS for https. Without a context, Node's defaults apply. */
export function dialer(tls?: TlsContext | null): Dial {
  return ({ protocol, hostname, port }, options) => {
    const host = hostname.replace(/^\[|\]$/g, '');
    const isSecure = protocol === 'https:';
    const to = { ...options, host, port: Number(port || (isSecure ? 443 : 80)) };
    const name = isIP(host) === 0 ? { servername: host } : {};
    const socket = isSecure ? (tls?.connect(to) ?? connectTls({ ...to, ...name })) : connect(to);
    // The probes detect a member that disappears without closing its streams.
    return socket.setNoDelay(true).setKeepAlive(true, httpLimits.keepAliveMs);
  };
}

/** A member or a deployment at its client URL, with the idle connections to it. */
export class Endpoint {
  /** Without a trailing slash. */
  readonly url: string;
  /** Requests without a response, oldest first. */
  readonly inFlight = new Set<RequestInFlight>();
  readonly #parsed: URL;
  readonly #dial: Dial;
  readonly #agent = new Agent({
    keepAlive: true,
    // Closes idle connections only: requests in flight have their own timeouts.
    timeout: httpLimits.idleMemberMs,
    maxFreeSockets: httpLimits.idleConnectionsMax,
  });

  constructor(url: string, dial = dialer()) {
    this.url = url;
    this.#parsed = new URL(url);
    this.#dial = dial;
    this.#agent.createConnection = () => this.connect();
  }

  get host(): string {
    return this.#parsed.host;
  }

  connect(options?: SocketOptions): Socket {
    return this.#dial(this.#parsed, options);
  }

  /** @param headers alternating names and values, with the Host */
  request(method: string, target: string, headers: readonly string[]): ClientRequest {
    const path = this.#parsed.pathname.replace(/\/$/, '') + target;
    const all = this.#parsed.pathname.length > 1 ? [...headers, AT_ROOT_HEADER, '1'] : headers;
    return request({ method, path, headers: all, agent: this.#agent });
  }

  /** Gets a small page. @throws Error if the server does not respond in time */
  async get(target: string, timeoutMs: number): Promise<{ status: number; body: string }> {
    const sent = this.request('GET', target, ['Host', this.host]).end();
    const timer = setTimeout(() => sent.destroy(new Error('i/o timeout')), timeoutMs);
    sent.on('error', () => undefined).once('close', () => clearTimeout(timer));
    const [response] = (await once(sent, 'response')) as [IncomingMessage];
    return { status: response.statusCode ?? 0, body: await text(response) };
  }
}

/** A request that a member has not answered yet. */
export interface RequestInFlight {
  readonly startedMs: number;
  readonly isRepeatable: boolean;
  end(reason: string): void;
}

/** The endpoints of a cluster. */
export interface Endpoints {
  /** The endpoints to try, in order. */
  readonly available: readonly Endpoint[];
  /** The endpoint was unreachable, or its connection broke during a request. */
  failed(endpoint: Endpoint, reason: string): void;
}

/** Endpoints that the user has named. One that fails goes to the end of the list. */
export class FixedEndpoints implements Endpoints {
  available: readonly Endpoint[];

  /** @param urls at least one */
  constructor(urls: readonly string[], dial?: Dial) {
    this.available = urls.map((url) => new Endpoint(url, dial));
  }

  get first(): Endpoint {
    return must(this.available[0], 'a cluster has an endpoint');
  }

  failed(endpoint: Endpoint): void {
    this.available = [...this.available.filter((each) => each !== endpoint), endpoint];
  }
}
