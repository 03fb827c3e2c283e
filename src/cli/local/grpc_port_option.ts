import { Console } from '../../node/common/console.ts';
import { portNumber } from '../../node/common/flag_values.ts';
import { type Listener, nameOf, urlOf } from '../../node/common/listen_url.ts';
import { messageOf, StartError, systemCode } from '../../node/common/start_error.ts';
import { startWebConverter } from '../../node/grpc/web_converter.ts';
import { type DevMessage, flagValue } from './wrangler.ts';

const FLAG = '--grpc-port';

/**
 * A module for wrangler's own process. Wrangler's port is a proxy, which hides from the Worker that
 * a client has left: a cancelled watch would stay, and a cancelled lock would be granted. So the
 * converter calls the runtime behind that proxy. Wrangler tells only its proxy where that runtime
 * listens, and when it reloads; this module observes those requests, and reports them.
 */
const REPORTER = `
import { subscribe } from 'node:diagnostics_channel';
let proxy;
subscribe('undici:request:create', ({ request: { origin, path, headers } }) => {
  try {
    if (!path.startsWith('/cdn-cgi/ProxyWorker/')) return;
    const blob = headers.find((_, at) => /^mf-cf-blob$/i.test(headers[at - 1]));
    const { type, proxyData } = JSON.parse(blob).hostMetadata;
    const { protocol, hostname: ip, port } = proxyData?.userWorkerUrl ?? {};
    const send = (message) => process.send(JSON.stringify(message));
    // Remote bindings have a proxy of their own, whose Worker is at Cloudflare.
    if (type === 'play' && protocol === 'http:') {
      proxy = String(origin);
      send({ event: 'RUNTIME_READY', ip, port: Number(port) });
    } else if (type === 'pause' && proxy === String(origin)) send({ event: 'RUNTIME_RELOADS' });
  } catch {}
});`;

/** The report follows wrangler's own within milliseconds, unless this wrangler works otherwise. */
const REPORT_MS = 5_000;

export interface GrpcPort {
  /** The arguments without the flag. */
  readonly argv: readonly string[];
  /** For the Node that runs wrangler. */
  readonly nodeFlags: readonly string[];
  onMessage(message: DevMessage): void;
  close(): void;
}

/** Opens the port of `dev --grpc-port`. @returns null without that flag @throws StartError */
export async function openGrpcPort(argv: readonly string[]): Promise<GrpcPort | null> {
  const text = flagValue(argv, FLAG);
  if (text === null) return null;
  const index = argv.findIndex((arg) => arg === FLAG || arg.startsWith(`${FLAG}=`));
  const others = argv.toSpliced(index, argv[index] === FLAG ? 2 : 1);
  const at = listenerOf(text, others);
  const worker = new LocalWorker(at);
  const { close } = await startWebConverter(at, () => worker.address).catch((error: unknown) => {
    const isTaken = systemCode(error) === 'EADDRINUSE';
    const cause = isTaken ? 'another program has that port; stop it, or choose another' : null;
    throw new StartError(`${FLAG}: cannot listen on ${nameOf(at)}: ${cause ?? messageOf(error)}`);
  });
  return {
    argv: others,
    nodeFlags: [`--import=data:text/javascript,${encodeURIComponent(REPORTER)}`],
    onMessage: (message) => worker.onMessage(message),
    close,
  };
}

/** @throws StartError */
function listenerOf(text: string, others: readonly string[]): Listener {
  let port: number;
  try {
    port = portNumber(text);
  } catch (error) {
    throw new StartError(`${FLAG} must be ${messageOf(error)}, such as 2379, not "${text}"`);
  }
  if (flagValue(others, FLAG) !== null) throw new StartError(`give ${FLAG} only once`);
  if (port === Number(flagValue(others, '--port'))) {
    throw new StartError(`${FLAG} opens a second port: choose another one than --port`);
  }
  if (others.some((arg) => /^(-r|--remote(=true)?)$/.test(arg))) {
    throw new StartError(`${FLAG} reaches only a Worker on this machine: leave out --remote`);
  }
  const ip = flagValue(others, '--ip') ?? 'localhost';
  return { host: { localhost: '127.0.0.1', '*': '0.0.0.0' }[ip] ?? bare(ip), port };
}

const bare = (ip: string): string => ip.replace(/^\[|\]$/g, '');

/** Follows where the Worker listens. As at wrangler's port, calls wait while it reloads. */
class LocalWorker {
  readonly #console = new Console('info');
  readonly #url: string;
  #next: ((address: Listener) => void) | null = null;
  #hasStarted = false;
  address = this.#awaited();

  constructor(converter: Listener) {
    this.#url = urlOf(converter);
  }

  onMessage({ event, ip = '', port = 0 }: DevMessage): void {
    const address = { host: bare(ip), port };
    if (event === 'RUNTIME_READY') this.#ready(address);
    else if (event === 'RUNTIME_RELOADS' && this.#next === null) this.address = this.#awaited();
    else if (event === 'DEV_SERVER_READY') {
      setTimeout(() => this.#useProxy(address), REPORT_MS).unref();
    }
  }

  #awaited(): Promise<Listener> {
    return new Promise((resolve) => {
      this.#next = resolve;
    });
  }

  #ready(address: Listener): void {
    this.#next?.(address);
    this.#next = null;
    this.address = Promise.resolve(address);
    if (!this.#hasStarted) this.#console.line(`gRPC is ready: etcdctl --endpoints ${this.#url}`);
    this.#hasStarted = true;
  }

  #useProxy(address: Listener): void {
    if (this.#hasStarted) return;
    this.#ready(address);
    this.#console.warning(
      "with the project's version of wrangler, the Worker does not learn that a gRPC call is cancelled",
    );
  }
}
