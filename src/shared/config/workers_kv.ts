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
