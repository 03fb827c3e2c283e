import { Code } from '../../shared/api/errors/client_errors.ts';
import { deadlineLimits } from '../../shared/config/deadlines.ts';
import { compareBytes, concatBytes, mapKey, utf8 } from '../../shared/lib/bytes.ts';
import {
  type Attributes,
  areCurrent,
  attributeKeyIn,
  NOT_TEXT,
} from '../../shared/records/second_key.ts';
import type {
  EtcdError,
  KeyValue,
  Namespace,
  Operation,
  OperationResult,
  PutBuilder,
  ReadOptions,
  Txn,
} from '../index.ts';
import { noteWrite, unwrittenMs } from './recent_writes.ts';

/** What a write sets. The server counts `ttlMs` by its own clock. */
export interface NewAttributes extends Attributes {
  readonly ttlMs?: number | undefined;
}

export interface NewEntry extends NewAttributes {
  readonly value: string | Uint8Array;
}

export interface Entry extends Attributes {
  readonly kv: KeyValue;
}

export interface EntryPage {
  /** Without their values. */
  readonly entries: readonly Entry[];
  /** The next page begins after this key; null if there is none. */
  readonly last: Uint8Array | null;
}

/** Begins the transaction of each read, so that one call checks a condition and reads. */
export type ReadCondition = () => Txn;

/** The method by which an `EtcdKV` gets a {@link ReadCondition}. */
export const READ_IF = Symbol('read if');

/** A read has found its {@link ReadCondition} false. */
export class UnmetCondition extends Error {}

const ZERO = Uint8Array.of(0);

/**
 * Values with attributes. A value is stored as it is, so that every client of etcd can read it, and
 * has the expiration as its deadline. Metadata is JSON at the same key with the byte 0xff in front,
 * written in the same revision. It does not count once another client has replaced the value.
 *
 * On a server without deadlines, or for a time after 2109, that JSON also has the expiration, and a
 * lease deletes both keys. The lease may be late, so reads check the time as well.
 */
export class Entries {
  readonly #etcd: Namespace;
  /** Reads throw an {@link UnmetCondition} while it is false. */
  condition: ReadCondition = () => this.#etcd.txn();

  constructor(etcd: Namespace) {
    if (typeof etcd?.txn !== 'function') {
      throw new TypeError("the adapter takes a client or a namespace: etcd.namespace('cache/')");
    }
    this.#etcd = etcd;
  }

  /** Reads up to 126 entries at one revision. @throws EtcdError */
  async read(names: readonly string[], options: ReadOptions = {}): Promise<(Entry | null)[]> {
    const etcd = this.#etcd;
    const keys = names.map(utf8);
    // Each nested transaction has a limit of operations for itself.
    const parts = [keys, keys.map(attributeKey)].map((part) =>
      etcd.txn().then(...part.map((key) => etcd.get(key).withDeadlines())),
    );
    const { maxStalenessMs, ...fresh } = options;
    const boundMs = maxStalenessMs && Math.min(maxStalenessMs, unwrittenMs(etcd, names));
    const results = await this.#read(parts, { ...fresh, maxStalenessMs: boundMs });
    const [values = [], attributes = []] = results.map((part) =>
      part.type === 'txn' ? part.results.map((result) => kvsOf(result)[0]) : [],
    );
    const entries = values.map((kv, i) => (kv ? entryOf(kv, attributes[i]) : null));
    // A cached entry whose time is over may have been renewed since.
    const isOver = (kv: KeyValue | undefined, i: number) =>
      kv !== undefined && (entries[i] === null || (kv.expiresAt ?? Infinity) <= Date.now());
    return maxStalenessMs !== undefined && values.some(isOver) ? this.read(names, fresh) : entries;
  }

  /** A page may have fewer entries than the limit although more follow. @throws EtcdError */
  async list(prefix: string, after: Uint8Array | null, limit: number): Promise<EntryPage> {
    const first = prefix === '' ? ZERO : utf8(prefix);
    const start = after && compareBytes(after, first) >= 0 ? concatBytes([after, ZERO]) : first;
    const end = concatBytes([utf8(prefix), NOT_TEXT]);
    const page = (start: Uint8Array, end: Uint8Array) =>
      this.#etcd.getAll().inRange({ start, end }).limit(limit);
    const [values, attributes] = await this.#read([
      uncounted(page(start, end).withDeadlines(), { keysOnly: true }),
      uncounted(page(attributeKey(start), attributeKey(end))),
    ]);
    // Attributes whose value another client has deleted may have filled their page.
    const ends = [cutAfter(values), cutAfter(attributes)?.subarray(NOT_TEXT.length)];
    const [last = null] = ends.filter((key) => key !== undefined).sort(compareBytes);
    const byKey = new Map(kvsOf(attributes).map((kv) => [mapKey(kv.keyBytes), kv]));
    const entries = kvsOf(values)
      .filter(({ keyBytes }) => last === null || compareBytes(keyBytes, last) <= 0)
      .flatMap((kv) => entryOf(kv, byKey.get(mapKey(attributeKey(kv.keyBytes)))) ?? []);
    return { entries, last };
  }

  /** @returns false if `ifAbsent` has kept an existing key @throws EtcdError */
  async write(
    name: string,
    value: string | Uint8Array,
    attributes: NewAttributes,
    { ifAbsent = false } = {},
  ): Promise<boolean> {
    const etcd = this.#etcd;
    const txn = () => (ifAbsent ? etcd.if(name, 'Create', '==', 0) : etcd.txn());
    const finish = async (results: readonly OperationResult[]) => {
      noteWrite(etcd, name);
      await this.#endLease(results);
      return results.length > 0;
    };
    const key = attributeKey(utf8(name));
    const { ttlMs, metadata } = attributes;
    const expiresMs = ttlMs === undefined ? attributes.expiresMs : Date.now() + ttlMs;
    const withLease = (atMs: number) => {
      const stored = etcd.put(key).json({ expiresMs: atMs, metadata }).getPrevious();
      return this.#commitUntil(atMs, txn(), [stored, etcd.put(name).value(value)]);
    };
    if (expiresMs !== undefined && expiresMs > deadlineLimits.deadlineMsMax) {
      return finish(await withLease(expiresMs));
    }
    const written = commit(txn().then(...this.operations(name, { ...attributes, value })));
    const results = await written.catch((error: EtcdError) => {
      const isUnsupported = error.code === Code.unimplemented && error.outcome === 'none';
      if (!isUnsupported || expiresMs === undefined) throw error;
      return withLease(expiresMs);
    });
    return finish(results);
  }

  /** @returns whether the key existed @throws EtcdError */
  async delete(name: string): Promise<boolean> {
    const results = await this.#commit(...this.operations(name, null));
    noteWrite(this.#etcd, name);
    await this.#endLease(results);
    return results[1]?.type === 'delete' && results[1].deleted > 0;
  }

  /** A write with a deadline, or a deletion. The first operation returns the old attributes. */
  operations(name: string, entry: NewEntry | null): Operation[] {
    const etcd = this.#etcd;
    const key = attributeKey(utf8(name));
    const { ttlMs, expiresMs, metadata } = entry ?? {};
    const expiring = (put: PutBuilder) => {
      if (ttlMs !== undefined) return put.ttl(ttlMs / 1000);
      return expiresMs === undefined ? put : put.expiresAt(expiresMs);
    };
    const first =
      metadata === undefined ? etcd.delete().key(key) : expiring(etcd.put(key).json({ metadata }));
    const second = entry ? expiring(etcd.put(name).value(entry.value)) : etcd.delete().key(name);
    return [first.getPrevious(), second];
  }

  /** Deletes all entries with the prefix. @throws EtcdError */
  async clear(prefix: string): Promise<void> {
    const keys = [utf8(prefix), attributeKey(utf8(prefix))];
    await this.#commit(...keys.map((key) => this.#etcd.delete().prefix(key)));
  }

  async #read(reads: readonly Operation[], options: ReadOptions = {}) {
    const txn = this.condition().then(...reads);
    const { succeeded, results } = await txn.options(options).commit();
    if (!succeeded) throw new UnmetCondition();
    return results;
  }

  #commit(...operations: Operation[]): Promise<readonly OperationResult[]> {
    return commit(this.#etcd.txn().then(...operations));
  }

  async #commitUntil(expiresMs: number, txn: Txn, puts: readonly PutBuilder[]) {
    const ttlSeconds = Math.max(1, Math.ceil((expiresMs - Date.now()) / 1000));
    const lease = this.#etcd.lease(ttlSeconds, { keepalive: false });
    const id = await lease.grant();
    try {
      return await commit(txn.then(...puts.map((put) => put.lease(id))));
    } catch (error) {
      // After an unknown outcome the keys may exist, and the lease must delete them later.
      if ((error as EtcdError).outcome === 'none') await lease.revoke().catch(() => {});
      throw error;
    }
  }

  /**
   * Revokes the lease of the attributes that the first operation has replaced. Otherwise a key that
   * is written often, with a long life, would use up the leases of the cluster.
   */
  async #endLease([result]: readonly OperationResult[]): Promise<void> {
    const [previous] = result && 'previous' in result ? [result.previous].flat() : [];
    // A deadline has ended with its key.
    if (!previous?.lease || !previous.string().startsWith('{"expiresMs"')) return;
    const lease = this.#etcd.leaseById(previous.lease);
    // The write is done, and the lease expires anyway.
    await lease.revoke().catch(() => {});
  }
}

export async function commit(txn: Txn): Promise<readonly OperationResult[]> {
  return (await txn.options({ leaseFallback: false }).commit()).results;
}

function attributeKey(key: Uint8Array): Uint8Array {
  return attributeKeyIn(key, 0);
}

/** Null if the entry has expired. */
function entryOf(kv: KeyValue, stored: KeyValue | undefined): Entry | null {
  const attributes = stored && areCurrent(stored, kv) ? stored.json<Attributes>() : {};
  return (attributes.expiresMs ?? Infinity) <= Date.now()
    ? null
    : { expiresMs: kv.expiresAt, ...attributes, kv };
}

function uncounted(range: Operation, fields: { keysOnly?: true } = {}): Operation {
  return {
    op: () => ({ requestRange: { ...range.op().requestRange, ...fields, withoutCount: true } }),
  };
}

export function kvsOf(result: OperationResult | undefined): readonly KeyValue[] {
  return result?.type === 'range' ? result.kvs : [];
}

/** The last key of a range that its limit has cut off. */
function cutAfter(result: OperationResult | undefined): Uint8Array | undefined {
  return result?.type === 'range' && result.more ? result.kvs.at(-1)?.keyBytes : undefined;
}
