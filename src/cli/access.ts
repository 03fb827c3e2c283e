import { resolve } from 'node:path';
import { textValue } from '../node/common/flag_values.ts';
import { projectOf } from '../node/common/wrangler_files.ts';
import { isOwnerUrl } from '../shared/api/owner_route.ts';
import { DEFAULT_CLUSTER } from '../shared/api/printed_command.ts';
import type { CommandLine, Environment } from '../shared/lib/command.ts';
import { devFolderOf, findDevServers } from './dev_server.ts';
import { badArguments, Exit, Failure } from './failure.ts';
import { ALL_MEMBERS, variableFor } from './global_flags.ts';
import type { Parsed } from './parsed.ts';
import { currentProfile, loginsOf, namedProfile, type Profile, readProfiles } from './profiles.ts';

/** How to reach a cluster. It has a name if a saved profile is a part of it. */
export type Access = Profile & {
  readonly name?: string | undefined;
  /** The cluster is that of the `edgetcd dev` in this folder, and replaces this current profile. */
  readonly dev?: { readonly folder: string; readonly hidden: string | undefined };
  /** A flag or a variable names the deployment or the cluster. */
  readonly isNamed?: boolean;
  /** The name in `--user`. A user from a variable or a profile comes with its password. */
  readonly typedUser?: string | undefined;
};

/**
 * Reads the flags and their variables, apart from the endpoints.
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
 * The target of a command: its deployment, cluster and credential. Flags count first, then
 * variables, then the project's `edgetcd dev`, then the current profile.
 * @param isOperator the command accepts the operator's token also outside of the owner's route
 * @throws Failure
 */
export function resolveAccess(
  parsed: Parsed,
  environment: Environment,
  isOperator = false,
): Access {
  const { line, typed } = parsed;
  const { cluster: flagged, user: _, password: _password, token: _token, ...tls } = accessOf(line);
  const cluster = flagged === ALL_MEMBERS ? environment[variableFor('cluster')] : flagged;
  if (!cluster) refuseEmpty(environment, 'cluster');
  const deployment = localOf(parsed, environment) ?? remoteOf(parsed, environment, isOperator);
  const chosen = cluster ?? deployment.cluster;
  return {
    ...deployment,
    ...tls,
    cluster: chosen === DEFAULT_CLUSTER ? undefined : chosen,
    isNamed: cluster !== undefined || ['endpoints', 'profile', 'local'].some((it) => line.has(it)),
    typedUser: typed.has('user') ? deployment.user?.split(':')[0] : undefined,
  };
}

/** An empty variable of a script must not lead to another cluster. @throws Failure */
function refuseEmpty(environment: Environment, ...flags: readonly string[]): void {
  const empty = flags.map(variableFor).find((variable) => environment[variable] === '');
  if (empty) throw badArguments(`${empty} is empty: give it a value, or unset it`);
}

function endpointsOf(line: CommandLine): string[] {
  return line.value('endpoints', textValue).split(',').filter(Boolean);
}

/** The cluster of `edgetcd dev`; null if the command means another one. @throws Failure */
function localOf(parsed: Parsed, environment: Environment): Access | null {
  const { line, typed } = parsed;
  const wanted = line.optional('local', textValue);
  const rival = ['remote', 'endpoints', 'profile'].find((flag) => typed.has(flag));
  if (wanted !== null && rival) throw badArguments(`--local and --${rival} exclude each other`);
  if (wanted === null && (line.isOn('remote') || line.has('profile'))) return null;
  const folder = devFolderOf(resolve(wanted ?? '.'));
  const url = wanted === null && line.has('endpoints') ? endpointsOf(line).join() : null;
  const server = findDevServers(folder).find((each) => url === null || each?.url === url);
  if (server === undefined && wanted === null) return null;
  if (!server) {
    const problem = server === null ? 'is still starting' : 'does not run';
    const way = 'repeat the command when it is ready, or use --remote for the deployed Worker';
    throw new Failure(`edgetcd dev ${problem} in ${folder}: ${way}`, Exit.connection);
  }
  const isImplied = wanted === null && url === null;
  if (isImplied) refuseEmpty(environment, 'endpoints', 'profile');
  const all = isImplied ? readProfiles(environment) : { profiles: {} };
  const hidden = loginsOf(all, folder).current ?? all.current;
  // The variables of the shell have the secrets of another cluster.
  const login = typed.has('user') || typed.has('token') ? givenLogin(parsed) : null;
  return {
    endpoints: [server.url],
    ...(login ?? { token: server.token }),
    dev: { folder, hidden },
  };
}

/** @throws Failure */
function remoteOf(parsed: Parsed, environment: Environment, isOperator: boolean): Access {
  const { line } = parsed;
  const { name, profile } = profileOf(line, environment) ?? {};
  if (!profile && !line.has('endpoints') && line.isOn('remote')) {
    throw badArguments('--remote needs a login: see edgetcd login --help');
  }
  const endpoints = profile && !line.has('endpoints') ? profile.endpoints : endpointsOf(line);
  // Another Worker's secret in the shell must not replace the one that `login` has saved.
  const isOwner = endpoints.some((url) => isOwnerUrl(url.replace(/\/+$/, '')));
  const takesSecret = isOwner ? profile?.token === undefined : isOperator;
  const secret = takesSecret ? environment['EDGETCD_OPERATOR_TOKEN'] : undefined;
  const { user, password, password_command, token } = givenLogin(parsed, secret) ?? profile ?? {};
  return { ...profile, name, endpoints, user, password, password_command, token };
}

/**
 * With endpoints from elsewhere the current profile does not count, because its password would go
 * to them. @throws Failure
 */
function profileOf(line: CommandLine, environment: Environment) {
  const name = line.optional('profile', textValue);
  const given = line.has('endpoints') ? endpointsOf(line) : [];
  if (name === null && given.length > 0) return null;
  const [all, here] = [readProfiles(environment), projectOf(process.cwd())];
  if (name !== null) return namedProfile(all, here, name, given);
  const current = currentProfile(all, here);
  if (current !== null) refuseEmpty(environment, 'endpoints', 'profile');
  return current;
}
