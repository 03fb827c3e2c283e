import type { Jurisdiction } from '../placement/jurisdiction.ts';
import type { HostLocation } from '../placement/location.ts';
import type { MemberHint } from '../placement/member_hint.ts';
import type { ClusterDefinition, ClusterLimits, CopySource, InitialAuth } from './definition.ts';
import type { ClusterPlan, LimitChanges } from './options.ts';

/**
 * Requests to an object about its named cluster as a whole. The gateway sends them to the first
 * member, which passes on what concerns the others.
 */
export type ClusterRequest =
  | {
      /** use: a client uses the cluster for the first time. create: a client creates it. */
      readonly kind: 'use' | 'create';
      /** Its jurisdiction is where the gateway has looked for the object. */
      readonly plan: ClusterPlan;
      readonly copy?: CopyPlan;
    }
  /** A member of the cluster has added this one, or has changed the definition. */
  | { readonly kind: 'join'; readonly definition: ClusterDefinition }
  /** They name the time of the creation, because they may arrive when another one has the name. */
  | {
      readonly kind: 'changeLimits';
      readonly createdMs: number;
      readonly limits: LimitChanges;
      /** For a cluster that takes the place of a lost one. */
      readonly inherited?: Partial<Pick<ClusterDefinition, 'replacedMs' | 'auth'>>;
    }
  | {
      readonly kind: 'delete';
      readonly createdMs: number;
      /** A copy has failed. If it has all keys it may have served clients, and still `exists`. */
      readonly unlessCopied?: boolean;
    }
  /** The first member of a copy takes the next step. Its definition shows whether more follow. */
  | { readonly kind: 'copy'; readonly createdMs: number }
  /** Any member that serves reports the current users and roles. */
  | { readonly kind: 'users' }
  | { readonly kind: 'describe' };

export interface CopyPlan {
  readonly source: CopySource;
  /** The users and roles of the source, instead of those in the plan; null: it needs no login. */
  readonly auth: InitialAuth | null;
}

export type ClusterReply =
  | { readonly outcome: 'created' | 'exists'; readonly definition: ClusterDefinition }
  | {
      readonly outcome: 'described';
      readonly description: MemberDescription;
      /** See `ownBackupsAfterMs`. Members of earlier releases leave it out. */
      readonly ownBackupsAfterMs?: number;
    }
  | { readonly outcome: 'users'; readonly auth: InitialAuth | null }
  /** Also the outcome of a deletion. */
  | {
      readonly outcome: 'absent';
      /**
       * The directory and the default cluster describe themselves by their feature level, which is
       * null before their first start. Earlier releases leave it out.
       */
      readonly level?: number | null;
      /** The members that this one knows: in 0.5.0 its first ones, and before that left out. */
      readonly founders?: readonly string[];
      /** Left out by a member that may not take part, and before 0.6.0. */
      readonly ids?: MemberIds;
      /** The members that have replaced this one. */
      readonly successors?: readonly string[];
    }
  /** The deletion has begun. The sender repeats the request until the cluster is absent. */
  | { readonly outcome: 'stopping' }
  /** A cluster of this name was deleted. Only an explicit request creates it again. */
  | { readonly outcome: 'wasDeleted'; readonly deletedMs: number }
  /** The objects of the cluster are in another jurisdiction. */
  | { readonly outcome: 'elsewhere'; readonly jurisdiction: Jurisdiction | null }
  /** The request had no effect, or did not complete. The client may repeat it. */
  | { readonly outcome: 'failed'; readonly reason: string };

/** The ids by which members tell their own history from another. */
export interface MemberIds {
  readonly cluster: string;
  readonly member: string;
  /** The id of each known member's database, also of this one's, by the id of the member. */
  readonly databases: Readonly<Record<string, string>>;
}

/** The report of a member, which it gives without waking up. */
export interface MemberDescription {
  readonly limits: ClusterLimits;
  readonly bytes: number;
  /** When the member last had something to count; null before that. */
  readonly usedMs: number | null;
  /** The current members, if they differ from the founders. */
  readonly members: readonly MemberHint[] | null;
  /** The member was removed, so `members` are those that it last found. */
  readonly isRemoved?: boolean;
  /** The cost of this month so far, at list prices. */
  readonly monthDollars: number;
  /** Where the replicas are that have followed this member. */
  readonly replicas?: readonly HostLocation[];
  /** The usage of a month like the last hour. Absent in earlier releases. */
  readonly projection?: Readonly<Record<string, number>>;
  /** The cluster is a copy that does not have all keys yet. */
  readonly isIncomplete?: boolean;
}
