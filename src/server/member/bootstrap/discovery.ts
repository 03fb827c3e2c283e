import { isPeerUrl } from '../../../shared/api/placement/peer_url.ts';
import { limits } from '../../../shared/config.ts';
import { SettingsError } from '../../../shared/lib/env_reader.ts';
import type { Peer } from '../../settings/cluster_config.ts';
import { requireSecret } from '../../settings/member_config.ts';
import type { JoinEnvironment } from './join_environment.ts';
import { type Registration, type Registry, Unreachable } from './registry.ts';

/** The content of a registry. */
interface Founders {
  readonly size: number;
  /** In the order of their registration, at most `size`. */
  readonly founders: readonly Registration[];
  readonly index: number;
}

/** The token under which the member began to register, possibly in an earlier instance. */
const REGISTERING_ROW = 'registering';

/**
 * Finds the founders of a cluster by a discovery service, with etcd's sequence of requests: check
 * for a free place, register, check again, wait for the others. The first members to register
 * become the founders.
 * @param id the member id, under which the member registers
 * @throws SettingsError with etcd's message when retrying cannot help
 */
export async function foundersByDiscovery(
  registry: Registry,
  self: Peer,
  id: string,
  env: JoinEnvironment,
): Promise<readonly Peer[]> {
  const bootstrap = new DiscoveryBootstrap(registry, self, id, env);
  const { size } = await bootstrap.readRegistry();
  if (size > 1) requireSecret(env.settings.peerSecret);
  await bootstrap.register();
  return bootstrap.waitForFounders();
}

class DiscoveryBootstrap {
  readonly #registry: Registry;
  readonly #value: string;
  readonly #id: string;
  readonly #env: JoinEnvironment;

  constructor(registry: Registry, self: Peer, id: string, env: JoinEnvironment) {
    this.#registry = registry;
    this.#value = `${self.name}=${self.url}`;
    this.#id = id;
    this.#env = env;
  }

  /** Reads the registry. @throws SettingsError when other members have taken all places */
  readRegistry(): Promise<Founders> {
    return this.#retry(async () => {
      const size = sizeOf(await this.#registry.size());
      const { all, index } = await this.#registry.list();
      const founders = all.toSorted((a, b) => a.createdIndex - b.createdIndex).slice(0, size);
      const isFounder = founders.some(({ name }) => name === this.#id);
      if (founders.length === size && !isFounder)
        throw new SettingsError('discovery: cluster is full');
      return { size, founders, index };
    });
  }

  /**
   * Registers the member. If its id is already registered, the entry is its own if the member began
   * to register before, and a response or the instance was lost. Otherwise the entry belongs to
   * another member, or this member has lost its data: both are rejected, as in etcd.
   */
  async register(): Promise<void> {
    const registry = this.#registry;
    const { meta } = this.#env;
    let mayBeRegistered = meta.text(REGISTERING_ROW) === registry.token;
    meta.set(REGISTERING_ROW, registry.token);
    await this.#env.sync();
    const own = await this.#retry(async () => {
      const created = await registry.create(this.#id, this.#value).catch((error: unknown) => {
        if (error instanceof Unreachable) mayBeRegistered = true;
        throw error;
      });
      if (created !== null) return created;
      const found = await registry.get(this.#id);
      if (mayBeRegistered && found.value === this.#value) return found;
      throw new SettingsError('discovery: found duplicate id');
    });
    await registry.confirm?.(own);
  }

  /** Waits until all places are taken. */
  async waitForFounders(): Promise<readonly Peer[]> {
    let { size, founders, index } = await this.readRegistry();
    while (founders.length < size) {
      this.#env.reportWaiting(
        `waiting for ${size - founders.length} more to register with the discovery service`,
      );
      const next = await this.#registry.next?.(index);
      if (next) {
        founders = [...founders, next];
        index = next.createdIndex;
      } else {
        await this.#env.sleep(limits.discoveryRetryMs);
        ({ size, founders, index } = await this.readRegistry());
      }
    }
    return peersOf(founders);
  }

  /** Repeats a request until the service responds, with growing delays. */
  async #retry<T>(request: () => Promise<T>): Promise<T> {
    let ms: number = limits.discoveryRetryMs;
    for (;;) {
      try {
        return await request();
      } catch (error) {
        if (!(error instanceof Unreachable)) throw error;
        this.#env.reportWaiting(`waiting for the discovery service: ${error.message}`);
        await this.#env.sleep(ms);
        ms = Math.min(2 * ms, limits.discoveryRetryMsMax);
      }
    }
  }
}

function sizeOf(value: string): number {
  const size = Number(value);
  if (/^\d+$/.test(value) && size >= 1 && size <= limits.foundersMax) return size;
  throw new SettingsError('discovery: size key is bad');
}

/** @throws SettingsError when the founders cannot form a cluster */
function peersOf(founders: readonly Registration[]): readonly Peer[] {
  const peers = founders.map(({ value }) => {
    const [, name, url] = /^([^=\s,]+)=(\S+)$/.exec(value) ?? [];
    // etcd allows several URLs per member, but the ids here derive from a single one.
    if (name === undefined || url === undefined || !isPeerUrl(url)) {
      throw new SettingsError('discovery: peer URL is invalid');
    }
    return { name, url };
  });
  if (new Set(peers.map(({ name }) => name)).size < peers.length) {
    throw new SettingsError('discovery: found duplicate name');
  }
  if (new Set(peers.map(({ url }) => url)).size < peers.length) {
    throw new SettingsError('discovery: found duplicate URL');
  }
  return peers;
}
