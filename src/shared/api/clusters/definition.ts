import type { Jurisdiction } from '../placement/jurisdiction.ts';
import type { Location } from '../placement/location.ts';

/**
 * A named cluster of a deployment, as it was created. Each of its members keeps the definition in a
 * row, and derives its settings from it and from the variables of the deployment.
 */
export interface ClusterDefinition {
  readonly name: string;
  readonly createdMs: number;
  /**
   * When an earlier cluster of this name was deleted; credentials that were issued before are
   * invalid. Null if there was none.
   */
  readonly replacedMs: number | null;
  readonly members: readonly FoundingMember[];
  /** Null: the platform may keep the members anywhere. */
  readonly jurisdiction: Jurisdiction | null;
  readonly limits: ClusterLimits;
  /** Null: authentication is disabled at first. */
  readonly auth: InitialAuth | null;
  /** It discards old versions to make room. A cluster of an earlier release keeps them all. */
  readonly compacts?: true;
  /** The level of the directory at that time: the deployment cannot return to an earlier one. */
  readonly featureLevel?: number;
  readonly inexact?: InexactKeys;
  /** Present until a copy has all keys of its source. It serves no client until then. */
  readonly source?: CopySource;
}

/** How many keys of a copy had a lease that has ended: see records/ended_leases.ts. */
export interface InexactKeys {
  readonly ended: number;
  readonly guessed: number;
}

/** The cluster that another one copies, in the same jurisdiction. */
export interface CopySource {
  readonly name: string;
  /** In decimal, like the revision. A new cluster of the same name has another id. */
  readonly clusterId: string;
  readonly revision: string;
  /** The request has named that revision. */
  readonly isPast?: boolean;
  readonly members: readonly string[];
}

export interface FoundingMember {
  readonly name: string;
  /** Null leaves the place to the platform. */
  readonly location: Location | null;
}

/** The limits of one cluster. Without a value those of the deployment apply. */
export interface ClusterLimits {
  /** The quota of the data, like ETCD_QUOTA_BACKEND_BYTES. */
  readonly bytes?: number;
  readonly requestsPerSecond?: number;
  readonly watchers?: number;
}

/** The roles and users of a cluster whose authentication is enabled from the start. */
export interface InitialAuth {
  readonly roles: readonly InitialRole[];
  readonly users: readonly InitialUser[];
}

export interface InitialRole {
  readonly name: string;
  readonly permissions: readonly {
    readonly type: 'READ' | 'WRITE' | 'READWRITE';
    /** Both in base64, as in etcd's JSON. */
    readonly key: string;
    readonly rangeEnd: string;
  }[];
}

export interface InitialUser {
  readonly name: string;
  /** Null: the user has no password, and acts only through a credential of the deployment. */
  readonly passwordHash: string | null;
  readonly roles: readonly string[];
}

const NAME_CHARS_MAX = 128;

/** A scratch cluster is for a rehearsal or a rescue. Only the operator token reaches it. */
export function isScratchName(name: string): boolean {
  return name.startsWith('_');
}

/** Why the text is not the name of a cluster, or null if it is one. */
export function nameProblem(text: string): string | null {
  if (text === '') return 'the name of a cluster is empty';
  const shown = JSON.stringify(text.slice(0, NAME_CHARS_MAX));
  if (text.length > NAME_CHARS_MAX) {
    return `the name of a cluster has at most ${NAME_CHARS_MAX} characters, ${shown}… has more`;
  }
  if (/^_?[A-Za-z0-9][A-Za-z0-9._-]*$/.test(text)) return null;
  const rule = 'consists of letters, digits, ".", "_" and "-", and begins with a letter or digit';
  return `the name of a cluster ${rule}, unlike ${shown}`;
}
