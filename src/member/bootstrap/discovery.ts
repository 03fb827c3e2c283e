import { isPeerUrl } from '../../api/placement/peer_url.ts';
import { limits } from '../../config.ts';
import { SettingsError } from '../../lib/env_reader.ts';
import type { Peer } from '../config/cluster_config.ts';
import type { JoinEnvironment } from '../membership/join_environment.ts';
import {
  DiscoveryClient,
  RegistryError,
  type RegistryNode,
  Unreachable,
} from './discovery_client.ts';

/** The content of a registry. */
interface Registry {
  readonly size: number;
  /** Founders in the order of their registration, at most `size`. */
  readonly founders: readonly RegistryNode[];
  readonly index: number;
}

const NOT_FOUND = 100;
const EXISTS = 105;
const CONFIG = '_config';
/** The row with the URL at which the member began to register, possibly in an earlier instance. */
const REGISTERING_ROW = 'registering';

/**
 * Finds the founders of a cluster by a discovery service, with etcd's sequence of requests: check
 * for a free place, register, check again, wait for the others. The first members to register
 * become the founders.
 * @param url the discovery URL
 * @param id the member id, under which the member registers
 * @throws SettingsError with etcd's message when retrying cannot help
 */
export async function foundersByDiscovery(
  url: string,
  self: Peer,
  id: string,
  env: JoinEnvironment,
): Promise<readonly Peer[]> {
  const bootstrap = new DiscoveryBootstrap(url, self, id, env);
  await bootstrap.readRegistry();
  await bootstrap.register();
  return bootstrap.waitForFounders();
}

class DiscoveryBootstrap {
  readonly #url: string;
  readonly #client: DiscoveryClient;
  readonly #value: string;
  readonly #id: string;
  readonly #env: JoinEnvironment;

  constructor(url: string, self: Peer, id: string, env: JoinEnvironment) {
    this.#url = url;
    this.#client = new DiscoveryClient(url, env.fetch);
    this.#value = `${self.name}=${self.url}`;
    this.#id = id;
    this.#env = env;
  }

  /** Reads the registry. @throws SettingsError when other members have taken all places */
  readRegistry(): Promise<Registry> {
    return this.#retry(async () => {
      const size = sizeOf(await this.#get(`/${CONFIG}/size`));
      const { node, index } = await this.#get('');
      const all = node.nodes.filter(({ name }) => name !== CONFIG);
      const founders = all.sort((a, b) => a.createdIndex - b.createdIndex).slice(0, size);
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
    const path = `/${this.#id}`;
    const { meta } = this.#env;
    let mayBeRegistered = meta.text(REGISTERING_ROW) === this.#url;
    meta.set(REGISTERING_ROW, this.#url);
    await this.#env.sync();
    const createdIndex = await this.#retry(async () => {
      try {
        const { node } = await this.#client.create(path, this.#value);
        return node.createdIndex;
      } catch (error) {
        if (error instanceof Unreachable) mayBeRegistered = true;
        if (!(error instanceof RegistryError && error.errorCode === EXISTS)) throw error;
        const { node } = await this.#get(path);
        if (mayBeRegistered && node.value === this.#value) return node.createdIndex;
        throw new SettingsError('discovery: found duplicate id');
      }
    });
    // As in etcd, the registration counts once it appears in the history of the service.
    await this.#client.wait(path, false, createdIndex);
  }

  /** Waits until all places are taken. */
  async waitForFounders(): Promise<readonly Peer[]> {
    let { size, founders, index } = await this.readRegistry();
    while (founders.length < size) {
      this.#env.reportWaiting(
        `waiting for ${size - founders.length} more to register with the discovery service`,
      );
      const event = await this.#client.wait('', true, index + 1);
      if (event === null || event.action !== 'create') {
        // A timeout, or an event that is no registration, such as the expiry of the token.
        await this.#env.sleep(limits.discoveryRetryMs);
        ({ size, founders, index } = await this.readRegistry());
      } else {
        founders = [...founders, event.node];
        index = event.node.modifiedIndex;
      }
    }
    return peersOf(founders);
  }

  async #get(path: string) {
    try {
      return await this.#client.get(path);
    } catch (error) {
      if (!(error instanceof RegistryError)) throw error;
      if (error.errorCode === NOT_FOUND) throw new SettingsError('discovery: size key not found');
      throw new SettingsError(`discovery: ${error.message}`);
    }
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

function sizeOf({ node: { value } }: { readonly node: RegistryNode }): number {
  const size = Number(value);
  if (/^\d+$/.test(value) && size >= 1 && size <= limits.foundersMax) return size;
  throw new SettingsError('discovery: size key is bad');
}

/** @throws SettingsError when the founders cannot form a cluster */
function peersOf(founders: readonly RegistryNode[]): readonly Peer[] {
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
