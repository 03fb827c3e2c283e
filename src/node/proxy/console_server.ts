import { randomBytes } from 'node:crypto';
import type { IncomingMessage, ServerResponse } from 'node:http';
import { type PrintedTarget, TARGET_HEADER } from '../../shared/api/printed_command.ts';
import type { Console } from '../common/console.ts';
import { ConsoleFiles } from '../console/console_files.ts';
import { CONSOLE_PATH, isForConsole } from '../console/console_path.ts';
import { dialer, FixedEndpoints } from '../front/endpoints.ts';
import { without } from '../front/http_headers.ts';
import { HttpServer } from '../front/http_server.ts';
import { Port } from '../front/port.ts';
import type { TlsContext } from '../tls/tls_context.ts';
import { ReverseProxy } from './reverse_proxy.ts';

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
  readonly tls?: TlsContext | null;
  readonly isReadonly: boolean;
  /** The page shows it, and puts it in the commands to copy. */
  readonly target?: PrintedTarget;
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
  readonly #proxy: ReverseProxy;
  readonly #port: Port;
  #portNumber = 0;

  private constructor(options: ConsoleServerOptions) {
    const { tls, isReadonly, console, files = new ConsoleFiles() } = options;
    this.#options = options;
    this.#files = files;
    const route = {
      endpoints: new FixedEndpoints(options.endpoints, dialer(tls)),
      timeouts: TIMEOUTS,
    };
    this.#proxy = new ReverseProxy({ ...route, isReadonly, isTransparent: true });
    const warning = (text: string): void => console.warning(text);
    this.#port = new Port(new HttpServer((...exchange) => this.#serve(...exchange), { warning }));
  }

  /** @throws StartError when the port is unavailable */
  static async open(options: ConsoleServerOptions): Promise<ConsoleServer> {
    const opened = new ConsoleServer(options);
    opened.#portNumber = await opened.#port.listen({ host: HOST, port: options.port });
    return opened;
  }

  /** The URL of the page. It contains the secret. */
  get url(): string {
    return `http://${HOST}:${this.#portNumber}/${this.#secret}${CONSOLE_PATH}`;
  }

  close(): void {
    this.#port.close();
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
    const { target } = this.#options;
    if (target && TARGET_HEADER in headers) {
      response.setHeader(TARGET_HEADER, encodeURIComponent(JSON.stringify(target)));
    }
    await this.#authorize(request);
    await this.#proxy.serve(request, response);
  }

  /** Removes the secret from the path. @returns why the request is refused, or null */
  #enter(request: IncomingMessage): string | null {
    const { url = '', headers, rawHeaders } = request;
    const { host = '', origin } = headers;
    const port = this.#portNumber;
    // Any other name could be that of a page whose server resolves it to this machine.
    const isOwnHost = host === `${HOST}:${port}` || host === `localhost:${port}`;
    const isOwnPage = origin === undefined || origin === `http://${host}`;
    const start = `/${this.#secret}/`;
    if (!isOwnHost || !isOwnPage || !url.startsWith(start)) {
      return 'This server is for the page at the URL that `edgetcd console` has printed.';
    }
    request.url = url.slice(start.length - 1);
    request.rawHeaders = without(rawHeaders, OF_PAGES);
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
