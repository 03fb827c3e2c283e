import { type Jurisdiction, readPlacement } from '../../shared/api/placement/jurisdiction.ts';
import type { Location } from '../../shared/api/placement/location.ts';
import { nameInUrl } from '../../shared/api/placement/peer_url.ts';
import { defaults } from '../../shared/config.ts';
import { must } from '../../shared/lib/assert.ts';
import { type EnvReader, SettingsError } from '../../shared/lib/env_reader.ts';
import { readPairs } from '../../shared/lib/pairs.ts';
import { hintOf } from '../../shared/lib/values.ts';
import {
  advertisedPeerUrl,
  type Bootstrap,
  type BootstrapEnv,
  bootstrapConfig,
  discoveryToken,
} from './bootstrap_config.ts';

/** The variables that define the members of the cluster, under etcd's own names. */
export interface ClusterEnv extends BootstrapEnv {
  readonly ETCD_NAME?: string;
  readonly ETCD_INITIAL_CLUSTER?: string;
  readonly ETCD_INITIAL_CLUSTER_STATE?: string;
  readonly ETCD_INITIAL_CLUSTER_TOKEN?: string;
  readonly ETCD_STRICT_RECONFIG_CHECK?: string;
  readonly ETCD_LOCATION_HINTS?: string;
  readonly EDGETCD_JURISDICTION?: string;
  /**
   * The members' URLs when the cluster was founded, if they have changed since: the ids derive from
   * them.
   */
  readonly EDGETCD_IDENTITY_CLUSTER?: string;
}

export interface Peer {
  readonly name: string;
  /**
   * `do://name` for a member of the same deployment, otherwise the URL of the peer's deployment.
   */
  readonly url: string;
}

/** The members in a member's settings, and how it uses them at its first start. */
export interface ClusterConfig {
  readonly self: Peer;
  readonly members: readonly Peer[];
  /** Names and URLs from which the ids derive. */
  readonly identity: readonly Peer[];
  /** Current URLs of members, which override those that the cluster has on record. */
  readonly addresses: readonly Peer[];
  /** Where the platform should create the members of this deployment. */
  readonly locations: ReadonlyMap<string, Location>;
  /** Where the platform keeps the members of this deployment; null: anywhere. */
  readonly jurisdiction: Jurisdiction | null;
  /** The deployment has this one member: its gateway knows no others. */
  readonly isFederated: boolean;
  readonly clusterToken: string;
  /**
   * Null if `members` is complete. Otherwise it has only this member until the others are found.
   */
  readonly bootstrap: Bootstrap | null;
  /**
   * The cluster exists: the member learns its id from the others instead of founding the cluster.
   */
  readonly joining: boolean;
  /** Whether members reject a change of the membership that could cost the quorum. */
  readonly strictReconfigCheck: boolean;
}

/** @throws SettingsError */
export function clusterConfig(name: string, read: EnvReader<keyof ClusterEnv>): ClusterConfig {
  const bootstrap = read.attempt(() => bootstrapConfig(read));
  const advertised = read.attempt(() => advertisedPeerUrl(read));
  const text = read.text('ETCD_INITIAL_CLUSTER') ?? `${name}=${advertised ?? `do://${name}`}`;
  const members = read.attempt(() => membersOf(text)) ?? [];
  const origin = read.text('EDGETCD_IDENTITY_CLUSTER');
  const identity =
    origin === null
      ? members
      : (read.attempt(() => peersOf('EDGETCD_IDENTITY_CLUSTER', origin)) ?? []);
  const state = read.choice('ETCD_INITIAL_CLUSTER_STATE', ['new', 'existing'], 'new');
  const placement = readPlacement(read);
  const strictReconfigCheck = read.flag('ETCD_STRICT_RECONFIG_CHECK', true);
  // The checks below compare settings, so each setting must be valid first.
  read.check();
  if (origin !== null && bootstrap !== null) {
    throw new SettingsError('EDGETCD_IDENTITY_CLUSTER needs ETCD_INITIAL_CLUSTER');
  }
  if (bootstrap !== null) checkBootstrap(bootstrap, { advertised, state });
  const isNamed = members.some((peer) => peer.name === name);
  // A member of this deployment that is not in the list was added later, without new variables.
  const isAdded = !isNamed && name !== '' && members.every(({ url }) => nameInUrl(url) !== '');
  if (!isNamed && !isAdded) {
    throw new SettingsError(
      `couldn't find local name "${name}" in the initial cluster configuration: ` +
        `ETCD_NAME must be one of ${members.map((peer) => peer.name).join(', ')}`,
    );
  }
  const named = members.find((peer) => peer.name === name);
  const self = isAdded ? { name, url: `do://${name}` } : must(named, 'the member is named');
  checkAdvertised(self, advertised);
  const joining = isAdded || state === 'existing';
  if (!joining) checkNamed(members, identity);
  const token = read.text('ETCD_INITIAL_CLUSTER_TOKEN') ?? defaults.clusterToken;
  return {
    self,
    members,
    identity,
    addresses: origin === null ? [] : members,
    ...placement,
    isFederated: read.text('ETCD_NAME') !== null,
    clusterToken: discoveryToken(bootstrap) ?? token,
    bootstrap,
    joining,
    strictReconfigCheck,
  };
}

function checkBootstrap(
  { kind }: Bootstrap,
  { advertised, state }: { readonly advertised: string | null; readonly state: string },
): void {
  if (advertised === null || nameInUrl(advertised) !== '') {
    throw new SettingsError(
      'ETCD_INITIAL_ADVERTISE_PEER_URLS is not set: peers must learn where this member is',
    );
  }
  if (kind !== 'srv' && state === 'existing') {
    throw new SettingsError(
      'discovery URL should not be set when joining existing initial cluster',
    );
  }
}

/** Rejects a URL in the list that differs from the advertised one: peers could not connect. */
function checkAdvertised({ name, url }: Peer, advertised: string | null): void {
  if (advertised === null || advertised === url) return;
  throw new SettingsError(
    `--initial-cluster has ${name}=${url} but missing from ` +
      `--initial-advertise-peer-urls=${advertised}`,
  );
}

function membersOf(text: string): Peer[] {
  const members = peersOf('ETCD_INITIAL_CLUSTER', text);
  const wrong = members.filter(({ name, url }) => nameInUrl(url) !== name && !isHttpUrl(url));
  if (wrong.length === 0) return members;
  throw new SettingsError(
    ...wrong.map(
      ({ name, url }) =>
        `ETCD_INITIAL_CLUSTER: ${name}=${url} is neither ${name}=do://${name} nor an http(s) URL${hintOf(text)}`,
    ),
  );
}

function isHttpUrl(url: string): boolean {
  return /^https?:\/\/[^"']+$/.test(url) && URL.canParse(url);
}

function checkNamed(members: readonly Peer[], identity: readonly Peer[]): void {
  const without = members.filter(({ name }) => !identity.some((peer) => peer.name === name));
  if (without.length === 0) return;
  const names = without.map(({ name }) => name).join(', ');
  throw new SettingsError(`EDGETCD_IDENTITY_CLUSTER does not name ${names}`);
}

/** Rejects a URL that occurs twice: ids derive from URLs, and one voter would count as two. */
function peersOf(variable: string, text: string): Peer[] {
  const pairs = readPairs(text);
  if (typeof pairs === 'string') {
    throw new SettingsError(
      `${variable} must be a list like m1=http://10.0.0.1:2380,m2=http://10.0.0.2:2380, ` +
        `not "${text}": ${pairs}${hintOf(text)}`,
    );
  }
  const owners = new Map<string, string>();
  for (const [name, url] of pairs) {
    const owner = owners.get(url);
    if (owner !== undefined) {
      throw new SettingsError(`${variable}: ${owner} and ${name} have the same URL, ${url}`);
    }
    owners.set(url, name);
  }
  return pairs.map(([name, url]) => ({ name, url }));
}
