import type { CallContext } from '../../../shared/api/call.ts';
import { AT_ROOT_HEADER } from '../../../shared/api/clusters/url.ts';
import { CLUSTER_METADATA } from '../../../shared/api/grpc_metadata.ts';
import { methodOf } from '../../../shared/api/methods.ts';
import { SESSION_PATH } from '../../../shared/api/session/methods.ts';
import { isGrpcWeb } from '../http/call_context.ts';
import { baseOf, requestQuery } from '../http/path.ts';
import type { Deployment } from '../members/deployment.ts';

const HOST = /^([\w.-]{1,253}|\[[\da-f:.]{2,45}\])(:\d{1,5})?$/i;
const STATED_PATH = /^base=((?:\/[\w.~%-]+){1,16})$/;

/**
 * The URL at which the caller has reached the cluster. The headers of a proxy need no trust,
 * because only this caller gets the URL back.
 */
export function clientUrlOf(request: Request, site: Deployment): string {
  const { url, headers } = request;
  // A router may have removed the start of the path, which then only the client knows.
  const path =
    STATED_PATH.exec(requestQuery(request))?.[1] ?? (baseOf(request) || (site.path ?? ''));
  const forwarded = (name: string, form: RegExp) =>
    form.exec(headers.get(`x-forwarded-${name}`)?.split(',')[0]?.trim() ?? '')?.[0];
  const { protocol, host } = new URL(url);
  const scheme = forwarded('proto', /^https?$/) ?? protocol.slice(0, -1);
  const proxy = forwarded('host', HOST);
  if (isGrpcWeb(headers)) {
    // etcd's Go client knows no default port, and dials no path.
    const port = /:\d+$/.test(proxy ?? host) ? '' : scheme === 'https' ? ':443' : ':80';
    return `${scheme}://${proxy ?? host}${port}${headers.has(CLUSTER_METADATA) ? '' : path}`;
  }
  return `${scheme}://${proxy ?? host}${proxy && headers.has(AT_ROOT_HEADER) ? '' : path}`;
}

/** Adds that URL to the context if a response at this path may list the members. */
export function withClientUrl(
  context: CallContext,
  request: Request,
  site: Deployment,
  path: string,
): CallContext {
  const mayList = path === SESSION_PATH || methodOf(path)?.service === 'etcdserverpb.Cluster';
  return mayList ? { ...context, clientUrl: clientUrlOf(request, site) } : context;
}
