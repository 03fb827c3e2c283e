import type { MemberRpc } from '../../../shared/api/call.ts';
import type {
  ClusterDefinition,
  ClusterLimits,
  InexactKeys,
} from '../../../shared/api/clusters/definition.ts';
import {
  type DirectoryRecord,
  forgetInheritedRequest,
  listRequest,
  readRecords,
} from '../../../shared/api/clusters/directory.ts';
import {
  type ClusterOptions,
  NO_LIMITS,
  parseClusterOptions,
  parseLimits,
} from '../../../shared/api/clusters/options.ts';
import type {
  ClusterRequest,
  CopyPlan,
  MemberDescription,
} from '../../../shared/api/clusters/request.ts';
import { Code, EtcdError } from '../../../shared/api/errors/error.ts';
import { limits } from '../../../shared/config.ts';
import { pause } from '../../../shared/lib/timers.ts';
import { dollarsOf } from '../../../shared/metrics/usage.ts';
import { planCopy } from './copy_cluster.ts';
import { ask, failed, type NamedClusters } from './named_clusters.ts';

interface Place {
  readonly name: string;
  readonly location: string | null;
}

/** A cluster in the responses of the gateway. */
export interface ClusterView {
  readonly name: string;
  readonly created: string;
  readonly last_used: string | null;
  readonly bytes: number;
  readonly members: readonly Place[];
  readonly jurisdiction: string | null;
  readonly limits: object;
  readonly month_dollars: number;
  /** The usage of a month like the last hour, by the kinds of docs/operation/metrics.md. */
  readonly projection: Readonly<Record<string, number>>;
  /** Members and replicas that did not respond, whose size and cost the figures lack. */
  readonly unreachable?: readonly string[];
  /** The cluster is a copy that does not have all keys yet. */
  readonly incomplete?: true;
  /** Only in the response to a copy. */
  readonly inexact?: InexactKeys;
}

export interface ClusterPage {
  readonly clusters: readonly ClusterView[];
  /** The last name of the page, if there may be others after it. */
  readonly next?: string;
}

type DefinitionChange = Pick<
  Extract<ClusterRequest, { kind: 'changeLimits' }>,
  'limits' | 'inherited'
>;

const RETRY_MS = 100;
const SERVING_MS_MAX = 5_000;

/** Creates, lists, describes, changes and deletes the named clusters of a deployment. */
export class ClusterAdministration {
  readonly #clusters: NamedClusters;

  constructor(clusters: NamedClusters) {
    this.#clusters = clusters;
  }

  async list(prefix: string, after: string, limit: number): Promise<ClusterPage> {
    const request = listRequest(prefix, after, limit);
    const all = readRecords(await this.#clusters.askDirectory(request));
    let calls = 0;
    const records = all.filter(({ members }) => {
      calls += members.length;
      return calls <= limits.clusterListMembersMax;
    });
    const views = await Promise.all(records.map((record) => this.#viewOf(record.name, record)));
    const clusters = views.filter((view) => view !== null);
    const last = all.length === limit || records.length < all.length ? records.at(-1) : undefined;
    return { clusters, ...(last && { next: last.name }) };
  }

  /** @throws EtcdError if there is none */
  async describe(name: string): Promise<ClusterView> {
    return this.#existing(name, await this.#find(name));
  }

  /** @param options as JSON @throws EtcdError if the cluster exists */
  async create(name: string, options: string): Promise<ClusterView> {
    const definition = await this.#create(name, parseClusterOptions(options));
    return this.#existing(name, definition);
  }

  /**
   * Copies a cluster to a new one, whose first member pulls the keys in steps. If this request ends
   * before the last step, the new cluster serves no client, and the same request continues it.
   * @param revision null: the current one
   */
  async copy(name: string, to: string, revision: string | null): Promise<ClusterView> {
    const record = await this.#find(name);
    const cluster = this.#clusters.of(name);
    cluster.moveTo(record);
    const { copy, limits: own } = await planCopy(name, cluster, revision);
    // The template must not add a limit that the source lacks.
    const options = { jurisdiction: record.jurisdiction, limits: { ...NO_LIMITS, ...own } };
    const isSame = ({ source }: ClusterDefinition) =>
      source?.clusterId === copy.source.clusterId &&
      (revision ?? source.revision) === source.revision;
    let definition = await this.#create(to, options, { copy, isSame });
    do {
      const { createdMs } = definition;
      const reply = await ask(this.#firstOf(to, definition), { kind: 'copy', createdMs });
      if (reply.outcome === 'failed') {
        // The step may have been the last one, with only its reply lost.
        const kept = await this.#delete(to, definition, true).catch(() => null);
        if (kept !== null && kept.source === undefined) {
          definition = kept;
          break;
        }
      }
      if (reply.outcome !== 'exists') throw failed(to, reply);
      definition = reply.definition;
    } while (definition.source !== undefined);
    const { inexact } = definition;
    return { ...(await this.#existing(to, definition)), ...(inexact && { inexact }) };
  }

  /** @param copying `isSame` recognizes an incomplete copy, which counts as just created */
  async #create(
    name: string,
    options: ClusterOptions,
    copying?: { readonly copy: CopyPlan; isSame(existing: ClusterDefinition): boolean },
  ): Promise<ClusterDefinition> {
    const plan = this.#clusters.planOf(options);
    const request = { kind: 'create', plan, ...(copying && { copy: copying.copy }) } as const;
    const reply = await ask(this.#clusters.firstAt(name, plan), request);
    if (reply.outcome === 'exists' && copying?.isSame(reply.definition)) return reply.definition;
    if (reply.outcome === 'exists' || reply.outcome === 'elsewhere') {
      throw new EtcdError(Code.alreadyExists, `edgetcd: the cluster ${name} exists`);
    }
    if (reply.outcome !== 'created') throw failed(name, reply);
    if (plan.members.length > 1) await this.#serving(name, reply.definition);
    return reply.definition;
  }

  /** Waits until the members of a new cluster know each other, unless they take too long. */
  async #serving(name: string, record: DirectoryRecord): Promise<void> {
    const lastMs = Date.now() + SERVING_MS_MAX;
    while (Date.now() < lastMs) {
      const health = await this.#firstOf(name, record)
        .inspect('/health', '')
        .catch(() => null);
      if (health?.status === 200) return;
      await pause(RETRY_MS);
    }
  }

  /**
   * Makes a cluster ready for the backup of a lost one. A visitor may have created it meanwhile.
   * @param text the options of the lost cluster, as JSON
   * @param replacedMs see its definition
   * @returns null if the cluster was deleted in this deployment @throws EtcdError
   */
  async prepare(
    name: string,
    text: string,
    replacedMs: number | null,
  ): Promise<ClusterView | null> {
    const options = parseClusterOptions(text);
    const plan = this.#clusters.planOf(options);
    await this.#clusters.askDirectory(forgetInheritedRequest(name));
    const reply = await ask(this.#clusters.firstAt(name, plan), { kind: 'use', plan });
    if (reply.outcome === 'wasDeleted') return null;
    if (reply.outcome === 'elsewhere') {
      const place = `the jurisdiction of its backup (${plan.jurisdiction ?? 'none'})`;
      const problem = `the cluster ${name} exists outside ${place}: delete it, and create it there`;
      throw new EtcdError(Code.failedPrecondition, `edgetcd: ${problem}`);
    }
    if (reply.outcome !== 'created' && reply.outcome !== 'exists') throw failed(name, reply);
    const { outcome, definition } = reply;
    if (outcome === 'created' && plan.members.length > 1) await this.#serving(name, definition);
    const inherited = {
      replacedMs: definition.replacedMs ?? replacedMs,
      // The roles of the template would turn authentication on in the restored data.
      ...(options.roles && plan.auth === null && { auth: null }),
    };
    return this.#change(name, { limits: options.limits ?? {}, inherited });
  }

  /** @param changes as JSON */
  async changeLimits(name: string, changes: string): Promise<ClusterView> {
    return this.#change(name, { limits: parseLimits(changes) });
  }

  async #change(name: string, change: DefinitionChange): Promise<ClusterView> {
    const record = await this.#find(name);
    const { createdMs } = record;
    const request = { kind: 'changeLimits', createdMs, ...change } as const;
    const reply = await ask(this.#firstOf(name, record), request);
    if (reply.outcome !== 'exists') throw failed(name, reply);
    // The members restart with the new limits. An empty change succeeds once they have.
    for (const lastMs = Date.now() + SERVING_MS_MAX; Date.now() < lastMs; ) {
      const { outcome } = await ask(this.#firstOf(name, record), { ...request, limits: {} });
      if (outcome !== 'stopping' && outcome !== 'failed') break;
      await pause(RETRY_MS);
    }
    return this.#existing(name, reply.definition);
  }

  /** Returns when the rows of all members are gone. */
  async delete(name: string): Promise<void> {
    await this.#delete(name, await this.#find(name), false);
  }

  /** @returns the cluster if it stays, because it is a copy that has all keys */
  async #delete(
    name: string,
    record: DirectoryRecord,
    unlessCopied: boolean,
  ): Promise<ClusterDefinition | null> {
    const lastMs = Date.now() + limits.clusterDeletionMs;
    const request = { kind: 'delete', createdMs: record.createdMs, unlessCopied } as const;
    for (;;) {
      // The instance that runs the member ends first, so a call may be lost.
      const reply = await ask(this.#firstOf(name, record), request);
      if (reply.outcome === 'exists') return reply.definition;
      if (reply.outcome === 'absent') {
        this.#clusters.forget(name);
        return null;
      }
      if (Date.now() > lastMs) {
        const reason = reply.outcome === 'failed' ? reply.reason : 'its first member is stopping';
        throw failed(name, { outcome: 'failed', reason: `${reason}: repeat the request` });
      }
      await pause(RETRY_MS);
    }
  }

  /** @throws EtcdError if the directory has no such cluster */
  async #find(name: string): Promise<DirectoryRecord> {
    const record = await this.#clusters.find(name);
    if (record === null) throw failed(name, { outcome: 'absent' });
    return record;
  }

  /** The first member, where the cluster is: other requests may look for it elsewhere meanwhile. */
  #firstOf(name: string, record: DirectoryRecord): MemberRpc {
    const cluster = this.#clusters.of(name);
    cluster.moveTo(record);
    return cluster.first();
  }

  /** @throws EtcdError if the cluster was deleted in the meantime */
  async #existing(name: string, record: DirectoryRecord): Promise<ClusterView> {
    const view = await this.#viewOf(name, record);
    if (view === null) throw failed(name, { outcome: 'absent' });
    return view;
  }

  /** Null if the first member does not know the cluster: it was not created completely. */
  async #viewOf(
    name: string,
    { createdMs, members, jurisdiction }: DirectoryRecord,
  ): Promise<ClusterView | null> {
    const cluster = this.#clusters.of(name);
    cluster.moveTo({ jurisdiction, members });
    const replies = await Promise.all(
      members.map((member) => ask(cluster.object(member.name), { kind: 'describe' })),
    );
    if (replies[0]?.outcome === 'absent') return null;
    const known = replies.flatMap((reply) =>
      reply.outcome === 'described' ? [reply.description] : [],
    );
    const replicas = await cluster.replicas.list(known);
    const lost = [
      ...members.filter((_, i) => replies[i]?.outcome === 'failed'),
      ...replicas.filter(({ usage }) => usage === null),
    ];
    const bills: Pick<MemberDescription, 'monthDollars' | 'projection'>[] = [
      ...known,
      ...replicas.flatMap(({ usage }) =>
        usage ? { monthDollars: dollarsOf(usage.month), projection: usage.projection } : [],
      ),
    ];
    const current = known.find(({ isRemoved }) => !isRemoved) ?? known[0];
    const usedMs = Math.max(0, ...known.map((each) => each.usedMs ?? 0));
    return {
      name,
      created: new Date(createdMs).toISOString(),
      last_used: usedMs > 0 ? new Date(usedMs).toISOString() : null,
      bytes: Math.max(0, ...known.map(({ bytes }) => bytes)),
      members: byName(current?.members ?? members),
      jurisdiction,
      limits: limitsToJson(current?.limits ?? {}),
      month_dollars: bills.reduce((sum, { monthDollars }) => sum + monthDollars, 0),
      projection: sumOf(bills.map(({ projection = {} }) => projection)),
      ...(lost.length > 0 && { unreachable: lost.map((member) => member.name) }),
      ...(known.some(({ isIncomplete }) => isIncomplete) && { incomplete: true }),
    };
  }
}

function sumOf(all: readonly ClusterView['projection'][]): ClusterView['projection'] {
  const sums: Record<string, number> = {};
  for (const [kind, used] of all.flatMap(Object.entries)) sums[kind] = (sums[kind] ?? 0) + used;
  return sums;
}

function byName(members: readonly Place[]): readonly Place[] {
  const listed = members.map(({ name, location }) => ({ name, location }));
  return listed.sort((a, b) => a.name.localeCompare(b.name, 'en', { numeric: true }));
}

function limitsToJson({ bytes, requestsPerSecond, watchers }: ClusterLimits): object {
  return {
    ...(bytes === undefined ? {} : { bytes }),
    ...(requestsPerSecond === undefined ? {} : { requests_per_second: requestsPerSecond }),
    ...(watchers === undefined ? {} : { watchers }),
  };
}
