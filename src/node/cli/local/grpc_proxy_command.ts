import { once } from 'node:events';
import { deploymentUrl, isClusterUrl } from '../../../api/clusters/url.ts';
import { countBuffersAsObjects } from '../../common/external_memory.ts';
import { messageOf, StartError } from '../../common/start_error.ts';
import { Endpoints } from '../../front/endpoints.ts';
import { SessionUpstream } from '../../front/session_pool.ts';
import { GrpcProxy, type GrpcProxyOptions } from '../../grpc/grpc_proxy.ts';
import { HttpEndpoints } from '../../grpc/http_endpoints.ts';
import { NamedUpstream, namedUpstreams } from '../../grpc/named_upstream.ts';
import type { Commands, LocalCommand } from '../command.ts';
import { GRPC_PROXY, readProxyCommandLine } from './grpc_proxy_options.ts';

export const commands: Commands<LocalCommand> = { 'grpc-proxy': { ...GRPC_PROXY, run } };

/** Runs a gRPC proxy for a cluster until a signal. */
async function run(argv: readonly string[]): Promise<void> {
  const options = readProxyCommandLine(argv);
  const { host, port, tls } = options;
  countBuffersAsObjects();
  const endpoints = new Endpoints(options.endpoints);
  const httpEndpoints: HttpEndpoints = new HttpEndpoints(endpoints, () => proxy.metrics.render());
  const proxy: GrpcProxy = new GrpcProxy({
    host,
    port,
    tls,
    ...upstreamsOf(options.endpoints, new SessionUpstream(endpoints)),
    http1: (socket) => httpEndpoints.connected(socket),
    pages: (connection) => httpEndpoints.connected(connection),
    isHealthy: () => httpEndpoints.isHealthy(),
  });
  await proxy.listen().catch((error: unknown) => {
    throw new StartError(messageOf(error));
  });
  console.log(`gRPC at ${host}:${port}, for ${options.endpoints.join(', ')}`);
  await Promise.race([once(process, 'SIGINT'), once(process, 'SIGTERM')]);
  await proxy.drain();
  proxy.close();
}

/**
 * The bridge of a named cluster serves only this one, and that of a deployment all of its clusters.
 * @param upstream relays calls to the URLs
 */
function upstreamsOf(
  urls: readonly string[],
  upstream: SessionUpstream,
): Pick<GrpcProxyOptions, 'upstream' | 'named'> {
  if (!urls.some(isClusterUrl)) return { upstream, named: namedUpstreams(urls, upstream) };
  const deployment = new SessionUpstream(new Endpoints(urls.map(deploymentUrl)));
  return { upstream: new NamedUpstream(upstream, deployment) };
}
