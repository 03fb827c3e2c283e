import { isPeerUrl } from '../../shared/api/placement/peer_url.ts';
import { defaults } from '../../shared/config.ts';
import { type EnvReader, SettingsError } from '../../shared/lib/env_reader.ts';
import { hintOf } from '../../shared/lib/values.ts';

/** The variables for founders that find each other without ETCD_INITIAL_CLUSTER. */
export interface BootstrapEnv {
  readonly ETCD_DISCOVERY?: string;
  readonly ETCD_DISCOVERY_ENDPOINTS?: string;
  readonly ETCD_DISCOVERY_TOKEN?: string;
  readonly ETCD_DISCOVERY_USER?: string;
  readonly ETCD_DISCOVERY_PASSWORD?: string;
  readonly ETCD_DISCOVERY_INSECURE_TRANSPORT?: string;
  readonly ETCD_DISCOVERY_SRV?: string;
  readonly ETCD_DISCOVERY_SRV_NAME?: string;
  readonly ETCD_INITIAL_ADVERTISE_PEER_URLS?: string;
  readonly EDGETCD_DNS_OVER_HTTPS?: string;
}

/** Discovery by keys of etcd's v3 API, the only service that etcd 3.7 has. */
export interface V3Discovery {
  readonly kind: 'v3';
  /** URLs without a slash at the end. */
  readonly endpoints: readonly string[];
  readonly token: string;
  readonly login: { readonly name: string; readonly password: string } | null;
}

/** How a member finds the other founders of its cluster. */
export type Bootstrap =
  /** By a directory of etcd's v2 API, in which each founder registers. */
  | { readonly kind: 'discovery'; readonly url: string }
  | V3Discovery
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
  const v3 = v3Discovery(read);
  const ways = [read.text('ETCD_INITIAL_CLUSTER'), url, v3, domain].filter((way) => way !== null);
  if (ways.length > 1) {
    throw new SettingsError(
      'multiple discovery or bootstrap flags are set. ' +
        'Choose one of "initial-cluster", "discovery", "discovery-endpoints" or "discovery-srv"',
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
  return url === null ? v3 : { kind: 'discovery', url: discoveryUrl(url) };
}

/** As in etcd, the URL or the token of a discovery service is also the token of the cluster. */
export function discoveryToken(bootstrap: Bootstrap | null): string | null {
  if (bootstrap?.kind === 'discovery') return bootstrap.url;
  return bootstrap?.kind === 'v3' ? bootstrap.token : null;
}

/** @throws SettingsError */
function v3Discovery(read: Reader): V3Discovery | null {
  const list = read.text('ETCD_DISCOVERY_ENDPOINTS');
  const token = read.text('ETCD_DISCOVERY_TOKEN');
  const login = loginOf(read);
  const scheme = read.flag('ETCD_DISCOVERY_INSECURE_TRANSPORT', true) ? 'http' : 'https';
  if (list === null && token === null && login === null) return null;
  if (list === null || token === null) {
    throw new SettingsError('both ETCD_DISCOVERY_TOKEN and ETCD_DISCOVERY_ENDPOINTS must be set');
  }
  const endpoints = list.split(',').map((item) => {
    const url = item.includes('://') ? item.trim() : `${scheme}://${item.trim()}`;
    if (/^https?:\/\/[^\s"'?#@]+$/.test(url) && URL.canParse(url)) return url.replace(/\/+$/, '');
    throw new SettingsError(
      `ETCD_DISCOVERY_ENDPOINTS must be a list like http://10.0.0.9:2379, not "${list}"${hintOf(list)}`,
    );
  });
  return { kind: 'v3', endpoints, token, login };
}

/** etcd would ask for a missing password at the terminal. @throws SettingsError */
function loginOf(read: Reader): V3Discovery['login'] {
  const user = read.text('ETCD_DISCOVERY_USER');
  const given = read.text('ETCD_DISCOVERY_PASSWORD');
  if (user === null && given === null) return null;
  if (user !== null && given !== null) return { name: user, password: given };
  const [, name, password] = /^([^:]+):(.+)$/s.exec(user ?? '') ?? [];
  if (name !== undefined && password !== undefined) return { name, password };
  throw new SettingsError(
    'ETCD_DISCOVERY_USER must be name:password, or a name beside ETCD_DISCOVERY_PASSWORD',
  );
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
