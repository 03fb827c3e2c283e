import { Code, EtcdError } from '../client/index.ts';
import { READ_PATHS } from '../shared/api/gen/messages.ts';
import type { Fetch } from './http_fetch.ts';

/**
 * Whether the request at this URL changes nothing. Keys are base64, so none looks like a write.
 */
function isReading(url: string, { method = 'GET', body }: RequestInit = {}): boolean {
  if (method === 'GET') return true;
  const path = /\/v3\/[^?]*/.exec(url)?.[0] ?? '';
  if (path === '/v3/kv/txn')
    return !/"request_(put|increment|delete_range|txn)"/.test(String(body));
  // The request for the list of alarms is empty.
  if (path === '/v3/maintenance/alarm') return String(body) === '{}';
  return READ_PATHS.includes(path);
}

/** A fetch that calls back before the first write. The callback may throw. */
export function beforeWrites(fetch: Fetch, onWrite: () => void): Fetch {
  let isKnown = false;
  return async (url, init) => {
    if (!isKnown && !isReading(url, init)) {
      onWrite();
      isKnown = true;
    }
    return fetch(url, init);
  };
}

/** The error of a write by a profile that may only read. */
export function readOnlyError(profile: string): EtcdError {
  const text = `the profile ${profile} is read-only, so nothing was written: use another --profile`;
  return new EtcdError(Code.permissionDenied, text);
}
