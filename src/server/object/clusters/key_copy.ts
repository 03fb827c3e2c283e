import { AS_ROOT, type Call } from '../../../shared/api/auth/admission.ts';
import { decodeCanonical, encodeBase64 } from '../../../shared/api/base64.ts';
import type { CopySource } from '../../../shared/api/clusters/definition.ts';
import { Code, EtcdError } from '../../../shared/api/errors/error.ts';
import type { KeyValue } from '../../../shared/api/gen/messages.ts';
import { limits } from '../../../shared/config.ts';
import { EMPTY_BYTES } from '../../../shared/lib/bytes.ts';
import { noLosses, withKnownEnds } from '../../../shared/records/ended_leases.ts';
import { type Owned, RecordReader } from '../../../shared/records/record_reader.ts';
import type { Found, Range, Source } from '../../../shared/records/source.ts';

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
  readonly responses: readonly { readonly response_range: Omit<Page, 'header'> }[];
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
  readonly losses = noLosses();
  readonly #source: CopySource;
  readonly #records: Source = {
    read: (ranges) => this.#readAll(ranges),
    hasLease: (id) => this.#copyLease(id),
  };
  /** Whether each lease of the page is alive, so that the source is asked once. */
  readonly #leases = new Map<bigint, Promise<boolean>>();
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
      const reader = new RecordReader(this.#records, Number(this.#source.revision));
      await this.#write(await reader.withoutEndedMetadata(kvs.map(keyValueOf)));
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

  async #readAll(ranges: readonly Range[]): Promise<Found[]> {
    const found: Found[] = [];
    for (let at = 0; at < ranges.length; at += this.#txnLimits.txnOpsMax) {
      const success = ranges
        .slice(at, at + this.#txnLimits.txnOpsMax)
        .map(({ key, rangeEnd, ...rest }) => ({
          request_range: {
            ...rest,
            key: encodeBase64(key),
            range_end: rangeEnd && encodeBase64(rangeEnd),
          },
        }));
      const { responses } = await ask<Reads>(this.#from, '/v3/kv/txn', { success });
      for (const {
        response_range: { kvs = [], more = false },
      } of responses)
        found.push({ kvs: kvs.map(keyValueOf), more });
    }
    return found;
  }

  async #write(kvs: readonly Owned[], attempt = 1): Promise<void> {
    this.#leases.clear();
    const { isPast = false } = this.#source;
    const losses = noLosses();
    // A record counts once. Its parts come last, so that they are not older than their value.
    const values = kvs.filter(({ kv, owner }) => kv === owner).map(({ kv }) => kv);
    const parts = kvs.filter(({ kv, owner }) => kv !== owner);
    const owners = parts.map(({ owner }) => owner);
    const ends = await withKnownEnds(this.#records, owners, noLosses(), isPast);
    const known = [
      ...(await withKnownEnds(this.#records, values, losses, isPast)),
      ...parts.map(({ kv: { key, value } }, at) => (ends[at] ? { ...ends[at], key, value } : null)),
    ].filter((kv) => kv !== null);
    const areAlive = await Promise.all(
      known.map(({ lease, deadlineMs }) => deadlineMs || lease === 0n || this.#copyLease(lease)),
    );
    const alive = known.filter((_, at) => areAlive[at]);
    try {
      for (const puts of this.#batches(alive)) {
        const success = puts.map((put) => ({ request_put: put }));
        await ask(this.#to, '/v3/kv/txn', { success, is_copy: puts.length === 1 });
      }
      this.losses.ended += losses.ended + known.length - alive.length;
      this.losses.guessed += losses.guessed;
    } catch (error) {
      if (!hasCode(error, Code.notFound) || attempt === ATTEMPTS) throw error;
      await this.#write(kvs, attempt + 1);
    }
  }

  /** @returns false if the lease has ended */
  #copyLease(id: bigint): Promise<boolean> {
    const isAlive = this.#leases.get(id) ?? this.#grant(`${id}`);
    this.#leases.set(id, isAlive);
    return isAlive;
  }

  /** Grants the lease for the time that it has left, if any. */
  async #grant(ID: string): Promise<boolean> {
    const { TTL = '0' } = await ask<{ TTL?: string }>(this.#from, '/v3/lease/timetolive', { ID });
    if (Number(TTL) < 0) return false;
    await ask(this.#to, '/v3/lease/grant', { ID, TTL }).catch((error: unknown) => {
      // An earlier page had the same lease.
      if (!hasCode(error, Code.failedPrecondition)) throw error;
    });
    return true;
  }

  /** Divides puts into transactions that fit into a request. */
  #batches(kvs: readonly KeyValue[]): Put[][] {
    const { txnOpsMax, requestBytesMax } = this.#txnLimits;
    const all: Put[][] = [];
    let chars = Number.POSITIVE_INFINITY;
    for (const put of kvs.map(putOf)) {
      const size = sizeOf(put);
      if (chars + size > requestBytesMax || all.at(-1)?.length === txnOpsMax) {
        all.push([]);
        chars = 0;
      }
      all.at(-1)?.push(put);
      chars += size;
    }
    return all;
  }
}

function bytesOf(base64 = ''): Uint8Array {
  return decodeCanonical(base64) ?? EMPTY_BYTES;
}

/** With the fields that a copy needs. */
function keyValueOf({
  key,
  value,
  lease = '0',
  deadline_ms = '0',
  mod_revision = '0',
}: Put): KeyValue {
  const counted = { createRevision: 0, version: 0, modRevision: Number(mod_revision) };
  const end = { lease: BigInt(lease), deadlineMs: Number(deadline_ms) };
  return { key: bytesOf(key), value: bytesOf(value), ...counted, ...end };
}

function putOf({ key, value, lease, deadlineMs }: KeyValue): Put {
  const end = deadlineMs ? { deadline_ms: `${deadlineMs}` } : { lease: `${lease}` };
  return { key: encodeBase64(key), value: encodeBase64(value), ...end };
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
