import { encodeBase64 } from '../shared/api/base64.ts';
import { nameProblem } from '../shared/api/clusters/definition.ts';
import { clusterUrl } from '../shared/api/clusters/url.ts';
import { type PermissionKind, type PermissionScope, permissionOf } from './auth.ts';
import { OptionError } from './error.ts';
import type { CallOptions } from './options.ts';
import type { Calls } from './transport/calls.ts';

/** The limits of one named cluster. Without a value those of the deployment apply. */
export interface ClusterLimits {
  /** The quota of the data. */
  readonly bytes?: number;
  /** Further requests fail with the code `resourceExhausted`. */
  readonly requestsPerSecond?: number;
  /** The number of watches at the same time. */
  readonly watchers?: number;
}

/** A named cluster. */
export interface NamedCluster {
  /** Its name. */
  readonly name: string;
  /** When it was created, such as `2026-12-23T21:00:00.000Z`. */
  readonly created: string;
  /** About when it last had a request; null: never. */
  readonly lastUsed: string | null;
  /** The size of its database. */
  readonly bytes: number;
  /** Its members. A location is null if the platform has chosen it. */
  readonly members: readonly { readonly name: string; readonly location: string | null }[];
  /** Where its data has to stay; null: anywhere. */
  readonly jurisdiction: string | null;
  /** Its own limits. */
  readonly limits: ClusterLimits;
  /** Its cost in this month so far, in dollars, at list prices. */
  readonly monthDollars: number;
  /** The usage of a month like the last hour, by the kinds of cost in docs/operation/metrics.md. */
  readonly projection?: Readonly<Record<string, number>>;
  /** Members that did not respond, whose size and cost the figures lack. */
  readonly unreachable?: readonly string[];
  /** It is a copy that does not have all keys yet, and serves no client. */
  readonly incomplete?: true;
  /**
   * In the result of a copy: the keys whose lease has ended, or whose deadline an earlier release
   * did not record. `ended` were left out, and `guessed` have the end that the key has now.
   */
  readonly inexact?: { readonly ended: number; readonly guessed: number };
}

/** The options of a new cluster. Each replaces that of EDGETCD_CLUSTER_TEMPLATE. */
export interface ClusterOptions {
  /** The number of members: 1 if not set. */
  readonly members?: 1 | 3 | 5 | 7;
  /** A location for each member, instead of their number: `['weur', 'enam', 'wnam']`. */
  readonly locations?: readonly string[];
  /** Where the data has to stay: `eu`. */
  readonly jurisdiction?: string;
  /** Its limits. */
  readonly limits?: ClusterLimits;
  /** Roles by their names. With roles or users, authentication is enabled from the start. */
  readonly roles?: Readonly<
    Record<string, readonly ({ readonly permission: PermissionKind } & PermissionScope)[]>
  >;
  /** Users by their names. */
  readonly users?: Readonly<
    Record<string, { readonly password?: string; readonly roles?: readonly string[] }>
  >;
}

/** Deleting and copying take longer than other calls. */
const LONG = { timeoutMs: 60_000 };

/** The path of a named cluster. @throws TypeError that names the rule */
export function clusterPath(name: string): string {
  const problem = nameProblem(name);
  if (problem !== null) throw new OptionError(problem);
  return clusterUrl('', name);
}

/** The named clusters of the deployment. `etcd.cluster(name)` connects to one of them. */
export class Clusters {
  readonly #calls: () => Calls;

  constructor(calls: () => Calls) {
    this.#calls = calls;
  }

  /** Creates a cluster. The first use of a name does so too, unless its cluster was deleted. */
  create(
    name: string,
    { signal, timeoutMs, ...options }: ClusterOptions & CallOptions = {},
  ): Promise<NamedCluster> {
    const { limits, roles } = options;
    const body = {
      ...options,
      limits: limits && limitsToJson(limits),
      roles: roles && rolesToJson(roles),
    };
    return this.#ask('PUT', name, { signal, timeoutMs }, body);
  }

  /** All clusters whose names begin with the prefix, in the order of their names. */
  async *list({
    prefix = '',
    ...options
  }: CallOptions & { readonly prefix?: string } = {}): AsyncGenerator<NamedCluster, void, void> {
    for (let after: string | undefined = ''; after !== undefined; ) {
      const path = `/clusters?${new URLSearchParams({ prefix, after })}`;
      const page = (await this.#calls().json('GET', path, null, options)) as Page;
      for (const view of page.clusters) yield clusterOf(view);
      after = page.next;
    }
  }

  /** Describes a cluster. If there is none, the error has the code `notFound`. */
  describe(name: string, options?: CallOptions): Promise<NamedCluster> {
    return this.#ask('GET', name, options);
  }

  /** Changes limits: null removes one, and those that are absent stay. */
  changeLimits(
    name: string,
    limits: { readonly [Limit in keyof ClusterLimits]: ClusterLimits[Limit] | null },
    options?: CallOptions,
  ): Promise<NamedCluster> {
    return this.#ask('PATCH', name, options, { limits: limitsToJson(limits) });
  }

  /**
   * Creates the cluster `to` with the keys of another one, as of a revision or the current one. The
   * default timeout is a minute.
   */
  copy(
    name: string,
    to: string,
    { revision, ...options }: CallOptions & { readonly revision?: number } = {},
  ): Promise<NamedCluster> {
    const body = { to, revision: revision ? String(revision) : undefined };
    return this.#ask('POST', name, { ...LONG, ...options }, body, '/copy');
  }

  /** Deletes a cluster and its data. The default timeout is a minute. */
  async delete(name: string, options?: CallOptions): Promise<void> {
    await this.#calls().json('DELETE', clusterPath(name), null, { ...LONG, ...options });
  }

  async #ask(
    method: string,
    name: string,
    options: CallOptions = {},
    body: object | null = null,
    below = '',
  ): Promise<NamedCluster> {
    return clusterOf(
      (await this.#calls().json(method, clusterPath(name) + below, body, options)) as View,
    );
  }
}

/** A cluster as the deployment describes it. */
interface View extends Omit<NamedCluster, 'lastUsed' | 'limits' | 'monthDollars'> {
  readonly last_used: string | null;
  readonly limits: Omit<ClusterLimits, 'requestsPerSecond'> & {
    readonly requests_per_second?: number;
  };
  readonly month_dollars: number;
}

interface Page {
  readonly clusters: readonly View[];
  readonly next?: string;
}

function clusterOf({ last_used, month_dollars, limits, ...view }: View): NamedCluster {
  const { requests_per_second: requestsPerSecond, ...others } = limits;
  return {
    ...view,
    lastUsed: last_used,
    limits: requestsPerSecond === undefined ? others : { ...others, requestsPerSecond },
    monthDollars: month_dollars,
  };
}

/** JSON leaves out undefined values. */
function limitsToJson({ requestsPerSecond, ...limits }: { requestsPerSecond?: number | null }) {
  return { ...limits, requests_per_second: requestsPerSecond };
}

function rolesToJson(roles: NonNullable<ClusterOptions['roles']>): object {
  const all = Object.entries(roles).map(([name, permissions]) => [
    name,
    permissions.map((each) => {
      const { permType, key, rangeEnd } = permissionOf(each.permission, each);
      return {
        permType,
        key: encodeBase64(key),
        range_end: rangeEnd && encodeBase64(rangeEnd),
      };
    }),
  ]);
  return Object.fromEntries(all);
}
