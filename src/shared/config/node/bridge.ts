/** Limits of the process that serves gRPC for a cluster. Units are the last word of a name. */
export const grpcProxyLimits = {
  /** One message of a stream to the bridge: a watch response may hold a thousand revisions. */
  messageBytesMax: 256 * 1024 * 1024,
  /** The bridge skips an endpoint that does not accept a connection within this time. */
  connectMs: 3_000,
  /** A cluster that does not respond within this time is unhealthy. */
  healthMs: 8_000,
  /**
   * Connections of the bridge for one token. With four, 64 writers get two to three times the
   * throughput of one; more than four change nothing. The bridge opens another one when each has
   * this many calls in flight.
   */
  links: 4,
  callsPerLink: 4,
  /**
   * Named clusters with connections at the same time. An idle connection closes on its own, so that
   * far more clusters can have clients.
   */
  clustersMax: 4_096,
  /**
   * A connection without operations: its client has disconnected, or its token has been renewed.
   */
  idleMs: 60_000,
  /** Writes on their way to one cluster: less than the 2 MiB that the smallest member lets wait. */
  writeBytesMax: 1.75 * 1024 * 1024,
  /** The same at a self-hosted member's own port. It lets 32 MiB wait, for all of its doors. */
  ownWriteBytesMax: 16 * 1024 * 1024,
  /** Further writes that wait for that room. */
  heldBytesMax: 256 * 1024 * 1024,
  /**
   * The response to a range that is too large for a member, which the bridge joins from a stream.
   * That is ten times a member's largest, and a page of 10,000 Kubernetes objects of 25 kB.
   */
  largeRangeBytesMax: 256 * 1024 * 1024,
  /** All such responses, until their clients have read them. Two are read at a time. */
  largeRangesBytesMax: 512 * 1024 * 1024,
  /** Further ranges that wait for that memory. Each keeps only its request and a timer. */
  largeRangesWaitingMax: 1_024,
  /** How often the bridge begins such a read. Only a compaction in its middle ends one. */
  largeRangeAttemptsMax: 3,
  /** Bytes buffered for a client of the bridge before its source is paused. */
  highWaterBytes: 1024 * 1024,
  /** A client with a shared source, which cannot be paused, is disconnected beyond this. */
  bufferBytesMax: 64 * 1024 * 1024,
  /** A watch that cannot join a shared source within this time gets its own. */
  joinMs: 1_000,
  /** How long events wait behind a progress notice for a source that lags. */
  progressMs: 1_000,
  /**
   * etcd allows 2^32 - 1 streams per connection; without a limit from the server a client assumes
   * 100.
   */
  streamsPerConnectionMax: 1_000_000,
  /** The metadata of a request: the limit of grpc-go, and so of etcd. */
  headersBytesMax: 16 * 1024 * 1024,
  /** The flow-control window of a connection: the largest request fits without waiting. */
  connectionWindowBytes: 4 * 1024 * 1024,
  streamWindowBytes: 2 * 1024 * 1024,
  /** Bytes of incomplete messages on one connection. */
  receivingBytesMax: 512 * 1024 * 1024,
  /** The largest frame to a client: a larger one would delay the frames behind it. */
  sentFrameBytesMax: 64 * 1024,
  /** Unsent bytes in a connection's socket before the data of its streams waits. */
  socketBytes: 256 * 1024,
  /** A client that leaves this much unread while it causes more responses is disconnected. */
  unreadBytesMax: 4 * 1024 * 1024,
  /** The bridge slows down reading from a client that cancels more calls than this. */
  resetsBurst: 10_000,
  resetsPerSecond: 10_000,
  /** How long a client has to react before its connection is closed. */
  goodbyeMs: 1_000,
  /** How long pending calls may take when the bridge stops; etcd allows 7 s. */
  drainMs: 5_000,
} as const;

/**
 * Keys of an etcd file that a restore keeps in memory at once: 200 to 300 MB. A file with more keys
 * is read several times.
 */
export const IMPORTED_KEYS_AT_ONCE = 1_000_000;
