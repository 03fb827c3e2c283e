/**
 * The user on whose behalf a request runs. Commands in the log carry these fields, so that every
 * member makes the same decision at the same index.
 */
export interface Caller {
  /** Empty for an anonymous caller, which has no permissions while authentication is on. */
  readonly username: string;
  /** The claim `sub` of the token, or empty: see subject.ts. */
  readonly subject: string;
  /** In a named cluster, the deployment's user that acts. It is no part of a command. */
  readonly sponsor?: string | undefined;
  /** The revision of users, roles and permissions at which the name was determined. */
  readonly authRevision: bigint;
  /** The member acts on its own behalf. */
  readonly internal: boolean;
}

/** A client without credentials. */
export const NOBODY: Caller = { username: '', subject: '', authRevision: 0n, internal: false };

/** A member that acts on its own behalf: it publishes its name or removes what has expired. */
export const INTERNAL: Caller = { ...NOBODY, internal: true };
