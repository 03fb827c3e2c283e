import { type Address, isLoopback, originOf, urlOf } from '../common/listen_url.ts';
import { type Dial, FixedEndpoints } from '../front/endpoints.ts';
import { MemberHttp } from '../front/member_http.ts';
import { Port } from '../front/port.ts';
import { SessionPool } from '../front/session_pool.ts';
import { GrpcProxy } from '../grpc/grpc_proxy.ts';
import { namedUpstreams } from '../grpc/named_upstream.ts';
import { probeMember } from './probe.ts';

const probeTimeoutMs = 2_000;

/**
 * The client port of a member. Like etcd's, it serves gRPC and HTTP: it translates gRPC itself,
 * sends the most common HTTP calls over sessions, and forwards all other requests to the member.
 * @param listener the address for clients
 * @param dials they connect to the member's own port, and to those of the others in this process
 * @param environment the member's variables; some require the gateway to process every request
 * @param hasGrpc false for an address of --listen-client-http-urls
 */
export function clientPort(
  listener: Address,
  [dial, ...standby]: readonly [Dial, ...Dial[]],
  environment: Readonly<Record<string, string | undefined>>,
  hasGrpc: boolean,
  dataDirectory?: string,
): Port {
  const url = originOf(urlOf({ ...listener, isTls: false }));
  const endpoints = new FixedEndpoints([url], dial, standby);
  const pool = new SessionPool(endpoints);
  const forPages = 'host' in listener && isLoopback(listener.host);
  const fast = needsGateway(environment) ? null : { pool, isLoopback: forPages };
  const http = new MemberHttp(endpoints, fast);
  if (!hasGrpc) {
    const close = (): void => {
      http.close();
      pool.close();
    };
    return new Port({ take: (socket) => http.take(socket), close });
  }
  const grpc = new GrpcProxy({
    upstream: pool,
    dataDirectory,
    named: namedUpstreams([url], pool, dial, standby),
    // Like etcd, the port serves pages by HTTP/2 only with TLS.
    pages: (socket) => ('encrypted' in socket ? http : null),
    isHealthy: async () => (await probeMember(url, probeTimeoutMs, dial)).state === 'ready',
  });
  return new Port(http, grpc);
}

/** Whether the gateway must process each request itself, to check its headers or to log it. */
function needsGateway(environment: Readonly<Record<string, string | undefined>>): boolean {
  const { ETCD_CORS: cors, ETCD_HOST_WHITELIST: hosts, EDGETCD_ACCESS_LOG: log } = environment;
  const isEvery = (list: string | undefined): boolean => !list || list === '*';
  return !isEvery(cors) || !isEvery(hosts) || !(!log || log === 'off' || log === 'errors');
}
