import { isPeerUrl } from '../../api/placement/peer_url.ts';
import { defaults } from '../../config.ts';
import { type EnvReader, SettingsError } from '../../lib/env_reader.ts';
import { hintOf } from '../../lib/values.ts';

/** The variables for founders that find each other without ETCD_INITIAL_CLUSTER. */
export interface BootstrapEnv {
  readonly ETCD_DISCOVERY?: string;
  readonly ETCD_DISCOVERY_SRV?: string;
  readonly ETCD_DISCOVERY_SRV_NAME?: string;
  readonly ETCD_INITIAL_ADVERTISE_PEER_URLS?: string;
  readonly EDGETCD_DNS_OVER_HTTPS?: string;
}

/** How a member finds the other founders of its cluster. */
export type Bootstrap =
  /** By a directory of etcd's v2 API, in which each founder registers. */
  | { readonly kind: 'discovery'; readonly url: string }
  /** By DNS: `_etcd-server-ssl<suffix>._tcp.<domain>` and `_etcd-server<suffix>._tcp.<domain>`. */
  | {
      readonly kind: 'srv';
      readonly domain: string;
      /** Empty, or a dash and the value of ETCD_DISCOVERY_SRV_NAME. */
      readonly suffix: string;
      readonly resolverUrl: string;
    };

type Reader = EnvReader<keyof BootstrapEnv | 'ETCD_INITIAL_CLUSTER'>;

/** Null if ETCD_INITIAL_CLUSTER names the founders, or there is only one. @throws SettingsError */
export function bootstrapConfig(read: Reader): Bootstrap | null {
  const url = read.text('ETCD_DISCOVERY');
  const domain = read.text('ETCD_DISCOVERY_SRV');
  const suffix = read.text('ETCD_DISCOVERY_SRV_NAME');
  const resolverUrl = resolverUrlOf(read);
  const ways = [read.text('ETCD_INITIAL_CLUSTER'), url, domain].filter((way) => way !== null);
  if (ways.length > 1) {
    throw new SettingsError(
      'multiple discovery or bootstrap flags are set. ' +
        'Choose one of "initial-cluster", "discovery" or "discovery-srv"',
    );
  }
  if (domain !== null) {
    if (!isName(domain)) {
      throw new SettingsError(
        `ETCD_DISCOVERY_SRV must be a domain, not "${domain}"${hintOf(domain)}`,
      );
    }
    const ending = suffix === null ? '' : `-${suffix}`;
    if (!isName(`_etcd-server-ssl${ending}`)) {
      throw new SettingsError(
        `ETCD_DISCOVERY_SRV_NAME must be letters, digits and dashes, not "${suffix}"`,
      );
    }
    return { kind: 'srv', domain, suffix: ending, resolverUrl };
  }
  if (suffix !== null) throw new SettingsError('ETCD_DISCOVERY_SRV_NAME needs ETCD_DISCOVERY_SRV');
  if (url === null) return null;
  return { kind: 'discovery', url: discoveryUrl(url) };
}

/** The URL at which peers reach this member, or null if it is not set. @throws SettingsError */
export function advertisedPeerUrl(read: Reader): string | null {
  const text = read.text('ETCD_INITIAL_ADVERTISE_PEER_URLS')?.trim() ?? null;
  if (text === null || isPeerUrl(text)) return text;
  throw new SettingsError(
    `ETCD_INITIAL_ADVERTISE_PEER_URLS must be one URL, as http://10.0.0.1:2380, not "${text}"${hintOf(text)}`,
  );
}

/** The URL exactly as configured: it becomes the cluster token, which all founders must share. */
function discoveryUrl(text: string): string {
  const url = /^https?:\/\//.test(text) && URL.canParse(text) ? new URL(text) : null;
  if (url !== null && url.pathname !== '/' && url.search === '' && url.hash === '') return text;
  throw new SettingsError(
    `ETCD_DISCOVERY must be like https://discovery.example/<token>, not "${text}"${hintOf(text)}`,
  );
}

function resolverUrlOf(read: Reader): string {
  const url = read.text('EDGETCD_DNS_OVER_HTTPS') ?? defaults.dnsOverHttpsUrl;
  if (/^https?:\/\//.test(url) && URL.canParse(url)) return url;
  throw new SettingsError(
    `EDGETCD_DNS_OVER_HTTPS must be a URL like ${defaults.dnsOverHttpsUrl}, not "${url}"`,
  );
}

/** Labels of letters, digits, dashes and underscores: the name becomes part of a DNS query. */
function isName(text: string): boolean {
  return text.length <= 253 && /^[A-Za-z0-9_-]{1,63}(\.[A-Za-z0-9_-]{1,63})*\.?$/.test(text);
}
