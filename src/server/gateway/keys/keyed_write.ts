import { DEADLINE_REQUIRED } from '../../../shared/api/deadline.ts';
import { Code, EtcdError } from '../../../shared/api/errors/error.ts';
import { type IdempotencyKey, keyOfLease } from '../../../shared/api/idempotency.ts';
import type { KeyCalls, WithHeader } from './key_calls.ts';
import {
  byRevisions,
  type Guard,
  guardedWrite,
  type Preconditions,
  resultOfWrite,
  type TxnJson,
} from './preconditions.ts';
import { stateOfKey } from './read_keys.ts';

export interface Written {
  readonly store: string;
  readonly isDone: boolean;
  /** The key did not exist before. A user that may only write it never learns that. */
  readonly wasAbsent: boolean;
}

/** The fields by which a put demands a deadline. Without one, every release rejects that put. */
export const NEEDS_DEADLINE = {
  lease: `${DEADLINE_REQUIRED.lease}`,
  ignore_lease: DEADLINE_REQUIRED.ignoreLease,
};

/**
 * The write of one key, which may have an idempotency key. Its translation depends on the key's
 * tags, the user's permissions and the time, all of which may change before a retry. So the record
 * knows it by what the client has sent.
 */
export class KeyedWrite {
  readonly #calls: KeyCalls;
  readonly #key: string;
  readonly #tags: Preconditions | null;
  readonly #identity: string;
  #guard: Guard | null = null;

  /** @param key in base64 @param sent the rest of the request; its form must never change */
  constructor(calls: KeyCalls, key: string, tags: Preconditions | null, sent: readonly unknown[]) {
    this.#calls = calls;
    this.#key = key;
    this.#tags = tags;
    this.#identity = JSON.stringify([key, tags?.match, tags?.noneMatch, ...sent]);
  }

  /** @throws EtcdError */
  delete(): Promise<Written> {
    return this.#guarded({ request_delete_range: { key: this.#key } });
  }

  /** @throws EtcdError */
  async put(put: object): Promise<Written> {
    try {
      return await this.#guarded({ request_put: put });
    } catch (error) {
      const isDenied = error instanceof EtcdError && error.code === Code.permissionDenied;
      if (!(isDenied || isReused(error)) || this.#tags !== null) throw error;
    }
    // The user may not read the key, or could not at its first attempt.
    const { header } = await this.#calls.call('/v3/kv/put', put).catch((error: unknown) => {
      if (!isReused(error)) throw error;
      return this.#recall(error, false);
    });
    return { store: header.revision, isDone: true, wasAbsent: false };
  }

  /** @param isRemainder a retry asks for a shorter time @returns the lease id @throws EtcdError */
  async grant(TTL: string, isRemainder: boolean): Promise<string> {
    const key = keyOfLease(this.#calls.context.idempotency?.key ?? '');
    const identity = isRemainder ? { text: this.#identity, isRequired: true } : undefined;
    return (await this.#call<{ ID: string }>('/v3/lease/grant', { TTL }, { key, identity })).ID;
  }

  async #guarded(operation: object): Promise<Written> {
    try {
      this.#guard ??= await byRevisions(this.#tags, (sent) =>
        stateOfKey(this.#calls, this.#key, sent),
      );
    } catch (error) {
      // The limit on requests refuses the read, but not the retry of a write that is done.
      const isLimited = error instanceof EtcdError && error.code === Code.resourceExhausted;
      if (!isLimited || !this.#calls.context.idempotency) throw error;
      return writtenOf(await this.#recall(error, true));
    }
    return writtenOf(await this.#send(operation, this.#guard));
  }

  /**
   * Below the feature `writeIdentity`, the record knows the transaction instead, with the client's
   * conditions if it lacks one of their tags. The level may have changed since the first attempt.
   */
  async #send(operation: object, { conditions, sent, hasDropped }: Guard) {
    const txn = guardedWrite(this.#key, operation, conditions);
    const present = {
      identity: { text: this.#identity },
      conditions: hasDropped ? sent : undefined,
    };
    const earlier = [...(hasDropped ? [] : [{}]), ...(sent ? [{ conditions: sent }] : [])];
    for (const form of [present, ...earlier]) {
      try {
        return await this.#call<TxnJson>('/v3/kv/txn', txn, form);
      } catch (error) {
        if (!isReused(error)) throw error;
      }
    }
    return this.#recall(EtcdError.of('idempotencyKeyReused'), true);
  }

  /**
   * The recorded result of an earlier attempt. A member looks for one before it rejects a write, so
   * an invalid write finds it, and has no effect at a member of any release.
   * @param reads the caller will show what the attempt has read, which needs that permission
   * @throws `otherwise` if there is none
   */
  #recall(otherwise: unknown, reads: boolean): Promise<TxnJson & WithHeader> {
    const invalid = { request_put: { key: this.#key, ...NEEDS_DEADLINE } };
    const txn = reads ? guardedWrite(this.#key, invalid, null) : { success: [invalid] };
    const identity = { text: this.#identity, isRequired: true };
    return this.#call<TxnJson>('/v3/kv/txn', txn, { identity }).catch((error: unknown) => {
      throw EtcdError.is(error, 'leaseProvided') ? otherwise : error;
    });
  }

  #call<T>(path: string, message: object, form: Partial<IdempotencyKey>): Promise<T & WithHeader> {
    const { context } = this.#calls;
    const idempotency = context.idempotency && { ...context.idempotency, ...form };
    return this.#calls.call<T>(path, message, { ...context, idempotency });
  }
}

function writtenOf(response: TxnJson & WithHeader): Written {
  const { isDone, before } = resultOfWrite(response);
  return { store: response.header.revision, isDone, wasAbsent: before === null };
}

function isReused(error: unknown): boolean {
  return EtcdError.is(error, 'idempotencyKeyReused');
}
