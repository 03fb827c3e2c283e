import { EtcdError } from './errors/error.ts';
import { IDEMPOTENCY_KEY, type IdempotencyKey } from './idempotency.ts';
import { takesIdempotencyKey } from './methods.ts';

/**
 * Whether this HTTP method calls the API. A write with an idempotency key may use PUT, which a
 * server that would ignore the key rejects.
 */
export function isCallMethod(method: string, path: string, headers: Pick<Headers, 'has'>): boolean {
  if (method !== 'PUT') return method === 'POST';
  return takesIdempotencyKey(path) && headers.has(IDEMPOTENCY_KEY);
}

/**
 * Reads the values of the two headers, or of gRPC's metadata. The member checks the key itself.
 * @throws EtcdError
 */
export function idempotencyOf(
  key: string | null | undefined,
  since: string | null | undefined,
): IdempotencyKey | undefined {
  const hasSince = typeof since === 'string';
  if (hasSince && !(key && /^[1-9]\d{0,14}$/.test(since))) {
    throw EtcdError.of('invalidIdempotencySince');
  }
  if (typeof key !== 'string') return undefined;
  // The draft puts the key in quotes, and most clients do not.
  const bare = key.length > 1 && key.startsWith('"') && key.endsWith('"') ? key.slice(1, -1) : key;
  if (bare === '') throw EtcdError.of('invalidIdempotencyKey');
  return { key: bare, since: hasSince ? Number(since) : 0 };
}
