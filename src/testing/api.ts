import type { Clock, Etcd, EtcdOptions } from '../client/index.ts';

export interface ClusterOptions {
  /**
   * The path of the Worker's wrangler file. The cluster then has the variables and the members of
   * that file, and is closed as in production. Without it, the cluster is open to every client.
   */
  readonly config?: string;
  /** The number of members: that of `config`, or else 3. */
  readonly members?: 1 | 3 | 5;
  /** The variables and secrets of the deployment. They replace those of `config`. */
  readonly variables?: Readonly<Record<string, string>>;
}

/** The clock of a cluster: real time plus what {@link advance} has added. */
export interface TestClock extends Clock {
  /**
   * Moves the time forward. Everything that is due in between happens in order, before the promise
   * resolves: leases expire, and clients renew theirs.
   */
  advance(ms: number): Promise<void>;
}

/** The cluster, for code that expects a service binding. */
export interface ClusterBinding {
  /** Sends a request to the cluster. The host of the URL has no meaning. */
  fetch(input: string | URL | Request, init?: RequestInit): Promise<Response>;
}

/** The environment of a Worker that contains edgetcd: the variables, and the members' namespace. */
export interface ClusterEnv {
  // biome-ignore lint/suspicious/noExplicitAny: it must fit the type that each project generates
  readonly MEMBER: any;
}

/** A cluster in the process of a test. */
export interface Cluster {
  /** For code under test that creates its own client: `new Etcd({ binding })`. */
  readonly binding: ClusterBinding;
  /**
   * A binding to the entrypoint `EtcdService` with these props. Without `config`, the variable
   * EDGETCD_BINDING_ROLES is `root` unless the test sets it.
   */
  service(props?: { role?: string; sub?: string; cluster?: string }): ClusterBinding;
  /** For a Worker under test that has edgetcd inside: `worker.fetch(request, cluster.env)`. */
  readonly env: ClusterEnv;
  readonly clock: TestClock;
  /** The names of the members. */
  readonly members: readonly string[];
  /**
   * Opens a client of the cluster. It is closed with the cluster. With `config` and without `auth`,
   * it has the role root.
   */
  client(options?: Omit<EtcdOptions, 'endpoints' | 'binding'>): Etcd;
  /**
   * The name of the leader. During an election, the clock moves forward to its end.
   * @throws Error if a majority of the members is stopped
   */
  leader(): Promise<string>;
  /**
   * Stops a member as a crash does: its streams break, and it keeps only its database. If the
   * others are a majority, the clock moves forward until they serve.
   */
  stop(member: string): Promise<void>;
  /** Starts a member that was stopped. */
  start(member: string): Promise<void>;
  /** Ends the cluster and its clients. Its data is gone. */
  close(): Promise<void>;
  [Symbol.asyncDispose](): Promise<void>;
}
