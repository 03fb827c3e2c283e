import { concatBytes } from '../lib/bytes.ts';

/**
 * How `edgetcd/kv` and `edgetcd/keyv` store what does not fit in a value: as JSON in a second key.
 * Export, import and the console treat the two keys as one.
 */

/** The attributes that a cache keeps beside a value. */
export interface Attributes {
  /** In milliseconds since 1970. Only entries that were written without deadlines store it. */
  readonly expiresMs?: number | undefined;
  readonly metadata?: unknown;
}

/** No text has this byte, so it is after all names, and no name begins with it. */
export const NOT_TEXT = Uint8Array.of(0xff);

/** The key with the attributes of a key: it has {@link NOT_TEXT} behind the namespace. */
export function attributeKeyIn(key: Uint8Array, namespaceBytes: number): Uint8Array {
  return concatBytes([key.subarray(0, namespaceBytes), NOT_TEXT, key.subarray(namespaceBytes)]);
}

interface Written {
  readonly modRevision: number;
}

/**
 * Attributes do not count once another client has replaced the value. A copy of a cluster writes
 * its keys in their order, so there they may be later than the value.
 */
export function areCurrent(attributes: Written, value: Written): boolean {
  return attributes.modRevision >= value.modRevision;
}
