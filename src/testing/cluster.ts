import { Etcd, type EtcdOptions } from '../client/index.ts';
import type { CallContext, MemberRpc } from '../shared/api/call.ts';
import type { Cluster, ClusterBinding, ClusterEnv, ClusterOptions } from './api.ts';
import { ClusterClock } from './clock.ts';
import { variablesIn } from './configuration.ts';
import { Deployment } from './platform/deployment.ts';

/** The variables of every cluster, unless the test sets them. */
const VARIABLES = {
  EDGETCD_CLUSTER: 'edgetcd',
  EDGETCD_FEATURE_DELAY: '0',
  ETCD_LOG_LEVEL: 'error',
  EDGETCD_ACCESS_LOG: 'off',
} as const;

/** How far the clock may move until the members serve. An election takes one or two seconds. */
const ELECTION_MS_MAX = 30_000;
/** The pause between two attempts, by the clock of the cluster. */
const PAUSE_MS = 50;

const NO_LEADER = 'no member of the cluster leads';

const AS_ROOT: CallContext = {
  token: null,
  timeoutMs: null,
  requireLeader: false,
  admission: { role: 'root', issuedMs: null, expiresMs: null },
};

/** Starts a cluster in this process. The promise resolves when it has a leader and serves. */
export async function createCluster(options: ClusterOptions = {}): Promise<Cluster> {
  const { config, members = config === undefined ? 3 : undefined, variables = {} } = options;
  if (members !== undefined && ![1, 3, 5].includes(members)) {
    throw new TypeError(`the option members is ${members}: it must be 1, 3 or 5`);
  }
  const founders = Array.from({ length: members ?? 0 }, (_, i) => `m${i + 1}=do://m${i + 1}`);
  const all = {
    ...VARIABLES,
    ...(config === undefined ? openVariables(variables) : await variablesIn(config)),
    ...(members && { ETCD_INITIAL_CLUSTER: founders.join() }),
    ...variables,
  };
  const cluster = new InProcessCluster(all, config !== undefined);
  try {
    await cluster.serving();
    return cluster;
  } catch (error) {
    await cluster.close();
    throw error;
  }
}

/** The variables of a cluster without a wrangler file, which every client may use. */
function openVariables({ ALLOW_NONE_AUTHENTICATION = 'yes' }: Readonly<Record<string, string>>) {
  const EDGETCD_CLUSTERS = ALLOW_NONE_AUTHENTICATION === 'yes' ? 'open' : 'on';
  return { ALLOW_NONE_AUTHENTICATION, EDGETCD_CLUSTERS, EDGETCD_BINDING_ROLES: 'root' };
}

interface Variables extends Readonly<Record<string, string>> {
  readonly EDGETCD_CLUSTER: string;
}

class InProcessCluster implements Cluster {
  readonly clock = new ClusterClock();
  readonly binding: ClusterBinding;
  readonly env: ClusterEnv;
  readonly #deployment: Deployment;
  /** What the names of the objects begin with. */
  readonly #prefix: string;
  /** The names of their objects. */
  readonly #founders: readonly string[];
  readonly #clients = new Set<Etcd>();
  /** The binding of {@link client}. */
  readonly #own: ClusterBinding;

  /** @param isClosed the test's own calls need a role */
  constructor(variables: Variables, isClosed: boolean) {
    const deployment = new Deployment(this.clock, variables);
    this.#deployment = deployment;
    this.env = deployment.env;
    this.#prefix = `${variables.EDGETCD_CLUSTER}/`;
    const founders = (variables['ETCD_INITIAL_CLUSTER'] || 'default').split(',');
    this.#founders = founders.map(
      (founder) => deployment.object(this.#prefix + founder.split('=')[0]).name,
    );
    this.binding = { fetch: (input, init) => deployment.fetch(input, init) };
    const root = { role: 'root', context: { waitUntil: () => {} } };
    this.#own = isClosed
      ? { fetch: (input, init) => deployment.fetch(input, init, this.env, root, 'binding') }
      : this.binding;
  }

  get members(): readonly string[] {
    const own = this.#deployment.objects.filter(
      // A first start also asks objects that are no members, and that store nothing.
      ({ name, storedBytes }) =>
        this.#founders.includes(name) || (storedBytes > 0 && name.startsWith(this.#prefix)),
    );
    const names = own.map(({ name }) => name.slice(this.#prefix.length));
    // The objects of named clusters have longer names.
    return names.filter((name) => !name.includes('/'));
  }

  service(bindingProps: object = {}): ClusterBinding {
    const call = { bindingProps, context: { waitUntil: () => {} } };
    return { fetch: (input, init) => this.#deployment.fetch(input, init, this.env, call) };
  }

  client(options: Omit<EtcdOptions, 'endpoints' | 'binding'> = {}): Etcd {
    const binding = options.auth ? this.binding : this.#own;
    const client = new Etcd({ clock: this.clock, ...options, binding });
    this.#clients.add(client);
    return client;
  }

  async leader(): Promise<string> {
    await this.serving();
    const leader = await this.#findLeader();
    if (leader === null) throw new Error(NO_LEADER);
    return leader;
  }

  async #findLeader(): Promise<string | null> {
    for (const name of this.#running) {
      const { leader } = await this.#stub(name).call('/v3/maintenance/status', '{}', AS_ROOT);
      if (leader === name) return name;
    }
    return null;
  }

  async stop(member: string): Promise<void> {
    this.#object(member).stop();
    if (this.#hasMajority) await this.serving();
  }

  async start(member: string): Promise<void> {
    this.#object(member).start();
    if (!this.#hasMajority) return;
    await this.serving();
    await this.#hurry(async () => {
      const { status, body } = await this.#stub(member).inspect('/health', '');
      return status === 200 ? null : `${member} does not serve: ${body}`;
    });
  }

  async close(): Promise<void> {
    for (const client of this.#clients) client.close();
    await this.#deployment.close();
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  /** Moves the clock forward until the cluster serves a read. */
  async serving(): Promise<void> {
    if (!this.#hasMajority) {
      const counts = `${this.#running.length} of ${this.members.length} members`;
      throw new Error(`the cluster has no leader, because only ${counts} run: start() another one`);
    }
    const read = async (): Promise<string | null> => {
      // A read alone would leave a sleeping cluster without its leader.
      await (
        await this.#own.fetch('http://etcd/v3/cluster/member/list', { method: 'POST' })
      ).text();
      const init = { method: 'POST', body: '{"key":"AA=="}' };
      const response = await this.#own.fetch('http://etcd/v3/kv/range', init);
      // Any other status is a member's response too, such as one that asks for a token.
      if (response.status < 500) {
        // Followers serve reads before they have elected a leader.
        return this.members.length === 1 || (await this.#findLeader()) ? null : NO_LEADER;
      }
      const { error } = (await response.json()) as { readonly error: string };
      return `the cluster does not serve: ${error}`;
    };
    await this.#hurry(read);
  }

  /** Repeats the attempt until it returns null. @throws Error with what it returned last */
  async #hurry(attempt: () => Promise<string | null>): Promise<void> {
    const untilMs = this.clock.nowMs() + ELECTION_MS_MAX;
    const work = async (): Promise<void> => {
      for (;;) {
        const problem = await attempt();
        if (problem === null) return;
        if (this.clock.nowMs() >= untilMs) throw new Error(problem);
        await new Promise<void>((resolve) => this.clock.after(PAUSE_MS, resolve));
      }
    };
    await this.clock.hurry(work(), 2 * ELECTION_MS_MAX);
    await this.clock.catchUp();
  }

  get #running(): readonly string[] {
    return this.members.filter((name) => !this.#object(name).isStopped);
  }

  get #hasMajority(): boolean {
    return this.#running.length * 2 > this.members.length;
  }

  #object(member: string) {
    this.#deployment.checkOpen();
    if (this.members.includes(member)) return this.#deployment.object(this.#prefix + member);
    throw new TypeError(`no member is named ${member}: there are ${this.members.join(', ')}`);
  }

  #stub(member: string): MemberRpc {
    return this.#deployment.stub(this.#prefix + member);
  }
}
