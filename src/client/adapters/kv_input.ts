import { refuseExpiry } from '../../shared/api/expiry_options.ts';
import { kvLimits } from '../../shared/config/workers_kv.ts';
import { concatBytes, utf8 } from '../../shared/lib/bytes.ts';
import type { NewAttributes } from './entries.ts';

/** The checks and conversions that Workers KV applies to the arguments of its methods. */

export type PutValue = string | ArrayBuffer | ArrayBufferView | ReadableStream;

export interface PutOptions {
  /** When the key expires, in seconds since 1970. */
  readonly expiration?: number | undefined;
  /** In how many seconds the key expires. It wins over `expiration`. */
  readonly expirationTtl?: number | undefined;
  /** Any value that has JSON. */
  readonly metadata?: unknown;
}

/** @throws RangeError */
export function checkRange(what: string, value: number, least: number, most = Infinity): void {
  if (value >= least && value <= most) return;
  const allowed = value > most ? `at most ${most}` : `at least ${least}`;
  throw new RangeError(`${what} is ${value}: it must be ${allowed}`);
}

export function passes(check: () => unknown): boolean {
  try {
    check();
    return true;
  } catch {
    return false;
  }
}

/** @throws TypeError, RangeError */
export function nameOf(key: unknown): string {
  const name = String(key);
  if (['', '.', '..'].includes(name)) throw new TypeError(`"${name}" is not allowed as a key`);
  checkRange('the number of bytes of the key', utf8(name).length, 1, kvLimits.keyBytesMax);
  return name;
}

/** @throws RangeError */
export function attributesOf(options: PutOptions): NewAttributes {
  const { expiration, expirationTtl, metadata } = options;
  const now = Math.floor(Date.now() / 1000);
  const ttl = expirationTtl ?? (expiration === undefined ? undefined : expiration - now);
  if (ttl !== undefined) checkRange('the time to live', ttl, kvLimits.ttlSecondsMin);
  else refuseExpiry(options, 'write { expirationTtl: seconds }');
  const json: string | undefined = JSON.stringify(metadata ?? undefined);
  const bytes = utf8(json ?? '').length;
  checkRange('the number of bytes of the metadata', bytes, 0, kvLimits.metadataBytesMax);
  return {
    ...(ttl !== undefined &&
      (ttl === expirationTtl
        ? { ttlMs: Math.floor(ttl) * 1000 }
        : { expiresMs: (now + Math.floor(ttl)) * 1000 })),
    // A copy, because the caller may change its object while a stream is read.
    metadata: json === undefined ? undefined : JSON.parse(json),
  };
}

/** Only a stream gives a promise, so that a buffer is read before its owner can change it. */
export function bytesOf(value: PutValue): Uint8Array | Promise<Uint8Array> {
  if (typeof value !== 'object' || value === null) return checked(utf8(String(value)));
  if (ArrayBuffer.isView(value)) {
    return checked(new Uint8Array(value.buffer, value.byteOffset, value.byteLength));
  }
  if ('getReader' in value) return collect(value);
  if ('byteLength' in value) return checked(new Uint8Array(value));
  throw new TypeError('a value is text, an ArrayBuffer, a view of one, or a ReadableStream');
}

/** Reads a stream, and cancels it once it is too long. @throws RangeError in that case */
async function collect(stream: ReadableStream): Promise<Uint8Array> {
  const reader = stream.getReader();
  const chunks: Uint8Array[] = [];
  let length = 0;
  try {
    for (let next = await reader.read(); !next.done; next = await reader.read()) {
      const chunk = bytesOf(next.value);
      if (typeof next.value !== 'object' || chunk instanceof Promise) {
        throw new TypeError('the stream of a value must have bytes');
      }
      length += chunk.length;
      checkLength(length);
      chunks.push(chunk.slice());
    }
  } catch (error) {
    await reader.cancel(error).catch(() => {});
    throw error;
  }
  return concatBytes(chunks);
}

function checked(bytes: Uint8Array): Uint8Array {
  checkLength(bytes.length);
  return bytes;
}

/** @throws RangeError */
export function checkLength(length: number, bytesMax: number = kvLimits.valueBytesMax): void {
  checkRange('the number of bytes of the value', length, 0, bytesMax);
}
