import { encodeBase64 } from '../../../shared/api/base64.ts';
import { DEADLINE_REQUIRED } from '../../../shared/api/deadline.ts';
import { Code, EtcdError } from '../../../shared/api/errors/error.ts';
import { outcomeOfError } from '../../../shared/api/errors/outcome.ts';
import { keyOfLease } from '../../../shared/api/idempotency.ts';
import { prefixRequest } from '../../../shared/api/key_prefix.ts';
import { entityTag } from './entity_tag.ts';
import { type KeyCalls, MemberError } from './key_calls.ts';
import { json, keyNotFound, keyResponse, preconditionFailed } from './key_responses.ts';
import type { KeyUrl } from './key_url.ts';
import {
  byRevisions,
  type Guard,
  guardedWrite,
  type Preconditions,
  resultOfWrite,
  type TxnJson,
} from './preconditions.ts';
import { stateOfKey } from './read_keys.ts';

interface PutJson {
  readonly key: string;
  readonly value: string;
  readonly lease?: string;
  readonly ignore_lease?: boolean;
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
  const put = { key: encodeBase64(url.key), value: encodeBase64(value) };
  const ttl = url.positive('ttl') ?? undefined;
  const deadline_ms = url.positive('deadline_ms') ?? undefined;
  if (ttl && deadline_ms) throw url.twice('ttl', 'deadline_ms');
  const guard = await byRevisions(tags, (sent) => stateOfKey(calls, put.key, sent));
  if (!ttl && !deadline_ms) return write(calls, put, guard, value);
  const required = {
    lease: `${DEADLINE_REQUIRED.lease}`,
    ignore_lease: DEADLINE_REQUIRED.ignoreLease,
  };
  try {
    return await write(calls, { ...put, ttl, deadline_ms, ...required }, guard, value);
  } catch (error) {
    if (!EtcdError.is(error, 'leaseProvided')) throw error;
  }
  const TTL = ttl ?? Math.max(1, Math.ceil((Number(deadline_ms) - Date.now()) / 1000));
  return writeWithLease(calls, put, guard, value, `${TTL}`);
}

/** For members without deadlines: the key gets a lease of its own. @throws EtcdError */
async function writeWithLease(
  calls: KeyCalls,
  put: PutJson,
  guard: Guard,
  value: Uint8Array,
  TTL: string,
): Promise<Response> {
  const given = calls.context.idempotency;
  const idempotency = given && { ...given, key: keyOfLease(given.key) };
  const granting = { ...calls.context, idempotency };
  const { ID } = await calls.call<{ ID: string }>('/v3/lease/grant', { TTL }, granting);
  // The lease expires anyway if this fails.
  const revoke = () =>
    calls.call('/v3/lease/revoke', { ID }, { ...calls.context, timeoutMs: null }).catch(() => {});
  try {
    const response = await write(calls, { ...put, lease: ID }, guard, value);
    if (!response.ok) await revoke();
    return response;
  } catch (error) {
    // After an unknown outcome the key may exist, and only its lease may delete it.
    const isNothingDone = error instanceof MemberError && error.isNothingDone;
    const isRefused = error instanceof EtcdError && outcomeOfError(error, isNothingDone) === 'none';
    // Another request with this idempotency key may have attached a key to the same lease.
    if (isRefused && !given) await revoke();
    throw error;
  }
}

async function write(
  calls: KeyCalls,
  put: PutJson,
  guard: Guard,
  value: Uint8Array,
): Promise<Response> {
  const written = async (status: number, store: string) =>
    keyResponse(status, { store, tag: await entityTag(store, value) });
  try {
    const response = await writeIf(calls, put.key, { request_put: put }, guard);
    const store = response.header.revision;
    const { isDone, before } = resultOfWrite(response);
    if (!isDone) return refused(calls, put.key, store);
    return written(before === null ? 201 : 204, store);
  } catch (error) {
    const isDenied = error instanceof EtcdError && error.code === Code.permissionDenied;
    if (!(isDenied || isReused(error)) || guard.conditions !== null) throw error;
  }
  // A user that may only write the key does not learn whether it is new. Its first attempt has
  // taken this way too, if the user has gained the permission to read since then.
  const { header } = await calls.call('/v3/kv/put', put);
  return written(204, header.revision);
}

/**
 * Sends a guarded write. A tag that one attempt has dropped may have passed before the next, which
 * then has other comparisons. So the record knows such a write by the conditions of the client.
 * @throws EtcdError
 */
async function writeIf(calls: KeyCalls, key: string, operation: object, guard: Guard) {
  const txn = guardedWrite(key, operation, guard.conditions);
  const given = calls.context.idempotency;
  const send = (conditions?: string) => {
    const context = { ...calls.context, idempotency: given && { ...given, conditions } };
    return calls.call<TxnJson>('/v3/kv/txn', txn, context);
  };
  try {
    return await send(guard.hasDropped ? guard.sent : undefined);
  } catch (error) {
    if (!isReused(error) || guard.hasDropped || guard.sent === undefined) throw error;
    return send(guard.sent);
  }
}

function isReused(error: unknown): boolean {
  return EtcdError.is(error, 'idempotencyKeyReused');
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
  const guard = await byRevisions(conditions, (sent) => stateOfKey(calls, key, sent));
  const response = await writeIf(calls, key, { request_delete_range: { key } }, guard);
  const store = response.header.revision;
  const { isDone, before } = resultOfWrite(response);
  // Conditions count only for a request that would succeed without them.
  if (before === null) return keyNotFound(store);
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
