import { limits } from '../../../shared/config.ts';
import { SettingsError } from '../../../shared/lib/env_reader.ts';
import { messageOf } from '../../../shared/lib/error.ts';
import type { Bootstrap } from '../../settings/bootstrap_config.ts';
import type { Peer } from '../../settings/cluster_config.ts';
import type { Resolver, SrvRecord } from './resolver.ts';

export type SrvBootstrap = Extract<Bootstrap, { kind: 'srv' }>;

/** A founder according to one SRV record. */
interface Candidate extends SrvRecord {
  readonly scheme: 'http' | 'https';
  readonly service: string;
  /** Host and port, as in its URL. */
  readonly hostPort: string;
}

/**
 * Finds the founders by DNS, like etcd's --discovery-srv: first the https records, then the http
 * ones. This member is the record that leads to its own peer URL. The others have no names yet:
 * each etcd member numbers them in its own way, but here all founders must start with equal states.
 *
 * Resolves to the founders, or to the reason why DNS does not name them yet.
 * @throws SettingsError when the records contradict the member's settings
 */
export async function foundersByDns(
  { domain, suffix }: SrvBootstrap,
  self: Peer,
  resolver: Resolver,
): Promise<{ readonly self: Peer; readonly members: readonly Peer[] } | string> {
  const found: Candidate[] = [];
  const failures: string[] = [];
  for (const scheme of ['https', 'http'] as const) {
    const service = `etcd-server${scheme === 'https' ? '-ssl' : ''}${suffix}`;
    try {
      const records = await resolver.srv(`_${service}._tcp.${domain}`);
      if (records.length === 0) throw new Error('no such host');
      found.push(...records.map((record) => candidateOf(record, scheme, service)));
    } catch (error) {
      failures.push(`error querying DNS SRV records for _${service} ${messageOf(error)}`);
    }
  }
  // Usually only one kind of record exists, so the failure of the other does not matter.
  if (found.length === 0) return `too many errors querying DNS SRV records: ${failures.join(',')}`;
  if (found.length > limits.foundersMax) {
    throw new SettingsError(`DNS names ${found.length} founders, more than ${limits.foundersMax}`);
  }
  const own = await ownRecord(found, self.url, resolver);
  if (typeof own === 'string') return own;
  if (own.length !== 1) {
    throw new SettingsError(`cannot find local etcd member "${self.name}" in SRV records`);
  }
  const [{ scheme, service, hostPort } = { scheme: '', service: '', hostPort: '' }] = own;
  if (new URL(self.url).protocol !== `${scheme}:`) {
    throw new SettingsError(
      `bootstrap at ${scheme}://${hostPort} from DNS for ${service} has scheme mismatch with ` +
        `expected peer ${self.url}`,
    );
  }
  const urls = [...new Set(found.map((each) => `${each.scheme}://${each.hostPort}`))].sort();
  return {
    self: { name: self.name, url: `${scheme}://${hostPort}` },
    members: urls.map((url) => ({ name: '', url })),
  };
}

function candidateOf(record: SrvRecord, scheme: Candidate['scheme'], service: string): Candidate {
  const host = record.target.includes(':') ? `[${record.target}]` : record.target;
  return { ...record, scheme, service, hostPort: `${host}:${record.port}` };
}

/**
 * Returns the records that lead to this member: by its exact host and port, or else by one of its
 * addresses. The host comes first, because members behind the same proxies share their addresses.
 * Returns the reason if the addresses are not known yet.
 */
async function ownRecord(
  found: readonly Candidate[],
  url: string,
  resolver: Resolver,
): Promise<readonly Candidate[] | string> {
  const { hostname, port: text, protocol } = new URL(url);
  const port = Number(text || (protocol === 'https:' ? 443 : 80));
  const host = hostname.replace(/^\[|\]$/g, '').toLowerCase();
  const samePort = found.filter((each) => each.port === port);
  const named = samePort.filter(({ target }) => target.toLowerCase() === host);
  if (named.length > 0) return named;
  try {
    const own = new Set(await resolver.addresses(host));
    const matching: Candidate[] = [];
    for (const each of samePort) {
      const addresses = await resolver.addresses(each.target);
      if (addresses.some((address) => own.has(address))) matching.push(each);
    }
    return matching;
  } catch (error) {
    return messageOf(error);
  }
}
