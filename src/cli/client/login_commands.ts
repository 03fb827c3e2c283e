import { resolve } from 'node:path';
import { endpointOf } from '../../node/common/endpoint_flags.ts';
import { isOwnerUrl } from '../../shared/api/owner_route.ts';
import { DEFAULT_CLUSTER } from '../../shared/api/printed_command.ts';
import { accessOf, factsOf, givenLogin, listOfLogins, savedLogin } from '../access.ts';
import type { Commands } from '../command.ts';
import { checkOwner, findOwnerRoute } from '../endpoint_advice.ts';
import { badArguments, Failure } from '../failure.ts';
import { socketUrl } from '../http_fetch.ts';
import { chooseTarget } from '../logins/choose_target.ts';
import { isSameTarget, type Login, type Profile } from '../logins/login.ts';
import {
  profilesPath,
  readProfiles,
  type Scopes,
  withLogin,
  withoutLogin,
  writeProfiles,
} from '../logins/profiles.ts';
import { spareFor, type Target } from '../target.ts';
import type { Task } from '../task.ts';
import { hasTerminal, isConfirmed, loginOf, readSecret } from '../terminal.ts';

const SECRET = 'EDGETCD_OPERATOR_TOKEN';

export const commands: Commands = {
  login: {
    about: 'Saves how to reach a cluster as a profile, and uses it from now on.',
    usage: '[url,…] --as <profile> [flags]',
    flags: [
      { flag: 'as', value: '<profile>', meaning: 'The name of the profile' },
      { flag: 'password-command', value: '<command>', meaning: 'Prints the password each time' },
      { flag: 'read-only', meaning: 'The profile cannot write' },
      { flag: 'yes', short: 'y', meaning: 'Replace the profile of another URL without a question' },
    ],
    notes: [
      'It tries the connection first. Without a URL it switches to a profile that exists. A token,',
      'or a password without a command, is saved in a file that only you can read.',
      "At a Worker with the owner's route it asks for EDGETCD_OPERATOR_TOKEN, unless that is set.",
      "A login in a project's folder belongs to that project, and to its clones.",
    ],
    examples: [
      'login https://my-worker.example.workers.dev --as prod',
      'login https://etcd.example.com --as prod --user ann --password-command "pass etcd/prod"',
      'login --as dev',
    ],
    run: login,
  },
  logout: {
    about: 'Deletes one profile, and lists those that remain.',
    usage: '<profile> [flags]',
    examples: ['logout prod'],
    run: logout,
  },
  profiles: {
    about: 'Lists the profiles. A star marks the current one in this folder.',
    usage: '[flags]',
    examples: ['profiles'],
    run: listProfiles,
  },
};

async function logout(task: Task): Promise<void> {
  const { args, environment, err } = task;
  const [name, ...more] = args;
  if (name === undefined || more.length > 0) throw badArguments('logout needs one profile');
  const scopes = readProfiles(environment);
  const facts = factsOf(environment, '.', scopes);
  // Deleting the one with the fewest rights would give later commands more.
  const { latest: login } = savedLogin(task, facts, name);
  writeProfiles(environment, withoutLogin(scopes, login));
  err.line(`the profile ${name} is deleted${login.project ? ` in ${login.project.folder}` : ''}`);
  const others = facts.logins().saved.filter((each) => each !== login);
  if (others.length > 0) err.line(`these logins remain:${listOfLogins(others, others)}`);
}

async function listProfiles({ environment, out }: Task): Promise<void> {
  const facts = factsOf(environment);
  const choice = chooseTarget({ isRemote: true }, facts);
  const current = choice.kind === 'login' ? choice.login.profile : null;
  const isHere = ({ project }: Login) => project?.folder === facts.place.projects[0]?.folder;
  const saved = facts.logins().saved.toSorted((a, b) => +isHere(b) - +isHere(a));
  for (const { name, project, profile } of saved) {
    const { endpoints, cluster, user, read_only } = profile;
    const parts = [
      `${profile === current ? '*' : ' '} ${name}`,
      endpoints.join(','),
      ...(cluster === undefined ? [] : [`cluster ${cluster}`]),
      ...(user === undefined ? [] : [`user ${user}`]),
      ...(read_only ? ['read-only'] : []),
      ...(project === null ? [] : [`project ${project.folder}`]),
    ];
    out.line(parts.join('  '));
  }
}

async function login(task: Task): Promise<void> {
  const { args, environment, err } = task;
  const [urls, ...more] = args;
  const name = task.text('as');
  if (name === null || urls === '' || more.length > 0) {
    throw badArguments('login needs a URL and --as <profile>');
  }
  const { place } = factsOf(environment);
  const here = place.projects[0]?.folder ?? null;
  const done = `${name} is the current profile${here === null ? '' : ` in ${here}`}`;
  if (urls === undefined) {
    const scopes = readProfiles(environment);
    const { login, spares } = savedLogin(task, factsOf(environment, '.', scopes), name);
    const spare = await spareFor({ ...login.profile, spares }, task);
    const profile = spare ? { ...login.profile, ...spare.credential } : login.profile;
    writeProfiles(environment, withLogin(scopes, place, name, profile));
    return err.line(done);
  }
  const endpoints = urls.split(',').map((url) => withSafeScheme(task, url));
  const given = await profileOf(task, endpoints);
  const target = task.targetOf({ ...given, name });
  const profile = (await asOwner(task, target, given)) ?? (await tried(target, given));
  const saved = readProfiles(environment).get(here)?.profiles ?? {};
  if (Object.hasOwn(saved, name))
    await checkReplacement(task, name, saved[name] as Profile, profile);
  const scopes = withSecretOf(profile, readProfiles(environment));
  writeProfiles(environment, withLogin(scopes, place, name, profile));
  err.line(`${done}, saved in ${profilesPath(environment)}`);
}

/** Whether the text has no scheme, so that etcdctl's rule would send HTTP to another machine. */
function leavesUnencrypted(text: string): boolean {
  const url = text.includes('://') || socketUrl(text) ? null : endpointOf(text);
  return (
    url !== null &&
    !/^(127(\.\d+){3}|\[::1?\]|0\.0\.0\.0|(.+\.)?localhost)$/.test(new URL(url).hostname)
  );
}

/** Only a host with a port, and without any secret, is plain HTTP as in etcdctl. */
function withSafeScheme(task: Task, text: string): string {
  const hasSecret = givenLogin(task, task.environment[SECRET]) !== null;
  const isSecure = leavesUnencrypted(text) && (hasSecret || !/:\d+(\/|$)/.test(text));
  return isSecure ? `https://${text.trim()}` : text;
}

/** Scripts and habits rely on what a name means. @throws Failure unless the user agrees */
async function checkReplacement(task: Task, name: string, old: Profile, next: Profile) {
  if (isSameTarget(old, next)) return;
  const place = ({ endpoints, cluster }: Profile) =>
    `${endpoints}${cluster ? `, cluster ${cluster}` : ''}`;
  const change = `the profile ${name} of ${place(old)} with one of ${place(next)}`;
  if (!hasTerminal(task) || task.line.isOn('yes')) return task.err.line(`replacing ${change}`);
  if (await isConfirmed(task, `Replace ${change}?`)) return;
  throw new Failure('nothing was saved: choose another name with --as');
}

/** An owner's route has one secret, so a new one also counts for its other profiles. */
function withSecretOf({ endpoints, token }: Profile, scopes: Scopes): Scopes {
  if (token === undefined || !endpoints.every(isOwnerUrl)) return scopes;
  const renewed = (profile: Profile): Profile =>
    profile.token !== undefined && profile.endpoints.join() === endpoints.join()
      ? { ...profile, token }
      : profile;
  return new Map(
    [...scopes].map(([folder, scope]) => {
      const profiles = Object.entries(scope.profiles).map(([name, it]) => [name, renewed(it)]);
      return [folder, { ...scope, profiles: Object.fromEntries(profiles) }];
    }),
  );
}

async function profileOf(task: Task, endpoints: readonly string[]): Promise<Profile> {
  const { cluster, insecure_skip_tls_verify, ...given } = accessOf(task.line);
  const { user, password = null, token } = givenLogin(task) ?? {};
  // Later commands run in other directories.
  const files = (['cacert', 'cert', 'key'] as const).flatMap((flag) =>
    given[flag] === undefined ? [] : [[flag, resolve(given[flag])]],
  );
  const base: Profile = {
    endpoints,
    cluster: cluster === DEFAULT_CLUSTER ? undefined : cluster,
    insecure_skip_tls_verify,
    ...Object.fromEntries(files),
    ...(task.line.isOn('read-only') && { read_only: true }),
  };
  if (user === undefined) return { ...base, token };
  const command = task.text('password-command');
  if (command !== null) return { ...base, user: user.split(':')[0], password_command: command };
  const login = await loginOf(task, user, password, `Password of ${user}: `);
  return { ...base, user: login.username, password: login.password };
}

/** The profile for the owner's route, if the URL is that of a Worker with one. @throws Failure */
async function asOwner(task: Task, target: Target, given: Profile): Promise<Profile | null> {
  const [url = '', ...others] = target.deploymentUrls;
  const isWorker = others.length === 0 && (isOwnerUrl(url) || new URL(url).pathname === '/');
  const route = isWorker && given.user === undefined ? await findOwnerRoute(target, url) : null;
  if (route === null) return null;
  if (route.startsWith('http:') && given.endpoints.some(leavesUnencrypted)) {
    throw badArguments(
      `the secret would go to ${route} unencrypted: type http:// if you want that`,
    );
  }
  const token =
    givenLogin(task, task.environment[SECRET])?.token ??
    (await readSecret(task, `${SECRET} of the Worker: `, `the secret: set ${SECRET}`));
  const profile = { ...given, endpoints: [route], token };
  try {
    if (await checkOwner(task.targetOf(profile), route)) return profile;
    throw new Failure(`${route} does not respond, so the secret is not saved: repeat the command`);
  } catch (refusal) {
    // The Worker may serve the API at its root too, for the tokens of its users.
    if (route === url || given.token === undefined) throw refusal;
    return tried(target, given).catch(() => Promise.reject(refusal));
  }
}

/** The profile, if the cluster responds and accepts the login. @throws EtcdError */
async function tried(target: Target, profile: Profile): Promise<Profile> {
  await target.checkLogin();
  return profile;
}
