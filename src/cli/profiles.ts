import { chmodSync, mkdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs';
import { homedir } from 'node:os';
import { dirname, join } from 'node:path';
import type { Environment } from '../shared/lib/command.ts';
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

export interface Profiles {
  /** The profile that counts if neither --profile nor --endpoints is given. */
  readonly current?: string | undefined;
  readonly profiles: Readonly<Record<string, Profile>>;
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
    const { current, profiles = {} } = JSON.parse(text) as Partial<Profiles>;
    return { current, profiles };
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

/**
 * The profile of a command. With endpoints from elsewhere only a named profile counts, because its
 * password would go to them.
 * @throws Failure if there is no such profile
 */
export function profileFor(
  environment: Environment,
  name: string | null,
  hasEndpoints: boolean,
): (Profile & { readonly name: string }) | null {
  if (name === null && hasEndpoints) return null;
  const { current, profiles } = readProfiles(environment);
  const chosen = name ?? current;
  if (chosen === undefined) return null;
  const profile = Object.hasOwn(profiles, chosen) ? profiles[chosen] : undefined;
  if (profile !== undefined) return { ...profile, name: chosen };
  const known = Object.keys(profiles).join(', ') || 'none yet: see edgetcd login --help';
  throw badArguments(`there is no profile ${chosen}; the profiles are ${known}`);
}
