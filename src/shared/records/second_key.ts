import { concatBytes, mapKey, textOrNull } from '../lib/bytes.ts';

/**
 * How `edgetcd/kv` and `edgetcd/keyv` store what does not fit in a value: as JSON in a second key.
 * The adapters and this folder use that layout. All other code sees one record.
 */

/** The attributes that a cache keeps beside a value. */
export interface Attributes {
  /** In milliseconds since 1970. Only an entry with a lease in place of a deadline stores it. */
  readonly expiresMs?: number | undefined;
  readonly metadata?: unknown;
}

/** No text has this byte, so it is after all names, and no name begins with it. */
export const NOT_TEXT = Uint8Array.of(0xff);

/** The key with the attributes of a key: it has {@link NOT_TEXT} behind the namespace. */
export function attributeKeyIn(key: Uint8Array, namespaceBytes: number): Uint8Array {
  return concatBytes([key.subarray(0, namespaceBytes), NOT_TEXT, key.subarray(namespaceBytes)]);
}

/** The namespace of a second key, as a name. */
export function namespaceOf(key: Uint8Array): string {
  return mapKey(key.subarray(0, key.indexOf(NOT_TEXT[0] as number)));
}

/** Each possible namespace of a key costs a read, and real ones are short. */
export const NAMESPACE_BYTES_MAX = 256;

/** The key whose attributes this key would have, going by its name; null for any other key. */
export function ownerOf(key: Uint8Array): Uint8Array | null {
  const at = key.indexOf(NOT_TEXT[0] as number);
  if (at < 0 || at === key.length - 1 || at > NAMESPACE_BYTES_MAX) return null;
  const [namespace, name] = [key.subarray(0, at), key.subarray(at + 1)];
  return [namespace, name].map(textOrNull).includes(null) ? null : concatBytes([namespace, name]);
}

/** What an adapter has stored in this key; null if its name or its value show that none has. */
export function attributesIn({
  key,
  value,
}: Record<'key' | 'value', Uint8Array>): Attributes | null {
  if (ownerOf(key) === null) return null;
  try {
    const stored = JSON.parse(textOrNull(value) ?? '');
    const { expiresMs, metadata, ...others } = stored;
    const isKnown =
      typeof expiresMs === 'number' || (expiresMs === undefined && 'metadata' in stored);
    return isKnown && Object.keys(others).length === 0 ? { expiresMs, metadata } : null;
  } catch {
    return null;
  }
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
