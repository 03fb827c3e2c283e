import type { Socket } from 'node:net';
import {
  distinctListeners,
  isLoopback,
  isOnAll,
  type Listener,
  reachableHost,
} from '../common/listen_url.ts';
import { messageOf, StartError } from '../common/start_error.ts';
import { Endpoints } from '../front/endpoints.ts';
import { HttpConnection, type Upstreams } from '../front/fast_http.ts';
import { Passthrough } from '../front/passthrough.ts';
import { SessionCalls } from '../front/session_calls.ts';
import { SessionUpstream } from '../front/session_pool.ts';
import { GrpcProxy } from '../grpc/grpc_proxy.ts';
import { namedUpstreams } from '../grpc/named_upstream.ts';
import { freePort, HOST } from './ports.ts';
import { probeMember } from './probe.ts';
import { memberUrl } from './worker_bindings.ts';

const probeTimeoutMs = 2_000;

/**
 * The client port of a member. Like etcd's, it serves gRPC and HTTP: it translates gRPC itself,
 * sends the most common HTTP calls over sessions, and passes all other connections through to the
 * member.
 */
export class ClientPort {
  readonly #name: string;
  readonly #grpcProxy: GrpcProxy;
  readonly #passthrough: Passthrough;
  readonly #calls: readonly SessionCalls[];

  /**
   * @param listener the address for clients
   * @param memberPort the member's own port on this machine
   * @param environment the member's variables; some require the gateway to process every request
   */
  constructor(
    name: string,
    listener: Listener,
    memberPort: number,
    environment: Readonly<Record<string, string | undefined>>,
  ) {
    const url = memberUrl(memberPort);
    const passthrough = new Passthrough(HOST, memberPort);
    const [writes, reads, lists] = [
      new SessionCalls(url),
      new SessionCalls(url),
      new SessionCalls(url),
    ];
    const passThrough: Upstreams['passThrough'] = (...connection) =>
      passthrough.take(...connection);
    const upstreams = { writes, reads, lists, passThrough, isLoopback: isLoopback(listener.host) };
    const upstream = new SessionUpstream(new Endpoints([url]));
    this.#name = name;
    this.#passthrough = passthrough;
    this.#calls = [writes, reads, lists];
    this.#grpcProxy = new GrpcProxy({
      ...listener,
      tls: null,
      upstream,
      named: namedUpstreams([url], upstream),
      http1: needsGateway(environment)
        ? (socket: Socket) => passThrough(socket, null, false)
        : (socket: Socket) => void new HttpConnection(socket, upstreams),
      isHealthy: async () => (await probeMember(url, probeTimeoutMs)).state === 'ready',
    });
  }

  /** @throws StartError when the port is unavailable */
  async listen(): Promise<void> {
    try {
      await this.#grpcProxy.listen();
    } catch (error) {
      throw new StartError(`${this.#name}: ${messageOf(error)}`);
    }
  }

  /** Waits a bounded time for gRPC calls in flight, while the member still runs. */
  drain(): Promise<void> {
    return this.#grpcProxy.drain();
  }

  close(): void {
    this.#grpcProxy.close();
    this.#passthrough.close();
    for (const calls of this.#calls) calls.close();
  }
}

/**
 * Divides the addresses of a member between client ports, which also serve gRPC, and the member
 * itself. If peers share an address with clients, they connect through the client port as well.
 * Client ports reach the member by its peer port on loopback, or else by a random port.
 */
export async function divideListeners({
  name,
  clientListeners,
  peerListeners,
  grpc,
  variables,
}: {
  readonly name: string;
  readonly clientListeners: readonly Listener[];
  readonly peerListeners: readonly Listener[];
  readonly grpc: boolean;
  readonly variables: Readonly<Record<string, string>>;
}): Promise<{ clientPorts: ClientPort[]; listeners: Listener[] }> {
  if (!grpc) {
    return {
      clientPorts: [],
      listeners: distinctListeners([...clientListeners, ...peerListeners]),
    };
  }
  const clients = distinctListeners(clientListeners);
  const isClients = ({ host, port }: Listener): boolean =>
    clients.some((each) => each.port === port && (each.host === host || isOnAll(each.host)));
  const listeners = distinctListeners(peerListeners).filter((peer) => !isClients(peer));
  let own = listeners.find(({ host }) => reachableHost(host) === HOST);
  if (own === undefined) {
    own = { host: HOST, port: await freePort() };
    listeners.push(own);
  }
  const { port } = own;
  const clientPorts = clients.map((listener) => new ClientPort(name, listener, port, variables));
  return { clientPorts, listeners };
}

/** Whether the gateway must process each request itself, to check its headers or to log it. */
function needsGateway(environment: Readonly<Record<string, string | undefined>>): boolean {
  const { ETCD_CORS: cors, ETCD_HOST_WHITELIST: hosts, EDGETCD_ACCESS_LOG: log } = environment;
  const isEvery = (list: string | undefined): boolean => !list || list === '*';
  return !isEvery(cors) || !isEvery(hosts) || !(!log || log === 'off' || log === 'errors');
}
