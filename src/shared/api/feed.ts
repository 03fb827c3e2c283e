import type { ClusterDefinition } from './clusters/definition.ts';
import type { HostLocation } from './placement/location.ts';

/**
 * The interface between a replica and its parent: any member for the first replica of a location,
 * and that replica for the others. The replica calls `feed`, and the parent calls `push`.
 */

/** The cluster that a replica copies. Its data is of no use for any other. */
export interface Origin {
  readonly clusterId: string;
  /** Null for the deployment's own cluster. */
  readonly definition: ClusterDefinition | null;
}

/** The keys whose changes a parent pushes to a replica. */
export interface Subscription {
  /** The name of the replica's object. */
  readonly replica: string;
  /** The replica raises it with each change, so that a late request has no effect. */
  readonly number: number;
  /** None: the subscription has ended. */
  readonly prefixes: readonly Uint8Array[];
}

/** Committed entries that are durable at the parent. */
export interface Batch {
  /** The index before the first entry. */
  readonly after: number;
  /** In the form of a row of the log; null if there are none. */
  readonly entries: Uint8Array | null;
  /** The parent's outcome checksum after the last entry; null if it no longer knows it. */
  readonly checksum: {
    readonly definition: number;
    readonly base: number;
    readonly value: number;
  } | null;
  /** The parent's applied index and feature level, which may be beyond these entries. */
  readonly lastIndex: number;
  readonly featureLevel: number;
}

export interface FollowRequest {
  readonly kind: 'follow';
  /** The replica's {@link Origin} in JSON. */
  readonly origin: string;
  /** The last entry that the replica has. */
  readonly index: number;
  /** The parent's state must be at most this old. 0 asks for a new proof. */
  readonly ageMsMax: number;
  /** A client of the replica has asked for a read lease, and the seal was open. */
  readonly wantsReadLease: boolean;
  /** The parent records it before it takes the proof. */
  readonly subscription: Subscription | null;
}

export type FeedRequest = FeedQuestion & {
  /** That of the replica. A member records it, so that the bill finds the replicas. */
  readonly location?: HostLocation;
  /** See member/platform/call_depth.ts. */
  readonly depth?: number;
};

type FeedQuestion =
  | FollowRequest
  /** The first request of a replica without data. */
  | { readonly kind: 'origin' }
  /** The next chunk of a snapshot. Without a transfer, the parent opens one. */
  | {
      readonly kind: 'chunk';
      readonly origin: string;
      readonly transferId: string | null;
      readonly sequence: number;
    }
  /** A client of the replica uses a simple token, and half of its life is over. */
  | { readonly kind: 'renew'; readonly origin: string; readonly tokenDigest: Uint8Array };

export type FeedOutcome =
  /** To `origin`, and to any request that names another one. A read index has confirmed it. */
  | { readonly kind: 'origin'; readonly origin: Origin }
  | {
      readonly kind: 'entries';
      readonly batch: Batch;
      /** The age of the state at `batch.lastIndex` when the request was sent, at most. */
      readonly ageMs: number;
    }
  /** The entries are compacted, so the replica needs a snapshot. */
  | { readonly kind: 'compacted' }
  /** The parent has a subscription with this number or a higher one, which it keeps. */
  | { readonly kind: 'superseded'; readonly number: number }
  /** The chunk is null after the last one. */
  | {
      readonly kind: 'chunk';
      readonly transferId: string;
      readonly chunk: Uint8Array | null;
      /** The size of the parent's state. Releases before 0.5.0 leave it out. */
      readonly stateBytes?: number;
    }
  | { readonly kind: 'renewed' }
  /** The cluster does not exist or can have no replicas. The replica deletes its data. */
  | { readonly kind: 'refused'; readonly reason: string }
  /** This parent cannot respond now. Another member may. */
  | { readonly kind: 'unavailable'; readonly reason: string };

export type FeedReply = FeedOutcome & {
  /** The names of the leader and of other members, if a member knows them. */
  readonly leader?: string | null;
  readonly members?: readonly string[];
};

export interface Push {
  /** A replica of any other cluster deletes its data. */
  readonly origin: string;
  /** Without entries, a replica that is behind catches up by `follow`. */
  readonly batch: Batch;
  /** The entries continue those of a push that is still in flight, which this one may overtake. */
  readonly isAhead?: boolean;
  /** Why the cluster can have no replicas any longer. The replica deletes its data. */
  readonly refusal?: string | undefined;
  /** The parent is a replica that cannot keep up, so this one hands its watchers back too. */
  readonly isLagging?: boolean;
  /** See member/platform/call_depth.ts. */
  readonly depth?: number;
}

export type PushReply =
  /** The replica has applied the entries up to this index, and they are durable there. */
  | { readonly kind: 'applied'; readonly index: number }
  /** The replica has no watchers or no data, and ends the subscription. */
  | { readonly kind: 'ended' }
  | { readonly kind: 'unavailable' };

/** Methods of the objects. As in MemberRpc, an exception comes from the platform. */
export interface FeedRpc {
  feed(request: FeedRequest): Promise<FeedReply>;
  push(push: Push): Promise<PushReply>;
}
