import { V2Registry } from '../../server/member/bootstrap/v2_registry.ts';
import { proxyLimits } from '../../shared/config/node/proxy.ts';
import type { Lookup } from '../supervisor/system_resolver.ts';
import { type MemberList, originOf, type Search } from './member_list.ts';

/** The DNS name of a cluster, from --discovery-srv and --discovery-srv-name. */
export interface SrvName {
  readonly domain: string;
  /** The end of the service name after `etcd-server` or `etcd-server-ssl`, or empty. */
  readonly suffix: string;
}

/** Where the search for the cluster begins. */
export type Start =
  /** Client URLs of members or of a deployment, from --endpoints. */
  | { readonly kind: 'clients'; readonly urls: readonly string[] }
  /** Peer URLs of members, from --initial-cluster. */
  | { readonly kind: 'peers'; readonly urls: readonly string[] }
  /** The URL at which members have registered their peer URLs, from --discovery. */
  | { readonly kind: 'token'; readonly url: string }
  /** A DNS name whose records contain peer URLs. */
  | { readonly kind: 'srv'; readonly name: SrvName };

/** The requests of the search, which tests replace. */
export interface Lookups {
  readonly list: (url: string, search: Search) => Promise<MemberList | null>;
  /** Returns the peer URLs from DNS. */
  readonly resolve: (name: SrvName) => Promise<readonly string[]>;
}

/**
 * Finds the members' client URLs. Each search begins with the members that the last one found, so
 * that a proxy survives the replacement of all its initial members.
 */
export class MemberDiscovery {
  readonly #start: Start;
  readonly #lookups: Lookups;
  /** The last list from a member. */
  #known: MemberList | null = null;

  constructor(start: Start, lookups: Lookups) {
    this.#start = start;
    this.#lookups = lookups;
  }

  /**
   * The URLs for requests, without duplicates. Without --endpoints, empty until a member responds.
   */
  async find(): Promise<readonly string[]> {
    const list = await this.#ask();
    if (list !== null) this.#known = list;
    // The URLs of --endpoints always count: those that members advertise may lead elsewhere from
    // the proxy's network.
    const named = this.#start.kind === 'clients' ? this.#start.urls : [];
    const urls = [...(this.#known?.clientUrls ?? []), ...named];
    return [...new Set(urls)].slice(0, proxyLimits.endpointsMax);
  }

  /** Returns the first list from a member of this cluster. */
  async #ask(): Promise<MemberList | null> {
    // The members advertise URLs without the path that leads to their cluster.
    if (this.#start.kind === 'clients' && this.#start.urls.some(hasPath)) return null;
    const search = this.#start.kind === 'clients' ? 'clients' : 'peers';
    const known = this.#known;
    const now = search === 'clients' ? known?.clientUrls : known?.peerUrls;
    const list = await this.#firstList(now ?? [], search);
    if (list !== null) return list;
    // Only now, so that a running proxy does not depend on DNS or the discovery service.
    const named = (await this.#named()).filter((url) => !now?.includes(url));
    return this.#firstList(named, search);
  }

  async #firstList(urls: readonly string[], search: Search): Promise<MemberList | null> {
    for (const url of new Set(urls)) {
      const list = await this.#lookups.list(url, search);
      if (list !== null && this.#isSameCluster(list) && list.peerUrls.length > 0) return list;
    }
    return null;
  }

  async #named(): Promise<readonly string[]> {
    const start = this.#start;
    if (start.kind === 'token') return peersByToken(start.url);
    return start.kind === 'srv' ? this.#lookups.resolve(start.name) : start.urls;
  }

  /** Another cluster may have taken over an address. */
  #isSameCluster({ clusterId }: MemberList): boolean {
    const known = this.#known?.clusterId ?? null;
    return known === null || clusterId === null || known === clusterId;
  }
}

function hasPath(url: string): boolean {
  return new URL(url).pathname !== '/';
}

/** The peer URLs that members have registered, oldest first; none if the service does not say. */
export async function peersByToken(
  url: string,
  send: (url: string, init: RequestInit) => Promise<Response> = fetch,
): Promise<readonly string[]> {
  const registry = new V2Registry(url, (to, init, ms) =>
    send(to, { ...init, signal: AbortSignal.timeout(ms) }),
  );
  const listed = await registry.list().catch(() => null);
  const nodes = (listed?.all ?? []).sort((a, b) => a.createdIndex - b.createdIndex);
  // Each value is a list of name=url, in which the name may repeat.
  const pairs = nodes.flatMap(({ value }) => value.split(','));
  return pairs.flatMap((pair) => originOf(pair.slice(pair.indexOf('=') + 1)) ?? []);
}

/** The members' current peer URLs in DNS: https before http, as in etcd. */
export async function peersByDns(
  { domain, suffix }: SrvName,
  lookup: Lookup,
): Promise<readonly string[]> {
  const urls = await Promise.all(
    (['https', 'http'] as const).map(async (scheme) => {
      const service = ['etcd-server', scheme === 'https' ? 'ssl' : '', suffix];
      const name = `_${service.filter((part) => part !== '').join('-')}._tcp.${domain}`;
      // Most clusters have only one of the two kinds of record.
      const records = await lookup(name, 'SRV').catch(() => []);
      return records.flatMap((record) => urlOf(record, scheme) ?? []);
    }),
  );
  return urls.flat();
}

/** @param record `priority weight port target` */
function urlOf(record: string, scheme: string): string | null {
  const [, , port, target] = record.split(' ');
  if (port === undefined || !target) return null;
  return `${scheme}://${target.replace(/\.$/, '')}:${port}`;
}
