import { encodeBase64 } from '../shared/api/base64.ts';

/**
 * Lets `JSON.stringify` and `Response.json` take a message and each message in it. As in etcd's
 * JSON, ids become decimal text and bytes base64. The method is not enumerable, so the messages
 * still equal plain objects.
 */
export function withToJson<T>(message: T): T {
  if (typeof message !== 'object' || message === null || ArrayBuffer.isView(message)) {
    return message;
  }
  for (const value of Object.values(message)) withToJson(value);
  return Array.isArray(message) ? message : Object.defineProperty(message, 'toJSON', TO_JSON);
}

const TO_JSON = {
  value(this: object): object {
    return Object.fromEntries(Object.entries(this).map(([name, value]) => [name, plain(value)]));
  },
};

function plain(value: unknown): unknown {
  if (typeof value === 'bigint') return String(value);
  if (Array.isArray(value)) return value.map(plain);
  return ArrayBuffer.isView(value) ? encodeBase64(value as Uint8Array) : value;
}
