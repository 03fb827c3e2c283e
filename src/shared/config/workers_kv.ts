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
