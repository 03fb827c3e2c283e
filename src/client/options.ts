import type { Clock } from './clock.ts';
import type { Fetcher } from './transport/channel.ts';
import type { OpenSocket } from './transport/socket.ts';

/** Credentials: a user with a password, or a token. */
export interface AuthOptions {
  /** The name of the user. The client gets a token for the password when it needs one. */
  readonly username?: string;
  /** The password of the user. */
  readonly password?: string;
  /**
   * The first token. Without a username it is the only one. Or a function that returns a new token:
   * the client calls it at its first use, and whenever the server rejects the last token.
   */
  readonly token?: string | (() => string | Promise<string>);
}

/** Lets a copy near the client answer a read. Without these options a read is linearizable. */
export interface FreshnessOptions {
  /**
   * The result has every write that finished more than this long before the call, and everything
   * that this client has written or seen. At most 60,000. 0: the read is linearizable.
   */
  readonly maxStalenessMs?: number | undefined;
  /**
   * The keys and values are the present ones. A copy answers if their prefix has a read lease,
   * which relies on the rates of clocks.
   */
  readonly leased?: boolean | undefined;
  /**
   * A text from `etcd.minRevision`, perhaps of another client: reads see at least what that client
   * had seen. If a call has neither a bound nor a default, this option gives it one of 5 seconds.
   */
  readonly minRevision?: string | null | undefined;
  /**
   * While the cluster does not respond, the isolate may answer a bounded or leased read with a copy
   * up to this age, at most an hour, and so may a view that the caller holds. The result then has
   * the source `stale`.
   */
  readonly staleIfErrorMs?: number | undefined;
}

/**
 * How a client connects to its cluster. Its options of freshness are the defaults of `get`,
 * `getAll` and `view`; `minRevision` only raises its floor.
 */
export interface EtcdOptions extends FreshnessOptions {
  /**
   * The URLs of members or of a deployment, one or several. The client tries them in this order,
   * and prefers the one that responded last. A session prefers the leader, if it is among them.
   */
  readonly endpoints?: string | readonly string[];
  /** A service binding to a deployment, instead of endpoints. */
  readonly binding?: Fetcher;
  /**
   * With a service binding: the request that your Worker serves. Reads then go to the member that
   * is fastest from here, instead of the leader, and parallel calls keep a connection free for the
   * case that a member stalls.
   */
  readonly request?: object;
  /** A named cluster of the deployment. Without a name, the deployment's own. */
  readonly cluster?: string;
  /** Without credentials the calls are anonymous. */
  readonly auth?: AuthOptions;
  /**
   * By default each call is a request, and all watches share one WebSocket where one can be had.
   * `fetch`: only requests. `session`: one WebSocket for everything, with many calls in a frame.
   */
  readonly transport?: 'fetch' | 'session';
  /**
   * `reads`: a session with a deployment goes to the member that is fastest for reads, instead of
   * the leader. Its writes may take longer. The session that only carries watches always does.
   */
  readonly prefer?: 'reads' | 'writes';
  /** The default timeout of a call, including retries. 10 seconds if not set. */
  readonly timeoutMs?: number;
  /** Calls fail at once while their member knows no leader. */
  readonly requireLeader?: boolean;
  /**
   * By default each put, deletion, transaction and increment has an idempotency key, so that the
   * client can repeat it after a lost response. False: only those with a key of the caller.
   */
  readonly idempotency?: boolean;
  /** Replaces the platform's fetch. Watches then use it too, unless `webSocket` is set. */
  readonly fetch?: Fetcher['fetch'];
  /** Opens the WebSocket of a session, if the platform has none: `(url) => new WebSocket(url)`. */
  readonly webSocket?: OpenSocket;
  /**
   * The clock by which leases are renewed and expire, for tests that move the time. Timeouts of
   * calls follow the platform's clock.
   */
  readonly clock?: Clock;
}

/** The options of every call. */
export interface CallOptions {
  /** Aborts the call for its caller. The server may still execute a request in flight. */
  readonly signal?: AbortSignal | null | undefined;
  /** The timeout of the call, including everything that it does inside. 0: no timeout. */
  readonly timeoutMs?: number | undefined;
}

/** The options of a read. A bound or `leased` replaces the client's defaults for both. */
export interface ReadOptions extends CallOptions, FreshnessOptions {}

/** The options of a put, a deletion, a transaction and an increment. */
export interface WriteOptions extends CallOptions {
  /**
   * Your own name for the write, such as the id of a webhook: up to 250 ASCII characters. For ten
   * minutes, or less under load, a write with the same key returns the first result.
   */
  readonly idempotencyKey?: string | undefined;
  /**
   * A server without deadlines, such as etcd, attaches a key with a `ttl` to a lease. With `false`,
   * the put fails with `Code.unimplemented` instead.
   */
  readonly leaseFallback?: boolean | undefined;
}
