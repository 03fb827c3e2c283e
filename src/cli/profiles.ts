import { chmodSync, mkdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs';
import { homedir } from 'node:os';
import { dirname, join } from 'node:path';
import type { Environment } from '../shared/lib/command.ts';
import { shellWord } from '../shared/lib/shell_word.ts';
import { badArguments, Failure } from './failure.ts';

/** How to reach a cluster, by a name. */
export interface Profile {
  readonly endpoints: readonly string[];
  readonly cluster?: string | undefined;
  readonly user?: string | undefined;
  readonly password?: string | undefined;
  /** A command of the shell that prints the password. */
  readonly password_command?: string | undefined;
  /** Counts without a user. */
  readonly token?: string | undefined;
  /** Files of certificates, by the flags of etcdctl. */
  readonly cacert?: string;
  readonly cert?: string;
  readonly key?: string;
  /** Accepts any certificate of the server. */
  readonly insecure_skip_tls_verify?: boolean;
  readonly read_only?: boolean;
}

/** The logins in one project's folder, or those outside of all projects. */
export interface Logins {
  /** The profile that counts if neither --profile nor --endpoints is given. */
  readonly current?: string | undefined;
  readonly profiles: Readonly<Record<string, Profile>>;
}

export interface Profiles extends Logins {
  /** By their folders. */
  readonly projects?: Readonly<Record<string, Logins>> | undefined;
}

export interface SavedProfile {
  readonly name: string;
  /** The folder of the project to which it belongs; null: to none. */
  readonly project: string | null;
  readonly profile: Profile;
}

/** The file in the user's directory for configuration. */
export function profilesPath({ XDG_CONFIG_HOME, APPDATA, HOME = homedir() }: Environment): string {
  const directory = XDG_CONFIG_HOME || APPDATA || join(HOME, '.config');
  return join(directory, 'edgetcd', 'profiles.json');
}

/** @throws Failure if the file is damaged */
export function readProfiles(environment: Environment): Profiles {
  const path = profilesPath(environment);
  let text: string;
  try {
    text = readFileSync(path, 'utf8');
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return { profiles: {} };
    throw error;
  }
  try {
    const { current, profiles = {}, projects } = JSON.parse(text) as Partial<Profiles>;
    return { current, profiles, projects };
  } catch {
    throw new Failure(`${path} is not JSON: mend it, or delete it and log in again`);
  }
}

/** Only the user may read the file, because it may contain passwords. */
export function writeProfiles(environment: Environment, profiles: Profiles): void {
  const path = profilesPath(environment);
  mkdirSync(dirname(path), { recursive: true, mode: 0o700 });
  const part = `${path}.part`;
  writeFileSync(part, `${JSON.stringify(profiles, null, 2)}\n`, { mode: 0o600 });
  // An earlier part may have another mode.
  chmodSync(part, 0o600);
  renameSync(part, path);
}

export function loginsOf(all: Profiles, project: string | null): Logins {
  const { current, profiles = {} } = (project === null ? all : all.projects?.[project]) ?? {};
  return { current, profiles };
}

export function withLogins(all: Profiles, project: string | null, logins: Logins): Profiles {
  if (project === null) return { ...all, ...logins };
  return { ...all, projects: { ...all.projects, [project]: logins } };
}

/** All profiles: those of this project, then those of none, then those of other projects. */
export function savedProfiles(all: Profiles, here: string | null): SavedProfile[] {
  return [...new Set([here, null, ...Object.keys(all.projects ?? {})])].flatMap((project) =>
    Object.entries(loginsOf(all, project).profiles).map(([name, profile]) => ({
      name,
      project,
      profile,
    })),
  );
}

export function hasEndpoint({ endpoints }: Profile, others: readonly string[]): boolean {
  return endpoints.some((endpoint) => others.includes(endpoint));
}

/**
 * The profile of this name in a folder. Many projects have a `prod`, so the name alone never leads
 * from one project to another.
 * @param endpoints choose among the profiles of that name, in any folder
 * @throws Failure if there is none, or several
 */
export function namedProfile(
  all: Profiles,
  here: string | null,
  name: string,
  endpoints: readonly string[] = [],
): SavedProfile {
  const saved = savedProfiles(all, here);
  const named = saved.filter((each) => each.name === name);
  const isUsable = ({ project }: SavedProfile) => project === here || project === null;
  const found =
    named.find(({ profile }) => hasEndpoint(profile, endpoints)) ??
    named.find(isUsable) ??
    (here === null && named.length === 1 ? named[0] : undefined);
  if (found !== undefined) return found;
  if (named.length > 0) throw ofOtherProjects(`the profile ${name} belongs to a project`, named);
  const known = new Set(saved.filter((it) => here === null || isUsable(it)).map((it) => it.name));
  const names = [...known].join(', ') || 'none yet: see edgetcd login --help';
  throw badArguments(`there is no profile ${name}; the profiles are ${names}`);
}

/**
 * The profile of a command that names no deployment, or null.
 * @throws Failure if the user may mean another Worker
 */
export function currentProfile(all: Profiles, here: string | null): SavedProfile | null {
  const currentOf = (project: string | null): SavedProfile | null => {
    const { current } = loginsOf(all, project);
    return current === undefined ? null : namedProfile(all, project, current);
  };
  const own = currentOf(here);
  if (own !== null) return own;
  if (here === null) {
    const currents = Object.keys(all.projects ?? {}).flatMap((each) => currentOf(each) ?? []);
    if (currents.length > 1) throw ofOtherProjects('this folder is in no project', currents);
    return currents[0] ?? null;
  }
  const common = currentOf(null);
  const owners = savedProfiles(all, here).filter(
    ({ project, profile }) =>
      project !== null && hasEndpoint(profile, common?.profile.endpoints ?? []),
  );
  if (owners.length === 0 || owners.some(({ project }) => project === here)) return common;
  throw ofOtherProjects("the current profile is another project's", owners);
}

function ofOtherProjects(problem: string, profiles: readonly SavedProfile[]): Failure {
  const lines = profiles.map(
    ({ name, project, profile }) =>
      `\n  ${project}: --profile ${shellWord(name)} --endpoints ${shellWord(profile.endpoints.join())}`,
  );
  return badArguments(
    `${problem}: log in here, go to its folder, or add its flags${lines.join('')}`,
  );
}
