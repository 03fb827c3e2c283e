import type { Bootstrap } from '../../settings/bootstrap_config.ts';
import type { ClusterConfig } from '../../settings/cluster_config.ts';
import type { MemberConfig } from '../../settings/member_config.ts';
import type { MetaTable } from '../../storage/meta_table.ts';
import { memberId } from '../identity.ts';
import { foundersByDiscovery } from './discovery.ts';
import { foundersByDns, type SrvBootstrap } from './dns_srv.ts';
import type { JoinEnvironment } from './join_environment.ts';
import type { Registry } from './registry.ts';
import { DnsOverHttps } from './resolver.ts';
import { V2Registry } from './v2_registry.ts';
import { V3Registry } from './v3_registry.ts';

/** The founders, and the identity of this member among them. */
type Founders = Pick<ClusterConfig, 'self' | 'members'>;

/** The delay before DNS is queried again. */
const DNS_RETRY_MS = 2_000;
const FOUNDERS_ROW = 'founders';

/**
 * Returns the settings with the founders, which it first finds if the settings do not name them. It
 * stores the result: a member that crashes before the cluster is formed must not search or register
 * again.
 * @throws SettingsError with etcd's message when the founders cannot be found
 */
export async function resolveInitialCluster(env: JoinEnvironment): Promise<MemberConfig> {
  const { settings, meta } = env;
  const { bootstrap } = settings;
  if (bootstrap === null) return settings;
  const { self, members } = storedFounders(meta) ?? (await findFounders(bootstrap, env));
  return { ...settings, self, members, identity: members };
}

async function findFounders(bootstrap: Bootstrap, env: JoinEnvironment): Promise<Founders> {
  const founders =
    bootstrap.kind === 'srv'
      ? await findByDns(bootstrap, env)
      : await findByDiscovery(registryOf(bootstrap, env), env);
  env.meta.set(FOUNDERS_ROW, JSON.stringify(founders));
  return founders;
}

function registryOf(bootstrap: Exclude<Bootstrap, SrvBootstrap>, env: JoinEnvironment): Registry {
  if (bootstrap.kind === 'discovery') return new V2Registry(bootstrap.url, env.fetch);
  return new V3Registry(bootstrap, env.discoveryFetch ?? env.fetch);
}

async function findByDiscovery(registry: Registry, env: JoinEnvironment): Promise<Founders> {
  const { self } = env.settings;
  // etcd prints ids without leading zeros.
  const id = (await memberId([self.url], registry.token)).replace(/^0+(?=.)/, '');
  return { self, members: await foundersByDiscovery(registry, self, id, env) };
}

async function findByDns(bootstrap: SrvBootstrap, env: JoinEnvironment): Promise<Founders> {
  const resolver = env.resolver ?? new DnsOverHttps(bootstrap.resolverUrl, env.fetch);
  for (;;) {
    const founders = await foundersByDns(bootstrap, env.settings.self, resolver);
    if (typeof founders !== 'string') return founders;
    env.reportWaiting(`waiting for DNS: ${founders}`);
    await env.sleep(DNS_RETRY_MS);
  }
}

function storedFounders(meta: MetaTable): Founders | null {
  const text = meta.text(FOUNDERS_ROW);
  return text === null ? null : (JSON.parse(text) as Founders);
}
