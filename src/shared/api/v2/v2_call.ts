import type { MemberHint } from '../placement/member_hint.ts';
import type { KeysRefusal, KeysRequest } from './keys_request.ts';
import { encodeV2Error, V2Error } from './v2_error.ts';

/** The interface between the gateway and a member for the v2 API. */

/** The credentials of HTTP Basic, if they are readable. */
export type BasicCredentials =
  /** Null: the request has no such header and comes from a guest. */
  | null
  | 'malformed'
  | { readonly user: string; readonly password: string }
  /** The request has no such header, but its connection has a client certificate. */
  | { readonly certificateToken: string };

/** A request that waits for key events. */
export interface KeysWait {
  readonly request: KeysRequest;
  readonly credentials: BasicCredentials;
  /** The path contains a discovery token, which permits any client that knows it to wait there. */
  readonly byToken?: true;
}

/** A request to the discovery service. */
export interface DiscoveryRequest {
  /**
   * A request about the token's directory or its content, with the path that it has among the keys.
   */
  readonly keys: KeysRequest | KeysRefusal;
  readonly target: DiscoveryTarget;
  /** The lifetime of a token. */
  readonly ttlSeconds: number;
}

/** A part of the directory of a token. */
export interface DiscoveryTarget {
  readonly token: string;
  readonly part: 'directory' | 'size' | 'member';
}

/** A request that does not concern keys. */
export interface V2AdminRequest {
  readonly method: string;
  /** The path below the prefix: `ab` for /v2/members/ab. */
  readonly rest: string;
  readonly contentType: string;
  readonly body: string;
}

export type V2Call =
  | { readonly kind: 'keys'; readonly request: KeysRequest | KeysRefusal }
  | { readonly kind: 'discovery'; readonly request: DiscoveryRequest }
  | { readonly kind: 'auth'; readonly request: V2AdminRequest }
  /** `origin` is the `clientUrl` of a CallContext. Earlier releases send it only for `peers`. */
  | { readonly kind: 'members'; readonly request: V2AdminRequest; readonly origin?: string }
  | { readonly kind: 'machines'; readonly origin?: string }
  | { readonly kind: 'peers'; readonly origin: string }
  | { readonly kind: 'stats'; readonly of: 'self' | 'leader' | 'store' };

export interface V2Reply {
  readonly status: number;
  readonly headers: Readonly<Record<string, string>>;
  readonly body: string;
  /** As in CallReply. */
  readonly leader: string | null;
  readonly retry: boolean;
  readonly isAbsent?: boolean;
  readonly members?: readonly MemberHint[];
}

/** The response of a member that is not running or has failed. @param retry nothing has changed */
export function unavailableV2(reason: string, retry = true): V2Reply {
  const headers = { 'Content-Type': 'application/json', 'X-Etcd-Index': '0' };
  const body = encodeV2Error(new V2Error(300, `etcdserver: ${reason}`, 0));
  return { status: 500, headers, body, leader: null, retry };
}
