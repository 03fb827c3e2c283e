import { resolve } from 'node:path';
import { isTokenInvalid } from '../client/error.ts';
import { type AuthOptions, Etcd, EtcdError, type EtcdOptions } from '../client/index.ts';
import { Tokens } from '../client/transport/tokens.ts';
import { endpointOf } from '../node/common/endpoint_flags.ts';
import type { TlsContext } from '../node/tls/tls_context.ts';
import { nameProblem } from '../shared/api/clusters/definition.ts';
import { clusterUrl } from '../shared/api/clusters/url.ts';
import { hasClass } from '../shared/api/errors/classify.ts';
import { isOwnerUrl } from '../shared/api/owner_route.ts';
import type { PrintedTarget } from '../shared/api/printed_command.ts';
import { CommandError } from '../shared/lib/command.ts';
import type { Access, Spare } from './access.ts';
import { asFailure, badArguments, Exit, Failure } from './failure.ts';
import { type Fetch, fetchWith, socketUrl, tlsOf } from './http_fetch.ts';
import { beforeWrites, readOnlyError } from './read_only.ts';
import { Replies } from './replies.ts';
import { loginOf, type Streams } from './terminal.ts';

/** The exit code of a program that has handled Ctrl-C. */
const INTERRUPTED = 130;

/** The command that uses a target. */
export interface User extends Streams {
  readonly timeoutMs: number;
  /** etcdctl has this command, and its scripts expect etcdctl's output. */
  readonly isOfEtcdctl: boolean;
}

/** A cluster as a command reaches it: with its login, its certificates, and its limit to reads. */
export class Target {
  readonly tls: TlsContext | null;
  /** Rejects or announces the first write. */
  readonly fetch: Fetch;
  /** Whether the command has sent a request that may change something. */
  hasWritten = false;
  readonly replies = new Replies();
  readonly #streams: User;
  readonly #timeoutMs: number;
  readonly #question: string;
  #access: Access;
  #settled: Promise<this> | null = null;
  #auth: Promise<AuthOptions | null> | null = null;
  #etcd: Etcd | null = null;
  #isAnnounced = false;

  /** @param question asks for a password that is missing @throws CommandError */
  constructor(access: Access, streams: User, question = 'Password: ') {
    const { name, cluster, read_only: isReadonly } = access;
    const problem = cluster === undefined ? null : nameProblem(cluster);
    if (problem !== null) throw new CommandError(problem);
    this.#access = access;
    this.#streams = streams;
    this.#timeoutMs = streams.timeoutMs;
    this.#question = question;
    this.tls = tlsOf(access);
    this.fetch = beforeWrites(this.replies.observe(fetchWith(access, this.tls)), () => {
      if (isReadonly) throw readOnlyError(name ?? '');
      this.hasWritten = true;
      this.announce();
    });
  }

  /** Its credential is final after {@link settled}, unless its password command fails. */
  get access(): Access {
    return this.#access;
  }

  /** This target, with a spare login if the cluster rejects the saved one. */
  settled(): Promise<this> {
    this.#settled ??= spareFor(this.#access, this.#streams).then((spare) => {
      if (spare) this.#use(spare);
      return this;
    });
    return this.#settled;
  }

  /** Checks that the cluster responds and accepts the login. @throws EtcdError */
  async checkLogin(): Promise<void> {
    const etcd = await this.etcd();
    await etcd.maintenance.status().catch(async (error: unknown) => {
      // The operator's token opens the list of named clusters, but not the default cluster.
      if (this.access.token === undefined || asFailure(error)?.exit !== Exit.denied) throw error;
      await etcd.clusters
        .list()
        .next()
        .catch(() => Promise.reject(error));
    });
  }

  /**
   * Names the target on standard error, once. That comes before each question and each write.
   * @param cluster for a command whose argument names it
   */
  announce(cluster = this.access.cluster): void {
    const { name, dev } = this.access;
    const { err, isOfEtcdctl } = this.#streams;
    const isPlain = !name && !dev && !cluster && !this.deploymentUrls.some(isOwnerUrl);
    if (this.#isAnnounced || (isPlain && isOfEtcdctl && !err.isTerminal)) return;
    this.#isAnnounced = true;
    err.line(`target: ${this.describe(cluster)}`);
  }

  /** Names the cluster and its deployment, for a sentence. */
  describe(cluster = this.access.cluster): string {
    const which = cluster === undefined ? 'the default cluster' : `the cluster ${cluster}`;
    return `${which} at ${this.printed.title}`;
  }

  /** How the console and printed commands name the target, wherever they are used later. */
  get printed(): PrintedTarget {
    const { endpoints, cluster, name, dev, typedUser: user, cacert, cert, key } = this.access;
    const files = Object.entries({ cacert, cert, key }).map(([it, at]) => [it, at && resolve(at)]);
    // The port of `edgetcd dev` may be that of another project tomorrow.
    const place = dev ? { local: dev.folder } : { endpoints: endpoints.join(), profile: name };
    const values = [...Object.entries({ ...place, user }), ...files];
    const flags = values.flatMap(([flag, text]) => (text ? `--${flag}=${text}` : []));
    if (this.access.insecure_skip_tls_verify) flags.push('--insecure-skip-tls-verify');
    const source = dev ? ` (edgetcd dev in ${dev.folder})` : name ? ` (profile ${name})` : '';
    return { title: endpoints.join() + source, flags, cluster };
  }

  /** As the user gave them. */
  get endpoints(): readonly string[] {
    return this.access.endpoints;
  }

  /** The URLs of the endpoints. @throws Failure */
  get deploymentUrls(): string[] {
    return this.endpoints.map((endpoint) => this.#urlOf(endpoint));
  }

  /** The URLs of the cluster, with the path of a named one. @throws Failure */
  get urls(): string[] {
    const { cluster } = this.access;
    const urls = this.deploymentUrls;
    return cluster === undefined ? urls : urls.map((url) => clusterUrl(url, cluster));
  }

  /** For a command that must not begin with a read-only profile. @throws Failure */
  checkWritable(): void {
    const { name = '', read_only: isReadonly } = this.access;
    if (isReadonly) throw new Failure(readOnlyError(name).message, Exit.denied);
  }

  /** The client, with all endpoints. */
  async etcd(): Promise<Etcd> {
    this.#etcd ??= await this.clientOf(this.endpoints);
    return this.#etcd;
  }

  /** A client of some endpoints. */
  async clientOf(endpoints: readonly string[], options: Partial<EtcdOptions> = {}): Promise<Etcd> {
    const urls = endpoints.map((endpoint) => this.#urlOf(endpoint));
    const { cluster } = this.access;
    const auth = await this.auth();
    return new Etcd({
      endpoints: urls,
      timeoutMs: this.#timeoutMs,
      fetch: this.fetch,
      ...(cluster !== undefined && { cluster }),
      ...(auth !== null && { auth }),
      ...options,
    });
  }

  /** The login, or null. It asks for a password only once. @throws Failure */
  auth(): Promise<AuthOptions | null> {
    this.#auth ??= this.#readAuth();
    return this.#auth;
  }

  /** For a route that needs no login, but may lie behind the owner's route or a guard. */
  get tokenHeader(): Record<string, string> {
    const { token } = this.access;
    return token === undefined ? {} : { authorization: token };
  }

  /** The given token or a new one, for a request without the client. @throws EtcdError */
  async token(): Promise<string | null> {
    const tokens = new Tokens(await this.auth());
    if (tokens.current !== undefined) return tokens.current;
    const logIn = async (endpoints: string[]) => {
      using etcd = new Etcd({ endpoints, fetch: this.fetch, timeoutMs: this.#timeoutMs });
      return await tokens.ask((user) => etcd.call('/v3/auth/authenticate', user), {
        deadlineMs: Number.POSITIVE_INFINITY,
      });
    };
    return logIn(this.urls).catch((error: unknown) => {
      // A deployment that is not open admits only its own users to a named cluster.
      const isClosed = this.access.cluster && error instanceof EtcdError && isTokenInvalid(error);
      return isClosed ? logIn(this.deploymentUrls) : Promise.reject(error);
    });
  }

  async #readAuth(): Promise<AuthOptions | null> {
    await this.settled();
    const { name, user, password = null, password_command: command, token } = this.access;
    if (user === undefined) return token === undefined ? null : { token };
    if (command === undefined) return loginOf(this.#streams, user, password, this.#question);
    const { spawnSync } = await import('node:child_process');
    const run = spawnSync(command, { shell: true, stdio: ['inherit', 'pipe', 'inherit'] });
    const auth = { username: user, password: `${run.stdout}`.replace(/\r?\n$/, '') };
    const failed = `the password command of the profile ${name} failed`;
    const [spare] = this.access.spares ?? [];
    // A user who interrupts the password command wants no other login.
    if (!spare || run.signal || run.status === INTERRUPTED) {
      if (run.status === 0) return auth;
      throw new Failure(`${failed}: ${command}`);
    }
    const tried = { ...this.access, password: auth.password, password_command: undefined };
    if (run.status === 0 && !(await isRejected(tried, this.#streams))) return auth;
    const problem = run.status === 0 ? `the cluster rejects the password of ${user}` : failed;
    this.#use(spare);
    this.#settled = null;
    await this.settled();
    this.#streams.err.line(`${problem}: using the later login of ${this.access.user ?? 'a token'}`);
    return this.#readAuth();
  }

  #use(spare: Spare): void {
    const { spares = [] } = this.#access;
    const left = spares.slice(spares.indexOf(spare) + 1);
    this.#access = { ...this.#access, name: spare.name, ...spare.credential, spares: left };
  }

  #urlOf(endpoint: string): string {
    const { cacert, cert, key } = this.access;
    const url =
      socketUrl(endpoint) ?? endpointOf(endpoint, cacert || cert || key ? 'https' : 'http');
    if (url !== null) return url;
    throw badArguments(`an endpoint must be like http://127.0.0.1:2379, not "${endpoint}"`);
  }
}

/**
 * The spare that replaces a rejected token or saved password, or null. A valid one stays although
 * it may lack a permission, since a spare may have more rights.
 */
export async function spareFor({ spares = [], ...access }: Access, user: User) {
  let chosen: Spare | null = null;
  for (const spare of spares) {
    const tried: Access = { ...access, ...chosen?.credential };
    // A password command may ask its user, so it runs only when a request needs the password.
    if ((tried.password ?? tried.token) === undefined) break;
    if (!(await isRejected(tried, user))) break;
    chosen = spare;
  }
  return chosen;
}

async function isRejected(access: Access, user: User): Promise<boolean> {
  const target = new Target({ ...access, spares: [] }, user);
  const error = await target.checkLogin().catch((it: unknown) => it);
  if (!(error instanceof EtcdError)) return false;
  return isTokenInvalid(error) || hasClass(error.message, 'wrongPassword');
}
