import { type AuthOptions, Etcd, type EtcdOptions } from '../client/index.ts';
import { Tokens } from '../client/transport/tokens.ts';
import { endpointOf } from '../node/common/endpoint_flags.ts';
import { textValue } from '../node/common/flag_values.ts';
import type { TlsContext } from '../node/tls/tls_context.ts';
import { nameProblem } from '../shared/api/clusters/definition.ts';
import { clusterUrl } from '../shared/api/clusters/url.ts';
import { isOwnerUrl } from '../shared/api/owner_route.ts';
import { CommandError, type CommandLine, type Environment } from '../shared/lib/command.ts';
import { findDevServer } from './dev_server.ts';
import { badArguments, Exit, Failure } from './failure.ts';
import { ALL_MEMBERS } from './global_flags.ts';
import { type Fetch, fetchWith, socketUrl, tlsOf } from './http_fetch.ts';
import type { Parsed } from './parsed.ts';
import { type Profile, profileFor } from './profiles.ts';
import { beforeWrites, readOnlyError } from './read_only.ts';
import { Replies } from './replies.ts';
import { loginOf, type Streams } from './terminal.ts';

/** How to reach a cluster. It has a name if a saved profile is a part of it. */
export type Access = Profile & {
  readonly name?: string | undefined;
  /** The cluster is that of `edgetcd dev`, and replaces this current profile, if there is one. */
  readonly dev?: { readonly hidden: string | undefined };
};

/**
 * What the flags and their variables say, apart from the endpoints.
 * @param prefix of the flags: `dest-` for `--dest-user`
 */
export function accessOf(line: CommandLine, prefix = ''): Omit<Profile, 'endpoints'> {
  const flags = ['cluster', 'user', 'password', 'token', 'cacert', 'cert', 'key'];
  const given = flags.filter((flag) => line.has(prefix + flag));
  return {
    ...Object.fromEntries(given.map((flag) => [flag, line.value(prefix + flag, textValue)])),
    ...(line.isOn(`${prefix}insecure-skip-tls-verify`) && { insecure_skip_tls_verify: true }),
  };
}

type Login = Pick<Profile, 'user' | 'password' | 'password_command' | 'token'>;

/**
 * The user or the token that flags and variables name, or null. A flag counts before a variable.
 * @param operatorToken counts before the other variables
 */
export function givenLogin({ line, typed }: Parsed, operatorToken?: string): Login | null {
  const [user, password, token] = ['user', 'password', 'token'].map(
    (flag) => line.optional(flag, textValue) ?? undefined,
  );
  if (user && typed.has('user')) return { user, password };
  if (token && typed.has('token')) return { token };
  if (operatorToken) return { token: operatorToken };
  if (user) return { user, password };
  return token ? { token } : null;
}

/**
 * The cluster of a command. Flags and variables count first, then the project's `edgetcd dev`, then
 * the current profile.
 * @param isOperator the command accepts the operator's token also outside of the owner's route
 * @throws Failure
 */
export function resolveAccess(
  parsed: Parsed,
  environment: Environment,
  isOperator = false,
): Access {
  const { line, typed } = parsed;
  // An empty variable of a script must not lead to the current profile.
  const hasEndpoints = line.has('endpoints') || typed.has('endpoints');
  if (hasEndpoints && !line.has('endpoints')) throw badArguments('--endpoints is empty');
  const chosen = line.optional('profile', textValue);
  const profile = profileFor(environment, chosen, hasEndpoints);
  const { cluster: flagged, ...tls } = accessOf(line);
  const cluster = flagged === ALL_MEMBERS ? environment['EDGETCD_NAMED_CLUSTER'] : flagged;
  const endpoints =
    profile === null || hasEndpoints
      ? line.value('endpoints', textValue).split(',').filter(Boolean)
      : profile.endpoints;
  const dev = chosen === null ? findDevServer(process.cwd()) : null;
  if (dev !== null && (!hasEndpoints || endpoints.join() === dev.url)) {
    // The variables of the shell have the secrets of another cluster.
    const login = typed.has('user') || typed.has('token') ? givenLogin(parsed) : null;
    const own = { endpoints: [dev.url], cluster: cluster || undefined };
    return { ...tls, ...own, ...(login ?? { token: dev.token }), dev: { hidden: profile?.name } };
  }
  // Another Worker's secret in the shell must not replace the one that `login` has saved.
  const isOwner = endpoints.some((url) => isOwnerUrl(url.replace(/\/+$/, '')));
  const takesSecret = isOwner ? profile?.token === undefined : isOperator;
  const secret = takesSecret ? environment['EDGETCD_OPERATOR_TOKEN'] : undefined;
  const { user, password, password_command, token } = givenLogin(parsed, secret) ?? profile ?? {};
  const login = { user, password, password_command, token };
  return { ...profile, ...tls, endpoints, cluster: cluster || profile?.cluster, ...login };
}

/** A cluster as a command reaches it: with its login, its certificates, and its limit to reads. */
export class Target {
  readonly access: Access;
  readonly tls: TlsContext | null;
  /** Rejects or announces the first write. */
  readonly fetch: Fetch;
  /** Whether the command has sent a request that may change something. */
  hasWritten = false;
  readonly replies = new Replies();
  readonly #streams: Streams;
  readonly #timeoutMs: number;
  readonly #question: string;
  #auth: Promise<AuthOptions | null> | null = null;
  #etcd: Etcd | null = null;

  /** @param question asks for a password that is missing @throws CommandError */
  constructor(access: Access, streams: Streams, timeoutMs: number, question = 'Password: ') {
    const { name, cluster, read_only: isReadonly } = access;
    const problem = cluster === undefined ? null : nameProblem(cluster);
    if (problem !== null) throw new CommandError(problem);
    this.access = access;
    this.#streams = streams;
    this.#timeoutMs = timeoutMs;
    this.#question = question;
    this.tls = tlsOf(access);
    this.fetch = beforeWrites(this.replies.observe(fetchWith(access, this.tls)), () => {
      if (isReadonly) throw readOnlyError(name ?? '');
      this.hasWritten = true;
      if (name && streams.err.isTerminal) streams.err.text(`profile ${name}: ${this.endpoints}\n`);
    });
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
    using etcd = new Etcd({ endpoints: this.urls, fetch: this.fetch, timeoutMs: this.#timeoutMs });
    return await tokens.ask((user) => etcd.call('/v3/auth/authenticate', user), {
      deadlineMs: Number.POSITIVE_INFINITY,
    });
  }

  async #readAuth(): Promise<AuthOptions | null> {
    const { name, user, password = null, password_command: command, token } = this.access;
    if (user === undefined) return token === undefined ? null : { token };
    if (command === undefined) return loginOf(this.#streams, user, password, this.#question);
    const { execSync } = await import('node:child_process');
    try {
      const printed = execSync(command, { stdio: ['inherit', 'pipe', 'inherit'] }).toString();
      return { username: user, password: printed.replace(/\r?\n$/, '') };
    } catch {
      throw new Failure(`the password command of the profile ${name} failed: ${command}`);
    }
  }

  #urlOf(endpoint: string): string {
    const { cacert, cert, key } = this.access;
    const url =
      socketUrl(endpoint) ?? endpointOf(endpoint, cacert || cert || key ? 'https' : 'http');
    if (url !== null) return url;
    throw badArguments(`an endpoint must be like http://127.0.0.1:2379, not "${endpoint}"`);
  }
}
