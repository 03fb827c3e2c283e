import { mapKey, textOf, textOrNull } from '../shared/lib/bytes.ts';
import { deadlineOf, type KeyRecord, type Stored } from '../shared/records/record.ts';

/** Keys and values as lines of JSON: text as text, other bytes in base64. */

/** The fields have the names and the units of Workers KV, but a time keeps its milliseconds. */
export function keyLine(record: Stored & Partial<KeyRecord>): string {
  const { key, value, metadata: { json, namespaceBytes } = {} } = record;
  const expiresMs = deadlineOf(record);
  const metadata: unknown = json && JSON.parse(json);
  const namespace = json && textOf(key.subarray(0, namespaceBytes));
  return JSON.stringify({
    ...jsonField('key', key),
    ...jsonField('value', value),
    expiration: expiresMs && expiresMs / 1_000,
    metadata,
    namespace: namespace || undefined,
  });
}

/** `{"key":"a"}` or `{"key_base64":"…"}` */
export function jsonField(name: string, bytes: Uint8Array): Record<string, string> {
  const text = textOrNull(bytes);
  return text === null ? { [`${name}_base64`]: btoa(mapKey(bytes)) } : { [name]: text };
}
