import { once } from 'node:events';
import { Agent, type ClientRequest, type IncomingMessage, request } from 'node:http';
import { connect, isIP, type Socket, type SocketConstructorOpts } from 'node:net';
import { text } from 'node:stream/consumers';
import { connect as connectTls } from 'node:tls';
import { AT_ROOT_HEADER } from '../../shared/api/clusters/url.ts';
import type { Method } from '../../shared/api/methods.ts';
import { Hedges, Responsiveness } from '../../shared/api/silence.ts';
import { httpLimits } from '../../shared/config/http.ts';
import { wallClock } from '../../shared/lib/timers.ts';
import type { TlsContext } from '../tls/tls_context.ts';

type SocketOptions = Pick<SocketConstructorOpts, 'onread' | 'allowHalfOpen'> & {
  readonly ALPNProtocols?: string[];
};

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
  /** By its responses to requests. Each session has its own. */
  readonly responsiveness = new Responsiveness(() => performance.now(), wallClock.setTimer);
  readonly #silent = new Set<Responsiveness>();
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

  /** Whether the requests or a session have found the member silent. */
  get isSilent(): boolean {
    for (const each of this.#silent) if (!each.isSilent) this.#silent.delete(each);
    return this.#silent.size > 0;
  }

  fellSilent(responsiveness: Responsiveness): void {
    this.#silent.add(responsiveness);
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

/** The endpoints of a cluster. */
export interface Endpoints {
  /** The endpoints to try, in order. */
  readonly available: readonly Endpoint[];
  /** At the port of one member: the other members of this process, which serve if it is silent. */
  readonly standby?: readonly Endpoint[] | undefined;
  readonly hedges: Hedges;
  /** The endpoint was unreachable, or its connection broke during a request. */
  failed(endpoint: Endpoint, reason: string): void;
}

/**
 * The endpoints for a call, the silent ones last.
 * @param isForAny false if the call asks about the member at whose port it has arrived
 */
export function responsiveFirst(
  { available, standby = [] }: Endpoints,
  isForAny: boolean,
): readonly Endpoint[] {
  if (!available.some(({ isSilent }) => isSilent)) return available;
  const all = isForAny ? [...available, ...standby] : [...available];
  return all.sort((a, b) => Number(a.isSilent) - Number(b.isSilent));
}

/** Whether any member gives the same response. */
export function isForAny({ path }: Pick<Method, 'path'>): boolean {
  return path.startsWith('/v3/') && !path.startsWith('/v3/maintenance/');
}

/** Endpoints that the user has named. One that fails goes to the end of the list. */
export class FixedEndpoints implements Endpoints {
  available: readonly Endpoint[];
  readonly standby: readonly Endpoint[] | undefined;
  readonly hedges = new Hedges();

  /** @param urls at least one @param standby they reach the other members at the first URL */
  constructor(urls: readonly string[], dial?: Dial, standby?: readonly Dial[]) {
    this.standby = standby?.map((other) => new Endpoint(urls[0] as string, other));
    this.available = urls.map((url) => new Endpoint(url, dial));
  }

  failed(endpoint: Endpoint): void {
    if (!this.available.includes(endpoint)) return;
    this.available = [...this.available.filter((each) => each !== endpoint), endpoint];
  }
}
