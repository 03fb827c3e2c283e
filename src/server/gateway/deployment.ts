import type { Admission, LaterTokens } from '../../shared/api/call.ts';
import { RPC_DATE } from '../../shared/config/compatibility.ts';
import { SettingsError } from '../../shared/lib/env_reader.ts';
import { within } from '../../shared/lib/timers.ts';
import { Cluster } from './cluster_members.ts';
import { type GatewayEnv, type Settings, settingsOf } from './gateway_config.ts';
import { ReadCache } from './read_cache.ts';

/** What the gateway knows about its deployment, or about one of its named clusters. */
export interface Deployment {
  readonly settings: Settings;
  readonly cluster: Cluster;
  /** All clusters of a gateway share it. */
  readonly cache: ReadCache;
  /** The rights that the deployment has given the request, instead of those of its token. */
  readonly admission?: Admission;
  /** If the token of the request has given it those rights. */
  readonly laterTokens?: LaterTokens;
  /** The path in front of those of the root, if the URL of the request names the cluster. */
  readonly path?: string;
  /** For a member of a named cluster that may have lost its database: see named_clusters.ts. */
  readonly reinstate?: (member: string) => Promise<boolean>;
}

/** The deployment for one request with these rights. The role root also opens its metrics. */
export function withAdmission(site: Deployment, admission: Admission | null): Deployment {
  if (admission === null) return site;
  return { ...site, admission, settings: { ...site.settings, open: admission.role === 'root' } };
}

/**
 * The deployments by their env. The runtime passes the same env to every request of an isolate, so
 * the settings are parsed once, and the cluster's hints are kept as long.
 */
export class Deployments {
  readonly #sites = new WeakMap<GatewayEnv, Deployment>();
  readonly #cache = new ReadCache({ nowMs: () => Date.now(), within });

  /** @throws SettingsError */
  of(env: GatewayEnv): Deployment {
    const known = this.#sites.get(env);
    if (known !== undefined) return known;
    checkCompatibility();
    const settings = settingsOf(env);
    const site = { settings, cluster: new Cluster(env.MEMBER, settings), cache: this.#cache };
    this.#sites.set(env, site);
    return site;
  }

  /** The same env, but for another deployment. */
  scope(env: GatewayEnv, site: Deployment): GatewayEnv {
    const scoped = Object.create(env) as GatewayEnv;
    this.#sites.set(scoped, site);
    return scoped;
  }
}

/** Without RPC, every call to a member would look like a lost connection. @throws SettingsError */
function checkCompatibility(): void {
  const runtime = globalThis as { Cloudflare?: { compatibilityFlags?: { rpc?: boolean } } };
  if (runtime.Cloudflare?.compatibilityFlags?.rpc !== false) return;
  throw new SettingsError(`edgetcd needs a compatibility_date of ${RPC_DATE} or later`);
}
