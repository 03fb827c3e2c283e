import type { Etcd } from '../../src/client/index.ts';
import type { HostLocation } from '../../src/shared/api/placement/location.ts';
import { roundTripMs } from '../../src/shared/api/placement/round_trips.ts';
import { assert, must } from '../../src/shared/lib/assert.ts';
import type { SlowOptions, SlowSite } from '../../test/support/testing/slow_site.ts';
import { SETTLE_MS, sessionSite } from './session_app.ts';

/** Those of the example in wrangler.toml, each with the `request.cf` of a server there. */
const PLACES = [
  { location: 'weur', cf: { latitude: 52.4, longitude: 4.9 } },
  { location: 'enam', cf: { latitude: 37.4, longitude: -79.8 } },
  { location: 'wnam', cf: { latitude: 37.8, longitude: -122.4 } },
] as const;
/** The round trip of a gateway to an object in its own location. */
const NEAR_MS = 10;
const ADDRESS = 'http://10.0.0.7:8080';

/** Servers that register in the store. They call it by URL, as a user with a password. */
export interface Job {
  readonly servers: number;
  readonly ttl: number;
  /** `election`: the program of docs/guide/elections.md, a presence and a campaign. */
  readonly by: 'lease' | 'presence' | 'election';
  readonly watchers?: number;
  /** The members are in three locations, and the servers and watchers are in each in turn. */
  readonly isSpread?: boolean;
  /** The time between the servers' starts. By default, their keepalives are evenly spaced. */
  readonly apartMs?: number;
  readonly neverSleeps?: boolean;
}

export function serverSite(members: number, { isSpread, neverSleeps }: Job): SlowOptions {
  const site = sessionSite(members);
  const hints = PLACES.slice(0, members).map(({ location }, i) => `m${i + 1}=${location}`);
  const variables = {
    ...site.variables,
    ...(isSpread && { ETCD_LOCATION_HINTS: hints.join() }),
    ...(neverSleeps && { EDGETCD_QUIESCE_AFTER: '0' }),
  };
  return { ...site, variables };
}

/** The processes of a job, which run until their site ends. */
export class Servers {
  /** The requests that they have sent to the store's Worker. */
  requests = 0;
  readonly #slow: SlowSite;
  readonly #job: Job;
  readonly #Client: typeof Etcd;

  private constructor(slow: SlowSite, Client: typeof Etcd, job: Job) {
    this.#slow = slow;
    this.#Client = Client;
    this.#job = job;
  }

  static async start(slow: SlowSite, Client: typeof Etcd, job: Job): Promise<Servers> {
    const servers = new Servers(slow, Client, job);
    if (job.isSpread) slow.peerMs = (from, to) => roundTripMs(locationOf(from), locationOf(to), {});
    await servers.#client(0).put('other', 'key');
    // A cluster that is awake saves its first backup at once.
    if (!job.neverSleeps) await slow.sleep(SETTLE_MS);
    for (let i = 0; i < (job.watchers ?? 0); i++) {
      const watcher = await servers.#client(i).watch().prefix('servers/').create();
      const read = async () => {
        for await (const _ of watcher);
      };
      void read().catch(() => {});
    }
    // The client renews three times in each TTL.
    const apartMs = job.apartMs ?? (1_000 * job.ttl) / 3 / job.servers;
    const started = Array.from({ length: job.servers }, async (_, i) => {
      await slow.sleep(Math.round(i * apartMs));
      await servers.#register(i);
    });
    await Promise.all(started);
    return servers;
  }

  /** A job whose leases have ended would look cheap. */
  async check(): Promise<void> {
    const { servers, by } = this.#job;
    const count = (prefix: string) => this.#client(0).getAll().prefix(prefix).count();
    assert((await count('servers/')) === servers, 'each server is registered');
    assert(by !== 'election' || (await count('primary/')) === servers, 'each one is a candidate');
  }

  async #register(i: number): Promise<void> {
    const { by, ttl } = this.#job;
    const [etcd, key] = [this.#client(i), `servers/${i}`];
    if (by === 'lease') return void (await etcd.lease(ttl).put(key, ADDRESS));
    await etcd.presence(key, ADDRESS, { ttl, timeoutMs: 0 });
    // All campaigns but one wait until their clients close.
    if (by === 'election')
      void etcd
        .election('primary', ttl)
        .campaign(ADDRESS)
        .catch(() => {});
  }

  #client(i: number): Etcd {
    const { isSpread } = this.#job;
    const { location, cf } = must(PLACES[isSpread ? i % PLACES.length : 0], 'a place');
    const tripMs = (object: string) =>
      isSpread ? Math.max(NEAR_MS, roundTripMs(location, locationOf(object), {})) : NEAR_MS;
    const gateway = this.#slow.gateway({ request: { cf }, tripMs });
    const fetch: typeof gateway.fetch = (input, init = {}) => {
      this.requests++;
      // The site records each call, which no figure here needs.
      this.#slow.calls.length = 0;
      // As on the network. Without it, the gateway takes a keepalive for the start of a stream.
      const headers = new Headers(init.headers);
      const { body } = init;
      if (typeof body === 'string') headers.set('content-length', `${Buffer.byteLength(body)}`);
      return gateway.fetch(input, { ...init, headers });
    };
    const password = must(sessionSite(1).variables?.['ETCD_ROOT_PASSWORD'], 'a password');
    const auth = { username: 'root', password };
    return this.#slow.site.client({ binding: { fetch }, auth }, this.#Client);
  }
}

/** @param object such as `edgetcd/m2` */
function locationOf(object: string): HostLocation {
  return PLACES[Number(/m(\d)$/.exec(object)?.[1]) - 1]?.location ?? 'weur';
}
