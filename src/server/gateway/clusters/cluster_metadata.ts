import { Code, EtcdError } from '../../../shared/api/errors/error.ts';
import { CLUSTER_METADATA } from '../../../shared/api/grpc_metadata.ts';
import { isGrpcWeb, rpcOf } from '../http/call_context.ts';
import { below, rawPath, startOfPath } from '../http/path.ts';
import { checkName } from './cluster_access.ts';

/** A gRPC client cannot choose its path, so it names a cluster in its metadata. */

type Serve = () => Response | Promise<Response>;

/** The name in the metadata of a call by gRPC-Web or Connect; null without one. */
function nameIn(request: Request): string | null {
  const name = request.headers.get(CLUSTER_METADATA);
  return name !== null && (isGrpcWeb(request.headers) || rpcOf(request)) ? name : null;
}

/**
 * Serves a call with that metadata as if its path named the cluster, so that it passes the same
 * checks of access. @throws EtcdError
 */
export function byMetadata(request: Request, serve: Serve): Response | Promise<Response> {
  const name = nameIn(request);
  return name === null ? serve() : inCluster(request, name, serve);
}

/**
 * For a door that leads to one cluster: a call for another one must not land there.
 * @param cluster null: the deployment's own @throws EtcdError
 */
export function checkMetadata(request: Request, cluster: string | null): void {
  const name = nameIn(request);
  if (name === null || name === cluster) return;
  const why = `this URL serves a single cluster: leave out the metadata ${CLUSTER_METADATA}`;
  throw new EtcdError(Code.invalidArgument, `edgetcd: ${why}`);
}

async function inCluster(request: Request, name: string, serve: Serve): Promise<Response> {
  // The router decides who may name a scratch cluster.
  const prefix = `/clusters/${checkName(name, true)}`;
  // The path names the cluster too if another gateway has forwarded the call.
  const [, named] = /^\/clusters\/([^/]*)/.exec(rawPath(request)) ?? [];
  if (named !== undefined) checkMetadata(request, named);
  const { url } = request;
  const start = startOfPath(request);
  const show = (value: string) =>
    Object.defineProperty(request, 'url', { value, configurable: true });
  if (named === undefined) show(url.slice(0, start) + prefix + url.slice(start));
  try {
    const response = await serve();
    // As at the bridge: if only the deployment's own users may enter, they log in there.
    const isLogin = rpcOf(request)?.name === 'Authenticate';
    const isRefused = response.status === 401 && !request.bodyUsed;
    return isLogin && isRefused ? await below(request, prefix, serve) : response;
  } finally {
    show(url);
  }
}
