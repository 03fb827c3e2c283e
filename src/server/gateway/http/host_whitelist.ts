import { textError } from './responses.ts';

/**
 * etcd's --host-whitelist, which protects against pages that resolve a name of their own to the
 * server's address (DNS rebinding, CVE-2018-5702). Requests for unlisted names get a 421. `*`
 * allows every name.
 * @param list names without ports, as in ETCD_HOST_WHITELIST
 * @returns null if the request is allowed
 */
export function rejectHost(request: Request, list: string): Response | null {
  const names = list.split(',').map((name) => name.trim().toLowerCase());
  const host = new URL(request.url).hostname;
  if (names.includes('*') || names.includes(host)) return null;
  const reason = `${host} is not a name that is served here; ETCD_HOST_WHITELIST lists those that are`;
  return textError(421, reason);
}
