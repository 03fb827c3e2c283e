import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import type { IncomingMessage, Server, ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import type { Duplex } from 'node:stream';
import { proxyLimits } from '../../config/proxy.ts';
import type { Console } from '../common/console.ts';
import { messageOf, StartError } from '../common/start_error.ts';
import { ConsoleFiles } from '../console/console_files.ts';
import { CONSOLE_PATH, isForConsole } from '../console/console_path.ts';
import { Director } from '../front/director.ts';
import { ReverseProxy } from '../front/forwarder.ts';
import { headText } from '../front/http_headers.ts';
import { httpServer } from '../front/http_server.ts';
import { ProxyMetrics } from '../front/proxy_metrics.ts';
import { Connections, type TlsOptions } from '../front/upstream_request.ts';

const HOST = '127.0.0.1';
const TIMEOUTS = { dialMs: 5_000, writeMs: 30_000, readMs: 0 };

/** Headers by which a server recognizes a page. The cluster sees an ordinary client. */
const OF_PAGES = /^(?:origin|referer|cookie|sec-fetch-\w+)$/i;

export interface ConsoleServerOptions {
  /** The port on loopback; 0: any. */
  readonly port: number;
  /** The cluster, whose members are at these URLs. */
  readonly endpoints: readonly string[];
  /** The client's certificate, and the accepted ones of the cluster. */
  readonly tls?: TlsOptions;
  readonly isReadonly: boolean;
  /** The token for requests without one; null for none. */
  readonly token: () => Promise<string | null>;
  readonly console: Pick<Console, 'warning'>;
  readonly files?: ConsoleFiles;
}

/**
 * Serves the console on this machine, and forwards the requests of its page to a cluster. All paths
 * begin with a secret that only the page knows, so that neither other pages nor other users of the
 * machine reach the cluster with the user's token.
 */
export class ConsoleServer {
  readonly #options: ConsoleServerOptions;
  readonly #secret = randomBytes(16).toString('base64url');
  readonly #files: ConsoleFiles;
  readonly #connections: Connections;
  readonly #director: Director;
  readonly #proxy: ReverseProxy;
  readonly #server: Server;

  private constructor(options: ConsoleServerOptions) {
    const { endpoints, tls, isReadonly, console, files = new ConsoleFiles() } = options;
    this.#options = options;
    this.#files = files;
    this.#connections = new Connections(TIMEOUTS, tls);
    this.#director = new Director({
      find: async () => endpoints,
      refreshIntervalMs: proxyLimits.searchIntervalMs,
      failureWaitMs: proxyLimits.searchIntervalMs,
      writeTimeoutMs: TIMEOUTS.writeMs,
      console: { line: () => undefined, warning: (text) => console.warning(text) },
      // A probe could keep the cluster awake. A failed request excludes a member for a while.
      probe: async () => ({ latencyMs: 0, isHealthy: true }),
    });
    this.#proxy = new ReverseProxy({
      director: this.#director,
      connections: this.#connections,
      metrics: new ProxyMetrics(),
      isReadonly,
      isTransparent: true,
    });
    this.#server = httpServer(
      { noDelay: true },
      {
        request: (request, response) => void this.#serve(request, response),
        upgrade: (request, socket, head) => void this.#upgrade(request, socket, head),
      },
    );
  }

  /** @throws StartError when the port is unavailable */
  static async open(options: ConsoleServerOptions): Promise<ConsoleServer> {
    const opened = new ConsoleServer(options);
    try {
      opened.#server.listen(options.port, HOST);
      await once(opened.#server, 'listening');
    } catch (error) {
      throw new StartError(`cannot listen: ${messageOf(error)}`);
    }
    await opened.#director.start();
    return opened;
  }

  /** The URL of the page. It contains the secret. */
  get url(): string {
    const { port } = this.#server.address() as AddressInfo;
    return `http://${HOST}:${port}/${this.#secret}${CONSOLE_PATH}`;
  }

  close(): void {
    this.#director.stop();
    this.#server.close();
    this.#server.closeAllConnections();
    this.#connections.close();
  }

  async #serve(request: IncomingMessage, response: ServerResponse): Promise<void> {
    const fault = this.#enter(request);
    if (fault !== null) {
      request.resume();
      response.writeHead(403, { 'Content-Type': 'text/plain; charset=utf-8' }).end(`${fault}\n`);
      return;
    }
    const { method = '', url = '', headers } = request;
    if (isForConsole(method, url, headers.accept)) return this.#files.serve(request, response);
    try {
      await this.#authorize(request);
      await this.#proxy.serve(request, response);
    } catch (error) {
      this.#options.console.warning(`a request failed: ${messageOf(error)}`);
      response.destroy();
    }
  }

  async #upgrade(request: IncomingMessage, socket: Duplex, head: Buffer): Promise<void> {
    socket.on('error', () => socket.destroy());
    if (this.#enter(request) !== null) {
      return void socket.end(headText(403, 'Forbidden', [], 'Connection: close'));
    }
    try {
      await this.#authorize(request);
      await this.#proxy.upgrade(request, socket, head);
    } catch (error) {
      this.#options.console.warning(`a request failed: ${messageOf(error)}`);
      socket.destroy();
    }
  }

  /** Removes the secret from the path. @returns why the request is refused, or null */
  #enter(request: IncomingMessage): string | null {
    const { url = '', headers, rawHeaders } = request;
    const { host = '', origin } = headers;
    const { port } = this.#server.address() as AddressInfo;
    // Any other name could be that of a page whose server resolves it to this machine.
    const isOwnHost = host === `${HOST}:${port}` || host === `localhost:${port}`;
    const isOwnPage = origin === undefined || origin === `http://${host}`;
    const start = `/${this.#secret}/`;
    if (!isOwnHost || !isOwnPage || !url.startsWith(start)) {
      return 'This server is for the page at the URL that `edgetcd console` has printed.';
    }
    request.url = url.slice(start.length - 1);
    request.rawHeaders = rawHeaders.filter((_, i) => !OF_PAGES.test(rawHeaders[i - (i % 2)] ?? ''));
    return null;
  }

  /** Adds the user's token, unless the page has one of its own. */
  async #authorize({ headers, rawHeaders }: IncomingMessage): Promise<void> {
    const protocols = headers['sec-websocket-protocol'] ?? '';
    if (headers.authorization !== undefined || /^\s*Bearer\b/i.test(protocols)) return;
    const token = await this.#options.token();
    if (token !== null) rawHeaders.push('Authorization', token);
  }
}
