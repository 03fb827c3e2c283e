const KiB = 1024;
const MiB = 1024 * KiB;

/** How much of an isolate's 128 MB a member may use for each purpose. */
export interface MemoryBudget {
  /** Recent log entries, so that a follower that lags slightly costs no database read. */
  readonly logCacheBytesMax: number;
  /**
   * The newest versions of keys, decoded: a hot key is read and replaced without a query. At least
   * half of this number is kept (state/store/generational_cache.ts). An entry takes 300 bytes in
   * addition to its key and value.
   */
  readonly kvCacheEntriesMax: number;
  readonly kvCacheBytesMax: number;
  /**
   * Summaries of versions (state/mvcc/key_index.ts), 24 bytes in addition to each key: 8 MiB are
   * enough for about 200,000 keys. The chains take another eighth.
   */
  readonly versionIndexBytesMax: number;
  /** Decoded rows of history: a walk back through versions reads the same rows repeatedly. */
  readonly historyCacheBytesMax: number;
  /** The queues of locks and elections (state/mvcc/creation_order.ts), at 100 bytes a key. */
  readonly creationOrdersBytesMax: number;
  /** The counts of ranges and of the rests of lists, and the latest creations and deletions. */
  readonly keyCountsBytesMax: number;
  /** Rows of the v2 tree: each request reads its node's parents. */
  readonly v2CacheBytesMax: number;
  /** In {@link AUTH_CACHES} equal parts: rows of tokens, permissions, and checked credentials. */
  readonly authCacheBytesMax: number;
  /** The tombstones that a read of the past collects from history, for as long as it runs. */
  readonly tombstoneSearchBytesMax: number;
  /** Changes that are applied and not written to state rows yet. */
  readonly overlayBytesMax: number;
  /**
   * The record of idempotency keys, 25,000 keys for each MiB. Every member holds all of it, and a
   * hash table of up to half its size. A command carries this limit of its proposer.
   */
  readonly idempotencyBytesMax: number;
  /** Writes of the member's own clients that are not applied yet. */
  readonly pendingProposalBytesMax: number;
  /**
   * Proposed but uncommitted bytes before the leader rejects proposals, like etcd's
   * MaxUncommittedEntriesSize.
   */
  readonly uncommittedBytesMax: number;
  /**
   * Open streams. Each takes 3 to 4 KB (measured with 3,000 streams of one watch by HTTP; locally
   * the connection takes another 60 KB of the process). The platform itself allows 32,768
   * WebSockets.
   */
  readonly streamsMax: number;
  /** One etcd frame may take several MB. A client that lags further behind is disconnected. */
  readonly streamBufferBytesMax: number;
  /**
   * The buffers of all streams of a member. Beyond it the client that lags most is disconnected.
   */
  readonly streamsBufferBytesMax: number;
  /**
   * The share of watchers in those buffers. Beyond it events wait in history, so that a slow reader
   * is not disconnected because of them.
   */
  readonly watchBufferBytesMax: number;
  /**
   * Characters of a response in one piece. An RPC between Worker and object carries 32 MiB, and the
   * response takes four times its size while it is built and passed on.
   */
  readonly replyCharsMax: number;
  /**
   * The size of any response in protobuf. In pieces it takes little more than its keys and values,
   * and so less than the largest response in one piece. Also the room for all such responses to
   * reads, and again to writes.
   */
  readonly responseBytesMax: number;
  /** The data of large responses to reads in one event. Further reads wait. */
  readonly repliesBytesMax: number;
}

export const AUTH_CACHES = 3;

/** A member that shares its isolate with no other one. */
export const loneMemory: MemoryBudget = {
  logCacheBytesMax: 8 * MiB,
  kvCacheEntriesMax: 16_384,
  kvCacheBytesMax: 8 * MiB,
  versionIndexBytesMax: 8 * MiB,
  historyCacheBytesMax: 8 * MiB,
  creationOrdersBytesMax: 2 * MiB,
  keyCountsBytesMax: 1 * MiB,
  v2CacheBytesMax: 2 * MiB,
  authCacheBytesMax: 6 * MiB,
  tombstoneSearchBytesMax: 8 * MiB,
  overlayBytesMax: 4 * MiB,
  idempotencyBytesMax: 4 * MiB,
  pendingProposalBytesMax: 32 * MiB,
  uncommittedBytesMax: 64 * MiB,
  streamsMax: 8_192,
  streamBufferBytesMax: 16 * MiB,
  streamsBufferBytesMax: 40 * MiB,
  watchBufferBytesMax: 24 * MiB,
  replyCharsMax: 24 * MiB,
  responseBytesMax: 24 * MiB,
  repliesBytesMax: Number.POSITIVE_INFINITY,
};

/**
 * What members that share an isolate have together: 82 MiB, if everything is full at once. The code
 * takes 10, 100,000 leases and 10,000 watches 20, and a long read the rest.
 */
const together = {
  logCacheBytesMax: 6 * MiB,
  kvCacheEntriesMax: 12_288,
  kvCacheBytesMax: 6 * MiB,
  versionIndexBytesMax: 6 * MiB,
  historyCacheBytesMax: 3 * MiB,
  creationOrdersBytesMax: 2.25 * MiB,
  keyCountsBytesMax: 1.5 * MiB,
  v2CacheBytesMax: 0.75 * MiB,
  authCacheBytesMax: 3 * MiB,
  overlayBytesMax: 6 * MiB,
  idempotencyBytesMax: 3 * MiB,
  /** Each of seven members has room for the largest request. */
  pendingProposalBytesMax: 12 * MiB,
  streamsMax: 12_288,
  streamBufferBytesMax: 18 * MiB,
  streamsBufferBytesMax: 18 * MiB,
  watchBufferBytesMax: 6 * MiB,
} as const;

/**
 * A member of a named cluster, one below /clusters/. Hundreds of them may be awake in one isolate,
 * nearly all with a few keys and no load. So these limits do not divide the isolate: they bound
 * what one busy cluster takes from its neighbours, to 1.5 MiB of caches, keys and unflushed
 * changes. What is large only for a moment has room for the largest request, or its event.
 */
export const namedMemory: MemoryBudget = {
  /** Only for a follower that lags. A cluster of one member has none. */
  logCacheBytesMax: 64 * KiB,
  kvCacheEntriesMax: 384,
  kvCacheBytesMax: 192 * KiB,
  /** About 1,200 keys. Before it replaces any other key, a put reads a row. */
  versionIndexBytesMax: 64 * KiB,
  historyCacheBytesMax: 128 * KiB,
  /** A key for each stream. */
  creationOrdersBytesMax: 128 * KiB,
  keyCountsBytesMax: 64 * KiB,
  v2CacheBytesMax: 16 * KiB,
  authCacheBytesMax: 96 * KiB,
  tombstoneSearchBytesMax: 1 * MiB,
  /** Some hundred puts: a flush writes one row for each key that changed, and some of history. */
  overlayBytesMax: 256 * KiB,
  /** Reached only at more than ten writes a second. */
  idempotencyBytesMax: 256 * KiB,
  /** The largest request, and some small ones beside it. */
  pendingProposalBytesMax: 2 * MiB,
  uncommittedBytesMax: 4 * MiB,
  /** The browsers of one busy room. */
  streamsMax: 1_024,
  /** An event with the largest value and the previous one, both in base64. */
  streamBufferBytesMax: 5 * MiB,
  streamsBufferBytesMax: 6 * MiB,
  watchBufferBytesMax: 1 * MiB,
  /** As for members that share an isolate: a page of large values must pass. */
  replyCharsMax: 8 * MiB,
  responseBytesMax: 24 * MiB,
  repliesBytesMax: 2 * MiB,
};

/** Limits that are not divided: only the leader has uncommitted entries, and reads pass. */
export const undivided = {
  tombstoneSearchBytesMax: 8 * MiB,
  uncommittedBytesMax: 8 * MiB,
  replyCharsMax: 8 * MiB,
  responseBytesMax: 24 * MiB,
  repliesBytesMax: 6 * MiB,
} as const;

/**
 * The values that the puts of one transaction keep by `ignore_value`. Every member holds their new
 * versions in memory until the flush, and a small request could otherwise ask for 200 MB. It
 * decides the result of a command, so it is the same for all members.
 */
export const KEPT_BYTES_MAX = 16 * MiB;

/** Large responses. */
export const responseLimits = {
  /** Each takes 60 bytes of memory besides its own, so these take as much as `responseBytesMax`. */
  keysMax: 450_000,
  /** The first keys are ordinary messages, of 300 bytes each: see mvcc/packed_key_values.ts. */
  unpackedKeysMax: 4_096,
  /** A piece takes about a millisecond to encode. It has at least one key with its value. */
  pieceBytes: 256 * KiB,
  /** A self-hosted member sends a larger response to a read over HTTP in pieces. */
  selfHostedWholeBytesMax: 2.5 * MiB,
  /**
   * A session's response in pieces ends after so long without a read, even if no call needs its
   * room. Its member must stay awake for it, and is billed although the client may have vanished.
   */
  sessionPauseMsMax: 3_600_000,
  /** What the client of a session may leave unread before the next piece waits. */
  unreadBytesMax: 2 * MiB,
  /**
   * A session cuts a larger message into pieces. Node's own WebSocket closes the connection at a
   * compressed message of more than 4 MiB.
   */
  frameBytesMax: 2 * MiB,
} as const;

/** Responses that a member has sent in sessions, and that their clients have not acknowledged. */
export const unreadLimits = {
  /** Of all sessions together: twice the largest response. */
  bytesMax: 48 * MiB,
  /**
   * The same at a self-hosted member, and again for its responses in pieces. A process has no limit
   * of 128 MB, so six clients that stop reading delay no other one.
   */
  selfHostedBytesMax: 256 * MiB,
  /** The reads that wait there for room for their pieces. Each checks ten times a second. */
  selfHostedWaitingMax: 1_024,
  /** Reads leave this much of it to writes, streams and small responses, which cannot wait. */
  spareBytes: 8 * MiB,
  /** With this much in one session, its further reads wait. It keeps a distant, fast link busy. */
  sessionBytesMax: 16 * MiB,
  /** A smaller response never waits. */
  smallBytes: 2 * KiB,
  /** A client that reads nothing for this long is disconnected when another one needs its room. */
  stallMs: 10_000,
} as const;

/** The responses of RangeStream. A stream has at most one of them beyond its high-water mark. */
export const rangeStreamLimits = {
  /**
   * Keys and values in a response, and then one more key. Kubernetes opens about sixty streams at
   * once, which fit in the buffers of a member that shares its isolate.
   */
  chunkBytes: 64 * KiB,
  /** The first read is small, because the size of the values is not known yet. */
  firstKeys: 16,
  /** Small keys take more memory and time than their bytes. */
  keysMax: 1_024,
} as const;

/** @param members how many members may share the isolate, at least one */
export function memoryBudget(members: number): MemoryBudget {
  if (members === 1) return loneMemory;
  const shares = Object.entries(together).map(([name, all]) => [name, Math.floor(all / members)]);
  return { ...undivided, ...(Object.fromEntries(shares) as Record<keyof typeof together, number>) };
}

/**
 * All replicas of a location may share an isolate, and so may some members. The buffers of streams
 * keep their room for the largest event, which takes it only for a moment.
 * @param replicas the most that the location may have
 */
export function replicaMemory(replicas: number): MemoryBudget {
  const { streamBufferBytesMax, streamsBufferBytesMax } = namedMemory;
  return { ...memoryBudget(Math.max(replicas, 3)), streamBufferBytesMax, streamsBufferBytesMax };
}
