import type { Etcd, Presence } from 'edgetcd/client';

/** How long a server stays listed whose machine or network has failed, in seconds. */
const TTL_SECONDS = 10;

/**
 * Lists a server under the name of its service while it runs, and again after an outage of the
 * store. `leave` removes it at once. Without a timeout, a server may start during an outage.
 */
export function register(etcd: Etcd, service: string, url: string): Promise<Presence> {
  return etcd.presence(`services/${service}/${url}`, url, { ttl: TTL_SECONDS, timeoutMs: 0 });
}

/**
 * Reports the servers of a service, at first and after each change.
 * @returns a function that ends the reports
 */
export async function discover(
  etcd: Etcd,
  service: string,
  report: (urls: readonly string[]) => void,
): Promise<() => void> {
  const servers = await etcd.view(`services/${service}/`, { timeoutMs: 0 });
  const changed = () => report(Object.values(servers.getSnapshot().strings()));
  changed();
  return servers.subscribe(changed);
}
