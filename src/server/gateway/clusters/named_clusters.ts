import type { MemberRpc } from '../../../shared/api/call.ts';
import {
  callDirectory,
  type DirectoryRecord,
  type DirectoryRequest,
  findRequest,
  listRequest,
  readRecords,
} from '../../../shared/api/clusters/directory.ts';
import {
  clusterPath,
  directoryObject,
  FIRST_MEMBER,
  roleOf,
} from '../../../shared/api/clusters/objects.ts';
import { type ClusterPlan, mergeOptions } from '../../../shared/api/clusters/options.ts';
import type { ClusterReply, ClusterRequest } from '../../../shared/api/clusters/request.ts';
import { Code, EtcdError } from '../../../shared/api/errors/error.ts';
import { objectsIn } from '../../../shared/api/placement/jurisdiction.ts';
import { limits } from '../../../shared/config.ts';
import { messageOf } from '../../../shared/lib/error.ts';
import { Cluster } from '../members/cluster_members.ts';
import type { Deployment } from '../members/deployment.ts';
import { watched } from '../members/member_call.ts';
import type { GatewayEnv, Settings } from '../options/gateway_config.ts';

interface KnownCluster {
  readonly settings: Settings;
  readonly cluster: Cluster;
  /** The gateway has seen the cluster in the jurisdiction in which it looks for it. */
  isLocated: boolean;
}

/** The named clusters of a deployment as the gateway knows them. */
export class NamedClusters {
  readonly #site: Deployment;
  readonly #env: GatewayEnv;
  /** What a new cluster gets without options of its own. */
  readonly #plan: ClusterPlan;
  /** Those used last, at the end. The others are found again by their first member. */
  readonly #known = new Map<string, KnownCluster>();

  constructor(site: Deployment, env: GatewayEnv) {
    this.#site = site;
    this.#env = env;
    this.#plan = this.planOf({});
  }

  /**
   * The cluster as a deployment of its own. A name means other objects in each jurisdiction, so a
   * gateway first finds out where the cluster is, without any data of the request.
   * @throws EtcdError
   */
  async siteOf(name: string): Promise<Deployment> {
    const known = this.#find(name);
    if (!known.isLocated) await this.#locate(name, known);
    const { settings, cluster } = known;
    const reinstate = (member: string) => this.#reinstate(name, cluster, member);
    return { settings, cluster, cache: this.#site.cache, reinstate };
  }

  /**
   * A member loses the definition of its cluster with its database, and can take no restore without
   * it. So it gets the first member's again, if the directory lists it.
   * @returns whether it has lacked the definition @throws EtcdError
   */
  async #reinstate(name: string, cluster: Cluster, member: string): Promise<boolean> {
    const { outcome } = await ask(cluster.object(member), { kind: 'describe' });
    const record = outcome === 'absent' ? await this.find(name) : null;
    if (!record?.members.some((each) => each.name === member)) return false;
    const plan = { ...this.#plan, jurisdiction: record.jurisdiction };
    const first = await ask(cluster.first(), { kind: 'use', plan });
    if (!('definition' in first)) throw failed(name, first);
    const reply = await ask(cluster.object(member), { kind: 'join', definition: first.definition });
    if (!('definition' in reply)) throw failed(name, reply);
    return true;
  }

  /** The next request finds out again where the cluster is. */
  locateAgain(name: string): void {
    this.#find(name).isLocated = false;
  }

  /** Most clusters are where the template puts them: they need no directory. */
  async #locate(name: string, known: KnownCluster): Promise<void> {
    const { cluster } = known;
    const describe = async () => ({
      // The member responds in its sleep, so this reply says nothing about the time of a call.
      leader: null,
      reply: await ask(cluster.first(), { kind: 'describe' }),
    });
    const reply = await cluster.hedges.run<ClusterReply | 'found'>({
      repetition: 'harmless',
      failureOf: () => null,
      first: async (whenSilent) =>
        (await watched(cluster, FIRST_MEMBER, { read: true, whenSilent }, describe)).reply,
      hasOther: () => true,
      second: async () => ((await cluster.findOthers()) ? 'found' : null),
    });
    if (reply === 'found') return;
    if (reply.outcome === 'absent') await this.#lookUp(name, known);
    if (reply.outcome === 'failed') cluster.errors.report(FIRST_MEMBER, reply.reason);
    if (reply.outcome !== 'described') return;
    known.isLocated = true;
    // With the other members, the gateway can leave the first one if it falls silent.
    const { members } = reply.description;
    if (members) cluster.learn({ leader: null, members });
  }

  /** Finds the cluster in the directory. @returns its members @throws EtcdError */
  async #lookUp(name: string, known: KnownCluster): Promise<DirectoryRecord['members']> {
    const record = await this.find(name);
    known.cluster.moveTo(record ?? this.#plan);
    known.isLocated = record !== null;
    return record?.members ?? [];
  }

  of(name: string): Cluster {
    return this.#find(name).cluster;
  }

  /** The first member of a cluster that is to be created. Other requests do not follow it there. */
  firstAt(name: string, plan: ClusterPlan): MemberRpc {
    const { cluster } = this.#open(name);
    cluster.moveTo(plan);
    return cluster.first();
  }

  #find(name: string): KnownCluster {
    const known = this.#known.get(name) ?? this.#open(name);
    this.#known.delete(name);
    this.#known.set(name, known);
    const [oldest] = this.#known.keys();
    if (this.#known.size > limits.namedClustersKnownMax && oldest) this.#known.delete(oldest);
    return known;
  }

  /** Combines the options of a cluster with the template. @throws EtcdError */
  planOf(options: Parameters<typeof mergeOptions>[1]): ClusterPlan {
    const plan = mergeOptions(this.#site.settings.named.template, options);
    return { ...plan, jurisdiction: plan.jurisdiction ?? this.#site.settings.jurisdiction };
  }

  /** Forgets the members of a cluster that was created or deleted. */
  forget(name: string): void {
    this.#known.delete(name);
  }

  /** Sends a request to the directory. @throws EtcdError */
  async askDirectory(request: DirectoryRequest): Promise<string> {
    try {
      return (await callDirectory(() => this.#directory, request)).body;
    } catch {
      throw new EtcdError(Code.unavailable, 'edgetcd: the directory of clusters is not available');
    }
  }

  /** Whether there is any named cluster. It creates no directory. @throws EtcdError */
  async exist(): Promise<boolean> {
    const reply = await ask(this.#directory, { kind: 'describe' });
    if (reply.outcome === 'absent' && reply.level === null) return false;
    return readRecords(await this.askDirectory(listRequest('', '', 1))).length > 0;
  }

  get #directory(): MemberRpc {
    const { cluster, jurisdiction } = this.#site.settings;
    return objectsIn(this.#env.MEMBER, jurisdiction).getByName(directoryObject(cluster));
  }

  /** Null if the directory has no such cluster. */
  async find(name: string): Promise<DirectoryRecord | null> {
    return readRecords(await this.askDirectory(findRequest(name)))[0] ?? null;
  }

  #open(name: string): KnownCluster {
    const { settings: shared } = this.#site;
    const settings: Settings = {
      ...shared,
      cluster: clusterPath(shared.cluster, name),
      members: [FIRST_MEMBER],
      whole: true,
      locations: new Map(),
      jurisdiction: this.#plan.jurisdiction,
      peerSecret: null,
      discovery: null,
      // The gateway has checked the credential.
      open: true,
      // A named cluster has no clusters of its own.
      named: { ...shared.named, access: 'off', url: null },
    };
    const cluster: Cluster = new Cluster(this.#env.MEMBER, settings, {
      create: async () => {
        await this.#create(name, cluster);
        known.isLocated = true;
      },
      find: () => this.#lookUp(name, known),
    });
    // Only the first request to an object decides where the platform creates it.
    cluster.moveTo(this.#plan);
    const known: KnownCluster = { settings, cluster, isLocated: false };
    return known;
  }

  /** Creates a cluster that a client uses for the first time. @throws EtcdError */
  async #create(name: string, cluster: Cluster): Promise<void> {
    const use = () => {
      const plan = { ...this.#plan, jurisdiction: cluster.jurisdiction };
      return ask(cluster.object(FIRST_MEMBER), { kind: 'use', plan });
    };
    let reply = await use();
    if (reply.outcome === 'elsewhere') {
      cluster.moveTo(reply);
      reply = await use();
    }
    if (reply.outcome !== 'created' && reply.outcome !== 'exists') throw failed(name, reply);
    cluster.learn({ leader: null, members: reply.definition.members.map(hintOf) });
  }
}

const UPGRADING = 'a member runs an earlier release: repeat the request after the upgrade';

function hintOf({ name, location }: DirectoryRecord['members'][number]) {
  return { name, location, isLearner: false };
}

/** Sends a request about a cluster to one of its members. A lost call may have had an effect. */
export async function ask(member: MemberRpc, request: ClusterRequest): Promise<ClusterReply> {
  try {
    // A member of an earlier release returns nothing for a request that it does not know.
    return (await member.cluster(request)) ?? { outcome: 'failed', reason: UPGRADING };
  } catch (error) {
    return { outcome: 'failed', reason: messageOf(error) };
  }
}

/** Asks the members of a named cluster, without waking them. Null if none responds. */
export async function ownBackupsAfterMs({ settings, cluster }: Deployment): Promise<number | null> {
  if (roleOf(`${settings.cluster}/${FIRST_MEMBER}`).kind !== 'named') return 0;
  for (const name of cluster.names) {
    const reply = await ask(cluster.object(name), { kind: 'describe' });
    if (reply.outcome === 'described') return reply.ownBackupsAfterMs ?? 0;
    if (reply.outcome !== 'failed') return 0;
  }
  return null;
}

/** The error for a request that could not be carried out. */
export function failed(name: string, reply: ClusterReply): EtcdError {
  if (reply.outcome === 'wasDeleted') {
    const date = new Date(reply.deletedMs).toISOString();
    const way = `PUT /clusters/${name} creates a new one`;
    return new EtcdError(Code.notFound, `edgetcd: the cluster ${name} was deleted ${date}: ${way}`);
  }
  if (reply.outcome === 'absent') {
    return new EtcdError(Code.notFound, `edgetcd: there is no cluster ${name}`);
  }
  const reason = reply.outcome === 'failed' ? reply.reason : `its first member is ${reply.outcome}`;
  return new EtcdError(Code.unavailable, `edgetcd: the cluster ${name}: ${reason}`);
}
