import { encodeBase64 } from '../../../shared/api/base64.ts';
import { EtcdError } from '../../../shared/api/errors/error.ts';
import { outcomeOfError } from '../../../shared/api/errors/outcome.ts';
import { prefixRequest } from '../../../shared/api/key_prefix.ts';
import { digestOf, tagOf } from './entity_tag.ts';
import { type KeyCalls, MemberError } from './key_calls.ts';
import { json, keyNotFound, keyResponse, preconditionFailed } from './key_responses.ts';
import type { KeyUrl } from './key_url.ts';
import { KeyedWrite, NEEDS_DEADLINE, type Written } from './keyed_write.ts';
import type { Preconditions } from './preconditions.ts';
import { stateOfKey } from './read_keys.ts';

interface PutJson {
  readonly key: string;
  readonly value: string;
  readonly ttl?: string | undefined;
  readonly deadline_ms?: string | undefined;
}

/** Serves PUT. @throws EtcdError */
export async function putKey(
  calls: KeyCalls,
  url: KeyUrl,
  tags: Preconditions | null,
  value: Uint8Array,
): Promise<Response> {
  url.expect('put');
  const key = encodeBase64(url.key);
  const ttl = url.positive('ttl') ?? undefined;
  const deadline_ms = url.positive('deadline_ms') ?? undefined;
  if (ttl && deadline_ms) throw url.twice('ttl', 'deadline_ms');
  const digest = await digestOf(value);
  const write = new KeyedWrite(calls, key, tags, ['PUT', digest, ttl, deadline_ms]);
  const put = { key, value: encodeBase64(value), ttl, deadline_ms };
  const { store, isDone, wasAbsent } = await (ttl || deadline_ms
    ? putExpiring(calls, write, put)
    : write.put(put));
  if (!isDone) return refused(calls, key, store);
  return keyResponse(wasAbsent ? 201 : 204, { store, tag: tagOf(store, digest) });
}

/** At members without deadlines, the key gets a lease of its own. @throws EtcdError */
async function putExpiring(calls: KeyCalls, write: KeyedWrite, put: PutJson): Promise<Written> {
  try {
    return await write.put({ ...put, ...NEEDS_DEADLINE });
  } catch (error) {
    if (!EtcdError.is(error, 'leaseProvided')) throw error;
  }
  const { ttl, deadline_ms, ...lasting } = put;
  const TTL = ttl ?? Math.max(1, Math.ceil((Number(deadline_ms) - Date.now()) / 1000));
  const ID = await write.grant(`${TTL}`, ttl === undefined);
  // The lease expires anyway if this fails.
  const revoke = () =>
    calls.call('/v3/lease/revoke', { ID }, { ...calls.context, timeoutMs: null }).catch(() => {});
  try {
    const written = await write.put({ ...lasting, lease: ID });
    if (!written.isDone) await revoke();
    return written;
  } catch (error) {
    // After an unknown outcome the key may exist, and only its lease may delete it.
    const isNothingDone = error instanceof MemberError && error.isNothingDone;
    const isRefused = error instanceof EtcdError && outcomeOfError(error, isNothingDone) === 'none';
    // Another request with this idempotency key may have attached a key to the same lease.
    if (isRefused && !calls.context.idempotency) await revoke();
    throw error;
  }
}

/** The response to a write whose conditions do not hold. It stands even without the current tag. */
async function refused(calls: KeyCalls, key: string, store: string): Promise<Response> {
  const state = await stateOfKey(calls, key).catch(() => null);
  return preconditionFailed({ store, tag: state?.tags[0] ?? null });
}

/** Serves DELETE of a key or a prefix. @throws EtcdError */
export async function deleteKeys(
  calls: KeyCalls,
  url: KeyUrl,
  conditions: Preconditions | null,
): Promise<Response> {
  url.expect('delete');
  if (url.isPrefix) return deletePrefix(calls, url, conditions);
  const key = encodeBase64(url.key);
  if (conditions === null) {
    const { store, deleted } = await deleteRange(calls, { key });
    return deleted === '0' ? keyNotFound(store) : keyResponse(204, { store });
  }
  const write = new KeyedWrite(calls, key, conditions, ['DELETE']);
  const { store, isDone, wasAbsent } = await write.delete();
  // Conditions count only for a request that would succeed without them.
  if (wasAbsent) return keyNotFound(store);
  return isDone ? keyResponse(204, { store }) : refused(calls, key, store);
}

async function deletePrefix(
  calls: KeyCalls,
  url: KeyUrl,
  conditions: Preconditions | null,
): Promise<Response> {
  if (conditions !== null) throw url.twice('prefix', 'If-Match or If-None-Match');
  // An empty variable in a script must not delete the whole store.
  if (url.key.length === 0) {
    throw url.refusal('prefix', 'needs a key: POST /v3/kv/deleterange can delete all keys');
  }
  const { key, rangeEnd } = prefixRequest(url.key);
  const range = { key: encodeBase64(key), range_end: encodeBase64(rangeEnd) };
  const { store, deleted } = await deleteRange(calls, range);
  return keyResponse(200, { store }, json(JSON.stringify({ revision: store, deleted })));
}

async function deleteRange(calls: KeyCalls, range: object) {
  const response = await calls.call<{ deleted?: string }>('/v3/kv/deleterange', range);
  return { store: response.header.revision, deleted: response.deleted ?? '0' };
}
