import type { Caller } from './auth/caller.ts';
import type { RestoreStatus, RestoreStep, SnapshotReply } from './backup/restore_step.ts';
import type { Clocks } from './clocks.ts';
import type { ClusterReply, ClusterRequest } from './clusters/request.ts';
import type { CommandRequest } from './command.ts';
import type { EtcdError } from './errors/error.ts';
import type { Freshness, Provenance } from './freshness.ts';
import type { IdempotencyKey } from './idempotency.ts';
import type { MemberState } from './member_state.ts';
import type { MemberHint } from './placement/member_hint.ts';
import type { PoolHint, PoolRpc } from './replica_pool.ts';
import { timeLeftMs } from './second_attempt.ts';
import type { BasicCredentials, V2Call, V2Reply } from './v2/v2_call.ts';

/**
 * The interface between the gateway and a member: RPC methods of the Durable Object. They pass
 * strings, because forwarding a Request costs three times as much. The member decodes and encodes
 * the JSON, so that there is only one codec pass, in the object.
 */

/**
 * Precedes the path of a call that repeats a write. A member of an earlier release, which would
 * ignore the idempotency key, does not know such a path.
 */
export const REPEAT_PREFIX = 'repeat:';

/**
 * Precedes the path of a call in a batch that the member may serve only if the reply has room for
 * its values. A member of an earlier release, which would not check that, does not know the path.
 */
export const IF_ROOM_PREFIX = 'if-room:';

export function withoutPrefix(path: string, prefix: string): string {
  return path.startsWith(prefix) ? path.slice(prefix.length) : path;
}

export type BatchedCall = readonly [path: string, body: string, context: CallContext];

/** A call that goes on after the reply to its batch. Only this member knows the ticket. */
export interface LateCall {
  readonly member: string;
  readonly ticket: string;
}

/** Null: the member had no room for the response. The call has had no effect. */
export type BatchResult = CallReply | LateCall | null;

/** The password of a user, which counts until it is changed. */
export interface PasswordCredential {
  readonly kind: 'password';
  readonly username: string;
  readonly passwordRevision: number;
  /** The user had the password at this revision of users and roles. */
  readonly authRevision: number;
  /** What a member may store instead of the password: see member/auth/receipts.ts. */
  readonly receipt: string;
}

/** What a token stands for, as determined by the member that received the request. */
export type Credential =
  /** A token that the state knows by its digest. It is checked again each time that it matters. */
  | { readonly kind: 'kept'; readonly digest: Uint8Array; readonly index: number }
  | PasswordCredential
  /** A name confirmed once, by a signature or by another member. */
  | { readonly kind: 'vouched'; readonly caller: Caller; readonly expiresMs: number }
  /** The gateway has determined the user. */
  | ({ readonly kind: 'admitted' } & Admission)
  /** The token is invalid. */
  | { readonly kind: 'refused'; readonly error: EtcdError };

/** The parts of a request that come from its headers and query. */
export interface CallContext {
  /**
   * Null if no token was sent. An empty token was sent and is invalid, as in etcd. It may be a
   * password: see auth/password.ts.
   */
  readonly token: string | null;
  /** Set only by a member. If the token is the same, it stands for a password that was removed. */
  readonly receipt?: string | undefined;
  /**
   * From Grpc-Timeout. Null: only the server's own deadline applies. Zero or less has already
   * expired.
   */
  readonly timeoutMs: number | null;
  /** Grpc-Metadata-Hasleader: the call fails at once if there is no leader. */
  readonly requireLeader: boolean;
  /**
   * `?may_move=true`: the client has other endpoints. A member without a leader serves its watches
   * only briefly. Replicas and members of earlier releases ignore it.
   */
  readonly mayMove?: boolean;
  /** For a write that must take effect only once. Members of earlier releases ignore it. */
  readonly idempotency?: IdempotencyKey | undefined;
  /** For a read that a copy may answer. Members of earlier releases ignore it. */
  readonly freshness?: Freshness | undefined;
  /** `?utf8=true`: the response also contains bytes as text, where they are valid UTF-8. */
  readonly utf8?: boolean;
  /** What an idle HTTP stream gets instead of heartbeats. Earlier releases know only those. */
  readonly whenIdle?: 'probe' | 'nothing';
  /** The URL at which the caller has reached the cluster, for responses that list members. */
  readonly clientUrl?: string;
  /**
   * Set only by the member that received the request, if authentication is on and there is a token.
   */
  readonly credential?: Credential;
  /** The gateway has accepted a credential of the deployment, or the embedding Worker's word. */
  readonly admission?: Admission | undefined;
  /** Of a session whose token the gateway has checked: the rules for later ones. */
  readonly laterTokens?: LaterTokens;
  /** The token is such a later one, and the member has not checked it yet. */
  readonly isUnchecked?: boolean;
  /** The call is the deployment's own, so the limit on the requests of clients does not apply. */
  readonly isInternal?: boolean;
  /** The call has left a batch, in which it passed that limit. */
  readonly isCounted?: boolean;
  /** Set by the member, if the request has arrived by a WebSocket. */
  readonly socketId?: number;
  /** Set with it: see settings/access_variables.ts. */
  readonly accessDigest?: string;
  /** The caller takes a successful response as `content`, in this encoding. */
  readonly pieces?: 'json' | 'protobuf';
  /** If the write waits for read leases, the member replies at once with a {@link LateCall}. */
  readonly mayDefer?: boolean;
  /** Set by the member for such a call, and for a lock: it has begun to wait for others. */
  readonly onKept?: () => void;
  /** Set by the member for a call with {@link IF_ROOM_PREFIX}. False: it must not begin. */
  readonly takeRoom?: (request: CommandRequest) => boolean;
  /** A random name for a read that may take long, by which the gateway can abandon it. */
  readonly callId?: string;
  /** Set by the member, if the door can tell that the caller no longer waits. */
  readonly hasLeft?: () => boolean;
}

/** The context of a call that has no token and no deadline. */
export const ANONYMOUS: CallContext = { token: null, timeoutMs: null, requireLeader: false };

/** The context of an attempt that begins so long after its call. */
export function contextAfter(context: CallContext, elapsedMs: number): CallContext {
  if (context.timeoutMs === null || elapsedMs <= 0) return context;
  return { ...context, timeoutMs: timeLeftMs(context.timeoutMs, elapsedMs) };
}

/** A credential of the deployment, which counts instead of a token of the cluster. */
export interface Admission {
  /** The user as which the request acts, if authentication is enabled in the cluster. */
  readonly role: string;
  /** See subject.ts. */
  readonly subject?: string;
  /** When the credential was issued and when it ends. Null: it was valid at this moment. */
  readonly issuedMs: number | null;
  readonly expiresMs: number | null;
  /** The digest of the secret that is the credential, or has signed it; or a `bindingGrant`. */
  readonly secret?: string;
  readonly sponsor?: Sponsor;
}

/** What a member needs besides its variables to admit a token: see clusters/access.ts. */
export interface LaterTokens {
  readonly isOpen: boolean;
  /** The members of the deployment's own cluster; none if its users may not use named ones. */
  readonly members: readonly string[];
}

/** The user of the deployment's own cluster on whose permission an admission rests. */
export interface Sponsor {
  readonly token: string;
  /** Null if a member of an earlier release has checked the token. */
  readonly user: string | null;
  /** Of the user's token. The permission may name it. */
  readonly subject?: string;
  /** If the user has sent a password. */
  readonly receipt?: string;
  /** The members of that cluster, which know whether the permission still holds. */
  readonly members: readonly string[];
  readonly checkedMs: number;
}

/** A response as bytes, or as a stream of them. */
export interface Content {
  readonly body: Uint8Array | ReadableStream<Uint8Array>;
  /** The size of the response in protobuf. */
  readonly bytes: number;
}

export interface CallReply {
  readonly status: number;
  readonly body: string;
  /** Replaces the body: in protobuf always, in JSON if it is large. Earlier releases have none. */
  readonly content?: Content;
  /** The name of the leader as far as this member knows: only a routing hint. */
  readonly leader: string | null;
  /** The request had no effect, not even a proposal, so the gateway may try another member. */
  readonly retry: boolean;
  /** Of a successful read with a `freshness`. Earlier releases state none. */
  readonly provenance?: Provenance | undefined;
  /** The current members, if they differ from the founders of the cluster. */
  readonly members?: readonly MemberHint[];
  /** How long a read took at the member, if the members are in several locations. */
  readonly servedMs?: number;
  /** Every member knows the features up to this level. Absent: level 0. See config/features.ts. */
  readonly featureLevel?: number;
  /** Of an internal call that succeeded: its user; empty while authentication is disabled. */
  readonly user?: string;
  /** The subject of that user's token. */
  readonly subject?: string;
  /** Of that user's password, if the call had one. */
  readonly receipt?: string;
  /** The object belongs to no cluster: see {@link ClusterRequest}. `retry` is true as well. */
  readonly isAbsent?: boolean;
  /** Of a batch, in the order of its calls. */
  readonly results?: readonly BatchResult[];
  /** Only from a replica. */
  readonly pool?: PoolHint | undefined;
}

/** A large response takes the memory of its object until it is read. */
export function discardContent({ content }: CallReply): void {
  if (content?.body instanceof ReadableStream) content.body.cancel().catch(() => {});
}

/** The response of an endpoint that is not a method. */
export interface PlainReply {
  readonly status: number;
  readonly contentType: string;
  readonly body: string;
  /** Absent while the member serves. */
  readonly state?: MemberState;
  /** Of a member that is removed, or will be in a moment: the members to ask instead. */
  readonly members?: readonly MemberHint[];
  readonly clocks?: Clocks;
}

/**
 * A member as the gateway sees it. No method throws an error of its own: an exception comes from
 * the platform and means that the object was unreachable or was lost during the call.
 */
export interface MemberRpc extends PoolRpc {
  /** Calls one unary gateway method, with a path such as "/v3/kv/put" and the body as text. */
  call(path: string, body: string, context: CallContext): Promise<CallReply>;
  /**
   * Several calls in one, because a call to an object costs more time and money than a get or a
   * put. Members of earlier releases lack this method.
   * @param isShared each call is of a Worker request of its own, which the platform bills
   */
  batch(calls: readonly BatchedCall[], isShared: boolean): Promise<CallReply>;
  /** Waits for the reply to a {@link LateCall}, which is the only one of the `results`. */
  late(ticket: string): Promise<CallReply>;
  /** The caller of that read has left. Members of earlier releases lack this method. */
  abandon(callId: string): Promise<void>;
  /** Calls the v2 API, except for requests that wait, which are streams. */
  v2(call: V2Call, credentials: BasicCredentials, admission?: Admission): Promise<V2Reply>;
  /**
   * Serves "/version", "/metrics", "/health", "/livez", "/readyz" and "/readyz/<check>", with the
   * query without "?". The gateway itself uses "/members", a list of {@link MemberHint} in JSON,
   * and for /metrics "/usage", the usage that the platform bills, and "/root", whose status is 200
   * if the caller has the role root.
   */
  inspect(path: string, query: string, caller?: CallContext): Promise<PlainReply>;
  /** Delivers messages of a peer (CBOR) and returns the messages for it (CBOR). */
  raft(body: ArrayBuffer): Promise<ArrayBuffer>;
  /** Creates, describes, changes or deletes a named cluster. */
  cluster(request: ClusterRequest): Promise<ClusterReply>;
  /** Takes a step of a restore in place. It throws if the member has no database. */
  restoreInPlace(step: RestoreStep): Promise<RestoreStatus>;
  /** The operator's snapshot, which needs no quorum. It throws if the member has no database. */
  snapshot(): Promise<SnapshotReply>;
  /** Like `raft`, but over a WebSocket: a request with an Upgrade header and a 101 response. */
  fetch(request: Request): Promise<Response>;
}
