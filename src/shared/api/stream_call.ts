import type { CallContext } from './call.ts';
import type { MemberHint } from './placement/member_hint.ts';
import type { PoolHint } from './replica_pool.ts';

/**
 * The interface between the gateway and a member for calls whose response is not a single text. The
 * gateway creates the request with its own path and headers, so that clients cannot set them, and
 * forwards the member's Response.
 */

/**
 * How the frames of a stream are delivered: `stream` as lines of JSON, `events` as server-sent
 * events, `socket` over a WebSocket. `wait` is a unary method that responds after an event. `keys`
 * is a waiting request of the v2 API, with a KeysWait of v2/v2_call.ts as its body.
 */
export type Delivery = 'stream' | 'events' | 'socket' | 'wait' | 'keys';

const DELIVERIES: readonly Delivery[] = ['stream', 'events', 'socket', 'wait', 'keys'];

const CONTEXT_HEADER = 'x-edgetcd-context';
const LEADER_HEADER = 'x-edgetcd-leader';
const RETRY_HEADER = 'x-edgetcd-retry';
const MEMBERS_HEADER = 'x-edgetcd-members';
const ABSENT_HEADER = 'x-edgetcd-absent';
const POOL_HEADER = 'x-edgetcd-pool';

/**
 * On a waiting call: the gateway accepts a response whose head precedes its outcome. On such a
 * response: the body is a CallReply as JSON, after white space.
 */
export const EARLY_HEAD = ['x-edgetcd-early-head', '1'] as const;

/**
 * The header of an error response which says that the request had no effect, not even a proposal.
 */
export const NOTHING_DONE = [RETRY_HEADER, '1'] as const;

/** The streams that follow changes. Their silence tells the caller that nothing has changed. */
export const FOLLOWING_PATHS: readonly string[] = ['/v3/watch', '/v3/election/observe'];

/** The query parameter for {@link CallContext.mayMove}. */
export const MAY_MOVE = 'may_move';

export interface StreamCall {
  readonly delivery: Delivery;
  /** The gateway's path: `/v3/watch`. */
  readonly path: string;
  readonly context: CallContext;
}

/** Encodes a call as a request to a member. */
export function encodeStreamCall(call: StreamCall, init: RequestInit): Request {
  const headers = new Headers(init.headers);
  // A token may contain characters that headers do not allow.
  headers.set(CONTEXT_HEADER, encodeURIComponent(JSON.stringify(call.context)));
  // The path of a socket may be anything that begins with /v3/.
  const path = encodeURIComponent(call.path);
  return new Request(`http://member/${call.delivery}/${path}`, { ...init, headers });
}

/** Decodes the call in a request; null if there is none. */
export function decodeStreamCall(request: Request): StreamCall | null {
  const { pathname } = new URL(request.url);
  const delivery = DELIVERIES.find((each) => pathname.startsWith(`/${each}/`));
  const context = request.headers.get(CONTEXT_HEADER);
  if (delivery === undefined || context === null) return null;
  const path = decodeURIComponent(pathname.slice(delivery.length + 2));
  return { delivery, path, context: JSON.parse(decodeURIComponent(context)) as CallContext };
}

/** What a member adds to its Response for the gateway: see CallReply. */
export interface StreamHints {
  readonly leader: string | null;
  readonly retry: boolean;
  readonly isAbsent?: boolean;
  readonly members?: readonly MemberHint[];
  readonly pool?: PoolHint | undefined;
}

export function encodeHints({
  leader,
  members,
  retry,
  isAbsent,
  pool,
}: StreamHints): Record<string, string> {
  const headers: Record<string, string> = {};
  if (leader !== null) headers[LEADER_HEADER] = encodeURIComponent(leader);
  if (retry) headers[RETRY_HEADER] = '1';
  if (members) headers[MEMBERS_HEADER] = JSON.stringify(members);
  if (isAbsent) headers[ABSENT_HEADER] = '1';
  if (pool) headers[POOL_HEADER] = JSON.stringify(pool);
  return headers;
}

export function decodeHints(headers: Headers): StreamHints {
  const leader = headers.get(LEADER_HEADER);
  const members = headers.get(MEMBERS_HEADER);
  const pool = headers.get(POOL_HEADER);
  return {
    ...(pool !== null && { pool: JSON.parse(pool) as PoolHint }),
    ...(members !== null && { members: JSON.parse(members) as MemberHint[] }),
    leader: leader === null ? null : decodeURIComponent(leader),
    retry: headers.get(RETRY_HEADER) !== null,
    isAbsent: headers.get(ABSENT_HEADER) !== null,
  };
}
