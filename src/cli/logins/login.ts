import type { Project } from './project.ts';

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

/** A profile, with the place and the order in which it was saved or selected. */
export interface Login {
  readonly name: string;
  readonly profile: Profile;
  /** Null: outside of all projects, as is every login of 0.4.0. */
  readonly project: Project | null;
  /** The project is not in its folder any more. */
  readonly isGone: boolean;
  /** Higher for a later login; equal if no release has recorded which came first. */
  readonly order: number;
  /** The repository of the folder in which it was typed. Earlier releases recorded none. */
  readonly repository?: string | null | undefined;
  /** That folder, unless it is the user's home. */
  readonly typedIn?: string | undefined;
}

export interface Logins {
  readonly saved: readonly Login[];
  /** The current one of each project, and that outside of all projects. */
  readonly current: readonly Login[];
}

export const hasEndpoint = ({ endpoints }: Profile, others: readonly string[]) =>
  endpoints.some((endpoint) => others.includes(endpoint));

export const isSameTarget = (profile: Profile, other: Profile) =>
  hasEndpoint(profile, other.endpoints) && profile.cluster === other.cluster;
