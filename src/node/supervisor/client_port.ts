import { grpcProxyLimits } from '../../config/bridge.ts';
import {
  distinctListeners,
  isLoopback,
  isOnAll,
  type Listener,
  reachableHost,
} from '../common/listen_url.ts';
import { FixedEndpoints } from '../front/endpoints.ts';
import { MemberHttp } from '../front/member_http.ts';
import { Port } from '../front/port.ts';
import { SessionPool } from '../front/session_pool.ts';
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
export class ClientPort extends Port {
  readonly #listener: Listener;

  /**
   * @param listener the address for clients
   * @param memberPort the member's own port on this machine
   * @param environment the member's variables; some require the gateway to process every request
   */
  constructor(
    listener: Listener,
    memberPort: number,
    environment: Readonly<Record<string, string | undefined>>,
  ) {
    const url = memberUrl(memberPort);
    const endpoints = new FixedEndpoints([url]);
    const pool = new SessionPool(endpoints);
    const fast = needsGateway(environment) ? null : { pool, isLoopback: isLoopback(listener.host) };
    const http = new MemberHttp(endpoints, fast);
    const grpc = new GrpcProxy({
      upstream: pool,
      named: namedUpstreams([url], pool),
      // Like etcd, the port serves pages by HTTP/2 only with TLS.
      pages: (socket) => ('encrypted' in socket ? http.server : null),
      isHealthy: async () => (await probeMember(url, probeTimeoutMs)).state === 'ready',
    });
    super(http, grpc);
    this.#listener = listener;
  }

  /** @throws StartError when the port is unavailable */
  async open(): Promise<void> {
    await this.listen(this.#listener);
  }

  /** Waits a bounded time for gRPC calls in flight, while the member still runs. */
  override drain(): Promise<void> {
    return super.drain(grpcProxyLimits.drainMs);
  }
}

/**
 * Divides the addresses of a member between client ports, which also serve gRPC, and the member
 * itself. If peers share an address with clients, they connect through the client port as well.
 * Client ports reach the member by its peer port on loopback, or else by a random port.
 */
export async function divideListeners({
  clientListeners,
  peerListeners,
  grpc,
  variables,
}: {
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
  const clientPorts = clients.map((listener) => new ClientPort(listener, port, variables));
  return { clientPorts, listeners };
}

/** Whether the gateway must process each request itself, to check its headers or to log it. */
function needsGateway(environment: Readonly<Record<string, string | undefined>>): boolean {
  const { ETCD_CORS: cors, ETCD_HOST_WHITELIST: hosts, EDGETCD_ACCESS_LOG: log } = environment;
  const isEvery = (list: string | undefined): boolean => !list || list === '*';
  return !isEvery(cors) || !isEvery(hosts) || !(!log || log === 'off' || log === 'errors');
}
