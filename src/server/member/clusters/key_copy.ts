import { areCurrent, attributesIn, ownerOf } from '../../../shared/api/attributes.ts';
import { AS_ROOT, type Call } from '../../../shared/api/auth/admission.ts';
import { decodeCanonical, encodeBase64 } from '../../../shared/api/base64.ts';
import type { CopySource } from '../../../shared/api/clusters/definition.ts';
import { Code, EtcdError } from '../../../shared/api/errors/error.ts';
import { limits } from '../../../shared/config.ts';
import { EMPTY_BYTES } from '../../../shared/lib/bytes.ts';

/** The first of all keys, and the end of a range without one. */
export const LEAST_KEY = 'AA==';

/** What a put takes in a transaction besides its key and value, and more. */
const PUT_BYTES = 64;
/** The first page shows how large the values are. Later ones have about a megabyte. */
const FIRST_PAGE_KEYS = 8;
const PAGE_CHARS = 1024 * 1024;
/** How often a page is written, if one of its leases ends in between each time. */
const ATTEMPTS = 3;

/** A key in etcd's JSON, as a range returns it and as a put takes it. */
interface Put {
  readonly key: string;
  readonly value?: string | undefined;
  readonly lease?: string | undefined;
  readonly deadline_ms?: string | undefined;
  readonly mod_revision?: string | undefined;
}

interface Page {
  readonly header: { readonly cluster_id: string };
  readonly kvs?: readonly Put[];
  readonly more?: boolean;
}

interface Reads {
  readonly responses: readonly { readonly response_range: Pick<Page, 'kvs'> }[];
}

interface TxnLimits {
  readonly txnOpsMax: number;
  readonly requestBytesMax: number;
}

/**
 * One step of the copy of a cluster's live keys at one revision. The platform limits the calls and
 * the CPU time of an invocation, so a large copy takes many steps.
 */
export class KeyCopy {
  readonly #source: CopySource;
  readonly #from: Call;
  readonly #to: Call;
  readonly #txnLimits: TxnLimits;
  #pageKeys = FIRST_PAGE_KEYS;
  #sourceCalls = 0;
  #copiedChars = 0;

  constructor(source: CopySource, from: Call, to: Call, txnLimits: TxnLimits) {
    this.#source = source;
    this.#from = (...call) => {
      this.#sourceCalls++;
      return from(...call);
    };
    this.#to = to;
    this.#txnLimits = txnLimits;
  }

  /** @returns the key at which the next step starts; null after the last one @throws EtcdError */
  async run(first: string): Promise<string | null> {
    let start = first;
    while (this.#sourceCalls < limits.copyStepCalls && this.#copiedChars < limits.copyStepChars) {
      const { header, kvs = [], more } = await this.#read(start);
      if (header.cluster_id !== this.#source.clusterId) {
        throw new EtcdError(Code.aborted, `edgetcd: ${this.#source.name} is another cluster now`);
      }
      await this.#write(await this.#withoutStaleAttributes(kvs));
      const last = kvs.at(-1);
      if (!more || last === undefined) return null;
      const chars = kvs.reduce((sum, put) => sum + sizeOf(put), 0);
      this.#copiedChars += chars;
      const fitting = Math.ceil((kvs.length * PAGE_CHARS) / chars);
      this.#pageKeys = Math.min(fitting, limits.copyPageKeysMax);
      start = btoa(`${atob(last.key)}\0`);
    }
    return start;
  }

  /** Reads as many keys as fit into one response. */
  async #read(key: string): Promise<Page> {
    for (;;) {
      const limit = this.#pageKeys;
      const { revision } = this.#source;
      const range = { key, range_end: LEAST_KEY, limit, revision, with_deadlines: true };
      try {
        return await ask<Page>(this.#from, '/v3/kv/range', { ...range, without_count: true });
      } catch (error) {
        if (!hasCode(error, Code.resourceExhausted) || limit === 1) throw error;
        this.#pageKeys = Math.ceil(limit / 4);
      }
    }
  }

  /** An adapter's attributes that their value has outdated would count again in the copy. */
  async #withoutStaleAttributes(kvs: readonly Put[]): Promise<Put[]> {
    const { revision } = this.#source;
    const seconds = kvs.flatMap((put) => {
      const key = bytesOf(put.key);
      const owner = ownerOf(key);
      return owner && attributesIn({ key, value: bytesOf(put.value) }) ? [{ put, owner }] : [];
    });
    const stale = new Set<Put>();
    while (seconds.length > 0) {
      const part = seconds.splice(0, this.#txnLimits.txnOpsMax);
      const success = part.map(({ owner }) => ({
        request_range: { key: encodeBase64(owner), revision, keys_only: true },
      }));
      const { responses } = await ask<Reads>(this.#from, '/v3/kv/txn', { success });
      for (const [i, { put }] of part.entries()) {
        const value = responses[i]?.response_range.kvs?.[0];
        if (value && !areCurrent(written(put), written(value))) stale.add(put);
      }
    }
    return kvs.filter((put) => !stale.has(put));
  }

  async #write(kvs: readonly Put[], attempt = 1): Promise<void> {
    const leased = kvs.filter(({ deadline_ms }) => deadline_ms === undefined);
    const leases = [...new Set(leased.flatMap(({ lease }) => lease ?? []))];
    const areAlive = await Promise.all(leases.map((lease) => this.#copyLease(lease)));
    const ended = new Set(leases.filter((_, i) => !areAlive[i]));
    const alive: Put[] = [];
    for (const put of kvs) {
      const hasEnded = put.deadline_ms === undefined && ended.has(put.lease ?? '');
      if (!hasEnded) alive.push(put);
      else if (await this.#isPermanent(put.key)) alive.push({ ...put, lease: undefined });
    }
    try {
      for (const puts of this.#batches(alive)) {
        // The largest value fits into a put, but not into a transaction.
        if (puts.length === 1) await ask(this.#to, '/v3/kv/put', puts[0]);
        else
          await ask(this.#to, '/v3/kv/txn', { success: puts.map((put) => ({ request_put: put })) });
      }
    } catch (error) {
      if (!hasCode(error, Code.notFound) || attempt === ATTEMPTS) throw error;
      await this.#write(kvs, attempt + 1);
    }
  }

  /** A deadline also ends when a put without one replaces the key, which must not get lost. */
  async #isPermanent(key: string): Promise<boolean> {
    const { kvs } = await ask<Page>(this.#from, '/v3/kv/range', { key, keys_only: true });
    return kvs?.[0] !== undefined && kvs[0].lease === undefined;
  }

  /** Grants the lease for the time that it has left. @returns false if it has ended */
  async #copyLease(ID: string): Promise<boolean> {
    const { TTL = '0' } = await ask<{ TTL?: string }>(this.#from, '/v3/lease/timetolive', { ID });
    if (Number(TTL) < 0) return false;
    await ask(this.#to, '/v3/lease/grant', { ID, TTL }).catch((error: unknown) => {
      // An earlier page had the same lease.
      if (!hasCode(error, Code.failedPrecondition)) throw error;
    });
    return true;
  }

  /** Divides puts into transactions that fit into a request. */
  #batches(kvs: readonly Put[]): Put[][] {
    const { txnOpsMax, requestBytesMax } = this.#txnLimits;
    const all: Put[][] = [];
    let chars = Number.POSITIVE_INFINITY;
    for (const { key, value, lease, deadline_ms } of kvs) {
      const size = sizeOf({ key, value });
      if (chars + size > requestBytesMax || all.at(-1)?.length === txnOpsMax) {
        all.push([]);
        chars = 0;
      }
      all.at(-1)?.push(deadline_ms ? { key, value, deadline_ms } : { key, value, lease });
      chars += size;
    }
    return all;
  }
}

function bytesOf(base64 = ''): Uint8Array {
  return decodeCanonical(base64) ?? EMPTY_BYTES;
}

function written({ mod_revision }: Put) {
  return { modRevision: Number(mod_revision) };
}

function sizeOf({ key, value = '' }: Put): number {
  return key.length + value.length + PUT_BYTES;
}

async function ask<T>(call: Call, path: string, request: unknown): Promise<T> {
  const { status, body } = await call(path, JSON.stringify(request), AS_ROOT);
  const answer = JSON.parse(body) as T & { code?: number; message?: string };
  if (status === 200) return answer;
  throw EtcdError.reported(answer.code ?? Code.unknown, answer.message ?? body);
}

function hasCode(error: unknown, code: Code): boolean {
  return error instanceof EtcdError && error.code === code;
}
