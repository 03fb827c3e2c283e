import { ANONYMOUS } from '../../../shared/api/call.ts';
import { Code, EtcdError } from '../../../shared/api/errors/error.ts';
import { isRebindable, isThisMachine } from '../../../shared/lib/host_name.ts';
import { allowsOrigin } from '../http/cors.ts';
import { rejectHost } from '../http/host_whitelist.ts';
import { PLAIN_PATHS, requestPath } from '../http/path.ts';
import { errorResponse } from '../http/responses.ts';
import type { Deployment } from '../members/deployment.ts';
import { ANYWHERE, callWithFailover } from '../members/member_call.ts';
import type { GatewayEnv } from '../options/gateway_config.ts';

/**
 * What the client sends through a service binding. The name of a page's server could be the same,
 * but then this one would have to listen on port 80.
 */
const BINDING_URL = 'http://etcd/';

/**
 * A cluster on loopback serves every program on its machine, including browsers, which send
 * requests for any page that they show. A page can even read the responses if its host name
 * resolves to 127.0.0.1 after the page was loaded (DNS rebinding). The origin and the host of a
 * request reveal such pages.
 * @returns the error for a page from another site, or null if the request does not come from one
 */
export function complaintAboutPage(request: Request, env: GatewayEnv): string | null {
  const { ETCD_CORS: origins, ETCD_HOST_WHITELIST: hosts } = env;
  const origin = request.headers.get('origin');
  if (origin !== null && !isTrusted(origin, origins, hosts) && !isOwn(origin, request.url)) {
    return (
      `pages of ${origin} may not use this cluster, which asks for no password: ` +
      `ETCD_CORS=${origin} allows them`
    );
  }
  // If ETCD_HOST_WHITELIST is set, the request has already been checked against it.
  const host = hosts || request.url.startsWith(BINDING_URL) ? null : hostOf(request.url);
  if (host === null || !isRebindable(host)) return null;
  return (
    `this cluster listens on loopback and asks for no password, and ${host} is no local name: ` +
    `ETCD_HOST_WHITELIST=localhost,127.0.0.1,${host} allows it`
  );
}

/**
 * Rejects the page unless the members require a login: then it has only the permissions of its
 * user.
 */
export async function refusedPage(
  request: Request,
  complaint: string,
  env: GatewayEnv,
  siteOf: (env: GatewayEnv) => Deployment,
): Promise<Response | null> {
  if (isHarmless(request)) return null;
  const site = siteOf(env);
  if (!site.settings.open || (await requiresLogin(site))) return null;
  return denial(complaint);
}

/**
 * The error for a page that may not use a mount; null if it may. A mount gives its role to every
 * request, so headers of CORS are not enough: a browser sends a write, and opens a WebSocket,
 * before it sees them.
 */
export function refusedAtMount(request: Request, env: GatewayEnv): Response | null {
  const { ETCD_CORS: origins, ETCD_HOST_WHITELIST: hosts } = env;
  const isLoopback = env.EDGETCD_LOOPBACK_ONLY === 'yes';
  if (!isLoopback && !origins) return null;
  const origin = request.headers.get('origin');
  // The Worker may give a request of its own any URL.
  if ((origin === null && !request.headers.has('host')) || isHarmless(request)) return null;
  if (isLoopback) {
    const complaint = complaintAboutPage(request, env);
    if (complaint !== null) return denial(complaint);
    return hosts ? rejectHost(request, hosts) : null;
  }
  if (origin === null || isOwnPage(request) || allowsOrigin(origin, origins ?? '')) return null;
  return denial(`pages of ${origin} may not use this cluster: ETCD_CORS lists those that may`);
}

/** Whether the request comes from no page, or from one of the site that it is sent to. */
export function isOwnPage({ url, headers }: Request): boolean {
  const origin = headers.get('origin');
  if (origin === null) return true;
  // The Worker may have given the request another URL.
  const hosts = [new URL(url).host, headers.get('host')];
  return URL.canParse(origin) && hosts.includes(new URL(origin).host);
}

function denial(complaint: string): Response {
  return errorResponse(new EtcdError(Code.permissionDenied, `edgetcd: ${complaint}`));
}

/** Whether the request is a preflight or a probe, which may use any host name. */
function isHarmless(request: Request): boolean {
  if (request.method === 'OPTIONS') return true;
  const path = requestPath(request);
  return path !== '/metrics' && PLAIN_PATHS.has(path);
}

function isTrusted(origin: string, origins = '', hosts = ''): boolean {
  if (allowsOrigin(origin, origins)) return true;
  if (!URL.canParse(origin)) return false;
  const host = new URL(origin).hostname;
  return isThisMachine(host) || hosts.split(',').some((item) => item.trim() === host);
}

/**
 * Whether the page is from this server, as the console is. The schemes differ behind a proxy that
 * ends TLS.
 */
function isOwn(origin: string, url: string): boolean {
  if (!URL.canParse(origin)) return false;
  const { host, hostname } = new URL(origin);
  return !isRebindable(hostname) && host === new URL(url).host;
}

/** Parsing the URL would cost more than the rest of the check. */
function hostOf(url: string): string {
  const start = url.indexOf('://') + 3;
  const end = url.indexOf('/', start);
  const host = url.slice(start, end < 0 ? undefined : end);
  return host.replace(/:\d+$/, '').toLowerCase();
}

/**
 * Only the members know whether authentication is on. If it is, a member of an earlier release
 * rejects this request, which has no token.
 */
async function requiresLogin({ cluster }: Deployment): Promise<boolean> {
  const anywhere = { ...ANYWHERE, read: true };
  const { status, body } = await callWithFailover(cluster, anywhere, (member) =>
    member.call('/v3/auth/status', '{}', ANONYMOUS),
  );
  if (status >= 500) throw EtcdError.of('noLeader');
  return status !== 200 || (JSON.parse(body) as { enabled?: boolean }).enabled === true;
}
