import { mapKey, textOrNull } from '../lib/bytes.ts';

/** Keys and values as lines of JSON: text as text, other bytes in base64. */

interface KeyAndValue {
  readonly key: Uint8Array;
  readonly value: Uint8Array;
}

export function keyLine({ key, value }: KeyAndValue): string {
  return JSON.stringify({ ...jsonField('key', key), ...jsonField('value', value) });
}

/** `{"key":"a"}` or `{"key_base64":"…"}` */
export function jsonField(name: string, bytes: Uint8Array): Record<string, string> {
  const text = textOrNull(bytes);
  return text === null ? { [`${name}_base64`]: btoa(mapKey(bytes)) } : { [name]: text };
}
