/**
 * Limits of `edgetcd/kv`. Except for the size of a value they are those of Workers KV, so that an
 * app can change back.
 */
export const kvLimits = {
  keyBytesMax: 512,
  /** The limit of a request, which includes the key and the metadata. It ends an endless stream. */
  valueBytesMax: 1_572_864,
  metadataBytesMax: 1_024,
  ttlSecondsMin: 60,
  cacheTtlSecondsMin: 30,
  listKeysMax: 1_000,
  /** The keys of one bulk read. They fit into a nested transaction, which takes 126 operations. */
  bulkKeysMax: 100,
} as const;

/** Limits of one step of `copyKV`. */
export const kvCopyLimits = {
  /**
   * A key takes three of a request's 1,000 operations, which leaves room for retries. The Free
   * plan's 1,000 daily lists then cover as many keys as its 100,000 daily reads.
   */
  keysMax: 100,
  /** Each key in flight holds its value in memory, and one of a request's six connections. */
  parallelKeys: 5,
  /** A request also has the metadata, and three times the key with its namespace. */
  valueBytesMax: kvLimits.valueBytesMax - 8_192,
  /** The expiration must still be a minute away when the put arrives. */
  ttlSecondsMin: kvLimits.ttlSecondsMin + 5,
  /** Workers KV takes an expiration or a TTL as a 32-bit integer, which as a date ends in 2038. */
  secondsMax: 2 ** 31 - 1,
} as const;

/** Limits of a binding that writes to both stores, and of `edgetcd kv copy`. */
export const kvMoveLimits = {
  /** Workers KV shows a write everywhere after a minute. The rest is for the write itself. */
  settleMs: 65_000,
  /** A mark must outlast a run of the copy, and each cached copy of a deleted key. */
  markSeconds: 86_400,
  /** After this time, a write takes the earlier write of its key for lost. */
  turnMs: 5_000,
  /** The first pause of a write that waits. Each is half as long again: 13 calls in `turnMs`. */
  turnPauseMs: 20,
  /** A write that has waited so long fails. Its last pause ends within the 30 s of `waitUntil`. */
  waitMsMax: 15_000,
  /** Each store counts a TTL from when the write arrives, and a call may take this long. */
  expirationSlackSeconds: 10,
  /** The keys of one request. They take about half of the Free plan's 10 ms of CPU time. */
  stepKeys: 25,
  /** Each step may hold several copies of 1.5 MiB, in an isolate that also runs the app. */
  parallelSteps: 6,
  /** A step with large values may share a slow uplink with the other steps. */
  requestMs: 120_000,
  /** Together they outlast a deploy. Workers KV allows one write a second to each key. */
  attempts: 6,
  retryMs: 2_000,
  /** Each further look takes a minute, and an app whose writes keep failing always needs one. */
  looksMax: 5,
  /** How often the copy reads the mark of a write in flight, for `turnMs`. */
  pollMs: 100,
  /** The app's writes fail once the quota is full, so the copy leaves them room. */
  quotaShare: 0.9,
} as const;

/** An isolate keeps the times of its writes in 128 kB. Keys that share a slot cost a call more. */
export const KV_WRITE_SLOTS = 16_384;
