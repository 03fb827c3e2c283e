import { findRequest, readRecords } from '../../../shared/api/clusters/directory.ts';
import { FIRST_MEMBER, roleOf } from '../../../shared/api/clusters/objects.ts';
import type { FeedRequest, Origin } from '../../../shared/api/feed.ts';
import { type Jurisdiction, objectsIn } from '../../../shared/api/placement/jurisdiction.ts';
import type { Location } from '../../../shared/api/placement/location.ts';
import {
  isAllowed,
  type ReplicaPlace,
  replicaObject,
} from '../../../shared/api/placement/replicas.ts';
import { askPool, replicaStub } from '../../../shared/api/replica_pool.ts';
import { logger } from '../../member/platform/logger.ts';
import type { ReplicaEnvironment } from '../../replica/environment.ts';
import { Parents } from '../../replica/parents.ts';
import type { MemberBindings } from '../../settings/bindings.ts';
import { memberConfig } from '../../settings/member_config.ts';
import { openSignedTokens } from '../../settings/signed_tokens.ts';
import { clusterVariables, jurisdictionOf } from '../clusters/cluster_variables.ts';
import { ABSENT } from '../clusters/named_cluster.ts';
import { askDirectory, deploymentAccess } from '../clusters/other_cluster.ts';
import { openDatabase } from '../platform/database.ts';
import type { ObjectPlatform } from '../platform/object_platform.ts';

type Settings = Pick<ReplicaEnvironment, 'config' | 'signedTokens'>;

/** Where the objects of a cluster are. */
interface Site {
  readonly jurisdiction: Jurisdiction | null;
  readonly members: readonly { readonly name: string }[];
  readonly locations: ReadonlyMap<string, Location | null>;
}

/** A replica is no member, and responses show that by this id. */
const NO_MEMBER = '0';

/** The settings, the database and the links of a replica in its Durable Object. */
export class ReplicaPlatform {
  readonly instanceId = crypto.randomUUID();
  readonly #place: ReplicaPlace;
  readonly #platform: ObjectPlatform;
  readonly #bindings: MemberBindings;

  constructor(place: ReplicaPlace, platform: ObjectPlatform, bindings: MemberBindings) {
    this.#place = place;
    this.#platform = platform;
    this.#bindings = bindings;
  }

  /** Asks a parent which cluster it has. @throws Error if there is none to copy */
  async findOrigin(): Promise<Origin> {
    const site = await this.#findSite();
    await this.#checkInside(site.jurisdiction);
    const links = { place: this.#place, setTimer: this.#platform.after, feed: this.#feed(site) };
    const parents = new Parents(links, () => site.members.map(({ name }) => name));
    const reply = await parents.ask({ kind: 'origin' });
    if (reply.kind === 'origin') return reply.origin;
    throw new Error('reason' in reply ? reply.reason : ABSENT);
  }

  /** @param origin null if the replica has no data @throws Error if there is no such cluster */
  async jurisdiction(origin: Origin | null): Promise<Jurisdiction | null> {
    if (this.#role.kind !== 'named') return jurisdictionOf(this.#bindings);
    return (origin?.definition ?? (await this.#findSite())).jurisdiction;
  }

  /** @throws Error if the settings are wrong, or allow no such replica */
  async settings({ definition }: Origin): Promise<Settings> {
    const variables = definition ? clusterVariables(this.#bindings, definition) : this.#bindings;
    const config = memberConfig(replicaObject(this.#place), variables);
    this.#checkAllowed(config.jurisdiction);
    return { config, signedTokens: await openSignedTokens(config.auth.tokens) };
  }

  /** Opens the database. @throws Error if its rows have another version */
  async environment(
    { clusterId }: Origin,
    { config, signedTokens }: Settings,
    object: Pick<ReplicaEnvironment, 'setWakeup' | 'hasSockets' | 'handBack' | 'discard' | 'fatal'>,
  ): Promise<ReplicaEnvironment> {
    const platform = this.#platform;
    const place = this.#place;
    const role = this.#role;
    const name = replicaObject(place);
    return {
      ...platform.clocksAndTimers,
      ...object,
      config,
      signedTokens,
      place,
      identity: { clusterId, memberId: NO_MEMBER },
      disk: (await openDatabase(platform.probeHost, name, config)).disk,
      log: logger(config, (line) => platform.meter.usage.logged(line)),
      feed: this.#feed(config),
      push: platform.pushes(this.#bindings, config.jurisdiction),
      ...(role.kind === 'named' && {
        named: {
          isIncomplete: false,
          access: deploymentAccess(this.#bindings, role),
        },
      }),
    };
  }

  get #role() {
    return roleOf(`${this.#place.cluster}/${FIRST_MEMBER}`);
  }

  /**
   * The first call of an object decides where the platform creates it. So the replica of a named
   * cluster asks the directory, and calls no member that does not exist.
   */
  async #findSite(): Promise<Site> {
    const own = memberConfig(replicaObject(this.#place), this.#bindings);
    const role = this.#role;
    if (role.kind !== 'named') return own;
    this.#checkAllowed(null);
    const request = findRequest(role.cluster);
    const sleep = (ms: number) => new Promise<void>((done) => this.#platform.after(done, ms));
    const { body } = await askDirectory(this.#bindings, role.deployment, request, sleep);
    const [record] = readRecords(body);
    if (record === undefined) throw new Error(ABSENT);
    const { members, jurisdiction } = record;
    const locations = new Map(members.map(({ name, location }) => [name, location]));
    return { members, jurisdiction, locations };
  }

  /**
   * A gateway may still take the name for that of a deleted cluster in another jurisdiction. Pushes
   * and the deletion reach only the object that has the name in the cluster's own.
   */
  async #checkInside(jurisdiction: Jurisdiction | null): Promise<void> {
    this.#checkAllowed(jurisdiction);
    const named = replicaStub(this.#bindings.MEMBER, this.#place, jurisdiction);
    if ((await askPool(named, { kind: 'identify' })) === this.instanceId) return;
    throw new Error('the replica is not in the jurisdiction of its cluster');
  }

  #checkAllowed(jurisdiction: Jurisdiction | null): void {
    const name = replicaObject(this.#place);
    if (isAllowed(this.#place, memberConfig(name, this.#bindings).replicas, jurisdiction)) return;
    throw new Error(`EDGETCD_REPLICAS and EDGETCD_REPLICAS_MAX do not allow ${name}`);
  }

  #feed({ jurisdiction, locations }: Site): ReplicaEnvironment['feed'] {
    const { cluster, location, number } = this.#place;
    return async (parent: string, request: FeedRequest) => {
      const locationHint = number > 0 ? location : locations.get(parent.slice(cluster.length + 1));
      const depth = await this.#platform.depth.next();
      const objects = objectsIn(this.#bindings.MEMBER, jurisdiction);
      const stub = objects.getByName(parent, locationHint ? { locationHint } : {});
      return stub.feed({ ...request, location, depth });
    };
  }
}
