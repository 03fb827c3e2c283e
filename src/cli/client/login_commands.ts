import { resolve } from 'node:path';
import { isOwnerUrl } from '../../shared/api/owner_route.ts';
import type { Commands } from '../command.ts';
import { checkOwner, findOwnerRoute } from '../endpoint_advice.ts';
import { asFailure, badArguments, Exit, Failure } from '../failure.ts';
import { type Profile, profilesPath, readProfiles, writeProfiles } from '../profiles.ts';
import { accessOf, givenLogin, type Target } from '../target.ts';
import type { Task } from '../task.ts';
import { loginOf, readSecret } from '../terminal.ts';

export const commands: Commands = {
  login: {
    about: 'Saves how to reach a cluster as a profile, and uses it from now on.',
    usage: '[url,…] --as <profile> [flags]',
    flags: [
      { flag: 'as', value: '<profile>', meaning: 'The name of the profile' },
      { flag: 'password-command', value: '<command>', meaning: 'Prints the password each time' },
      { flag: 'read-only', meaning: 'The profile cannot write' },
    ],
    notes: [
      'It tries the connection first. Without a URL it switches to a profile that exists. A token,',
      'or a password without a command, is saved in a file that only you can read.',
      "At a Worker with the owner's route it asks for EDGETCD_OPERATOR_TOKEN, unless that is set.",
    ],
    examples: [
      'login https://my-worker.example.workers.dev --as prod',
      'login https://etcd.example.com --as prod --user ann --password-command "pass etcd/prod"',
      'login --as dev',
    ],
    run: login,
  },
  logout: {
    about: 'Deletes a profile.',
    usage: '<profile> [flags]',
    examples: ['logout prod'],
    run: async ({ args, environment, err }) => {
      const [name, ...more] = args;
      const { current, profiles } = readProfiles(environment);
      if (name === undefined || more.length > 0) throw badArguments('logout needs one profile');
      if (!Object.hasOwn(profiles, name)) throw badArguments(`there is no profile ${name}`);
      const { [name]: _, ...others } = profiles;
      const next = current === name ? undefined : current;
      writeProfiles(environment, { current: next, profiles: others });
      err.line(`the profile ${name} is deleted`);
    },
  },
  profiles: {
    about: 'Lists the profiles. A star marks the current one.',
    usage: '[flags]',
    examples: ['profiles'],
    run: async ({ environment, out }) => {
      const { current, profiles } = readProfiles(environment);
      for (const [name, { endpoints, cluster, user, read_only }] of Object.entries(profiles)) {
        const parts = [
          `${name === current ? '*' : ' '} ${name}`,
          endpoints.join(','),
          ...(cluster === undefined ? [] : [`cluster ${cluster}`]),
          ...(user === undefined ? [] : [`user ${user}`]),
          ...(read_only ? ['read-only'] : []),
        ];
        out.line(parts.join('  '));
      }
    },
  },
};

async function login(task: Task): Promise<void> {
  const { args, environment, err } = task;
  const [urls, ...more] = args;
  const name = task.text('as');
  if (name === null || more.length > 0) throw badArguments('login needs a URL and --as <profile>');
  const { profiles } = readProfiles(environment);
  if (urls === undefined) {
    if (!Object.hasOwn(profiles, name)) {
      throw badArguments(`there is no profile ${name} yet: login needs its URL`);
    }
    writeProfiles(environment, { current: name, profiles });
    err.line(`${name} is the current profile`);
    return;
  }
  const given = await profileOf(task, urls.split(','));
  const target = task.targetOf({ ...given, name });
  const profile = (await asOwner(task, target, given)) ?? (await tried(target, given));
  writeProfiles(environment, { current: name, profiles: { ...profiles, [name]: profile } });
  err.line(`${name} is the current profile, saved in ${profilesPath(environment)}`);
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
    cluster,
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
  const [variable, instead] = ['EDGETCD_OPERATOR_TOKEN', 'the secret: set EDGETCD_OPERATOR_TOKEN'];
  const token =
    givenLogin(task, task.environment[variable])?.token ??
    (await readSecret(task, `${variable} of the Worker: `, instead));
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

/** Checks that the cluster responds and accepts the login. @throws EtcdError */
async function tried(target: Target, profile: Profile): Promise<Profile> {
  const etcd = await target.etcd();
  await etcd.maintenance.status().catch(async (error: unknown) => {
    // The operator's token opens the list of named clusters, but not the deployment's own cluster.
    if (target.access.token === undefined || asFailure(error)?.exit !== Exit.denied) throw error;
    await etcd.clusters
      .list()
      .next()
      .catch(() => Promise.reject(error));
  });
  return profile;
}
