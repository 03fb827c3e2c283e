import type { RestrictedPort } from '../../../shared/api/member_port.ts';
import { HEALTH_PATHS } from '../../../shared/metrics/health.ts';
import { requestPath } from './path.ts';
import { textError } from './responses.ts';

/** What etcd serves on these ports. Neither checks the certificates of clients. */
const PATHS: Readonly<Record<Exclude<RestrictedPort, 'loopback'>, ReadonlySet<string>>> = {
  peers: new Set(['/raft', '/members', '/version']),
  metrics: new Set(['/metrics', ...HEALTH_PATHS]),
};

/** The error for a path that the port does not serve; null if it does. */
export function rejectAtPort(request: Request, port: string): Response | null {
  if (port === 'loopback') return null;
  const isServed =
    Object.hasOwn(PATHS, port) && PATHS[port as keyof typeof PATHS].has(requestPath(request));
  return isServed ? null : textError(404, '404 page not found');
}

export function isForPeers(request: Request): boolean {
  return PATHS.peers.has(requestPath(request));
}
