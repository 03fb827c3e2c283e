import { bothFamilies } from '../../node/common/bind.ts';
import { Console } from '../../node/common/console.ts';
import { countBuffersAsObjects } from '../../node/common/external_memory.ts';
import { reachableHost, urlOf } from '../../node/common/listen_url.ts';
import { notifyReady, stopSignal, untilStopped } from '../../node/common/service.ts';
import { type Dial, dialer, FixedEndpoints } from '../../node/front/endpoints.ts';
import { HttpServer } from '../../node/front/http_server.ts';
import { Port } from '../../node/front/port.ts';
import { SessionPool } from '../../node/front/session_pool.ts';
import { GrpcProxy, type GrpcProxyOptions } from '../../node/grpc/grpc_proxy.ts';
import { httpEndpoints, pageOf } from '../../node/grpc/http_endpoints.ts';
import { NamedUpstream, namedUpstreams } from '../../node/grpc/named_upstream.ts';
import { TlsContext } from '../../node/tls/tls_context.ts';
import { deploymentUrl, isClusterUrl } from '../../shared/api/clusters/url.ts';
import { grpcProxyLimits } from '../../shared/config/node/bridge.ts';
import type { Commands, LocalCommand } from '../command.ts';
import { GRPC_PROXY, readProxyCommandLine } from './grpc_proxy_options.ts';

export const commands: Commands<LocalCommand> = { 'grpc-proxy': { ...GRPC_PROXY, run } };

/** Runs a gRPC proxy for a cluster until a signal. */
async function run(argv: readonly string[]): Promise<void> {
  const options = readProxyCommandLine(argv);
  const { host, port } = options;
  const console = new Console('info');
  const stop = stopSignal(console);
  countBuffersAsObjects();
  const around = {
    hosts: [reachableHost(host), 'localhost'],
    warn: (text: string) => console.warning(text),
  };
  const tls = options.tls && (await TlsContext.open(options.tls, around));
  const dial = dialer(await TlsContext.open(options.clusterTls, around));
  const endpoints = new FixedEndpoints(options.endpoints, dial);
  const metrics = (): string => grpc.metrics.render(front.connectionCount);
  const http = new HttpServer(httpEndpoints(endpoints, metrics));
  const grpc = new GrpcProxy({
    ...upstreamsOf(options.endpoints, new SessionPool(endpoints), dial),
    writeBytesMax: grpcProxyLimits.writeBytesMax,
    listedUrl: (callers) =>
      options.advertisedUrl ?? callers ?? urlOf({ host, port, isTls: tls !== null }),
    pages: () => http,
    isHealthy: async () => (await pageOf(endpoints, '/health')).status === 200,
  });
  const front = new Port(http, grpc);
  const bound = await bothFamilies([{ host, port }]);
  await front.listen(bound({ host, port }), tls);
  console.line(`gRPC at ${host}:${port}, for ${options.endpoints.join(', ')}`);
  void notifyReady(console);
  await untilStopped(stop);
  await front.drain(grpcProxyLimits.drainMs);
  front.close();
}

/**
 * The bridge of a named cluster serves only this one, and that of a deployment all of its clusters.
 * @param upstream relays calls to the URLs
 */
function upstreamsOf(
  urls: readonly string[],
  upstream: SessionPool,
  dial: Dial,
): Pick<GrpcProxyOptions, 'upstream' | 'named' | 'isNamed'> {
  if (!urls.some(isClusterUrl)) return { upstream, named: namedUpstreams(urls, upstream, dial) };
  const deployment = new SessionPool(new FixedEndpoints(urls.map(deploymentUrl), dial));
  return { upstream: new NamedUpstream(upstream, deployment), isNamed: true };
}
