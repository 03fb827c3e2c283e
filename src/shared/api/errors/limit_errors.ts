import { Code, TOO_MANY } from './client_errors.ts';

/** The close frame of a WebSocket has room for 92 bytes of the detail. */
function tooMany(detail: string): readonly [Code, string] {
  return [Code.resourceExhausted, `${TOO_MANY}: ${detail}`];
}

/** The limits for which etcd has only `too many requests`, each with its cause and the way out. */
export const LIMIT_ERRORS = {
  tooManyWrites: tooMany('the queue of writes at this member is full or slow; send fewer at once'),
  lateWrite: tooMany(
    'the writes before this one have timed out; check the members and their links',
  ),
  tooManyKeptWrites: tooMany('too many writes wait for read leases or for room; try again'),
  reclaimingSpace: tooMany('the quota is full while the member drops old history; try again'),
  unconfirmedLimit: tooMany('the database has refused rows, and may be full; try again'),
  tooManyReads: tooMany('the queue of reads at this member is full; send fewer at once'),
  tooManyLongReads: tooMany('too many long reads wait at this member; read or sort fewer keys'),
  tooManyLargeReads: tooMany('too many large reads wait for memory; use a limit, or send fewer'),
  tooManyLargeReplies: tooMany('too many large responses are unread; read them, or use a limit'),
  tooManyLargeBodies: tooMany(
    'the gateway has no memory for more large bodies; send fewer at once',
  ),
  memberOverloaded: tooMany("the platform's queue for this member is full; try again later"),
  tooManyLeases: tooMany('the cluster has its maximum of leases; revoke some, or give keys a ttl'),
  tooManyGuestLeases: tooMany(
    'guests have their share of leases; revoke some, or raise EDGETCD_GUEST_LEASE_PERCENT',
  ),
  tooManyHeldLeases: tooMany('this member has its maximum of presence leases; use more clusters'),
  tooManyKeepAlives: tooMany('the queue of keepalives at this member is full; renew less often'),
  tooManyWaiters: tooMany('too many clients wait for locks and elections here; try again later'),
  slowQueue: tooMany('the queue of this lock or election outlasts the timeout; try again later'),
  tooManyLogins: tooMany('too many passwords wait to be hashed; reuse tokens, or try again'),
  tooManySnapshots: tooMany('this member sends its maximum of snapshots; wait until one has ended'),
  tooManyConfChanges: tooMany('too many changes of membership are waiting; make one at a time'),
  tooManyStreams: tooMany(
    'too many open streams; close some, or raise ETCD_MAX_CONCURRENT_STREAMS',
  ),
  tooManyStreamRequests: tooMany('too many are unanswered on this stream; wait for the responses'),
  tooManyEarlyMessages: tooMany('too many arrived before the stream had resumed; open it again'),
  tooManyStreamWatches: tooMany('this stream has its maximum of watches; open another stream'),
  tooManyWatchedBytes: tooMany("the keys of this member's watches are too large; watch prefixes"),
  tooManyV2Waits: tooMany('this member has its maximum of v2 waits; wait on fewer directories'),
  tooManyDiscoveryTokens: tooMany('the discovery service is full; wait until a token has expired'),
} as const;
