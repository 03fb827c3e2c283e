import type {
  EtcdError,
  KeyValue,
  Namespace,
  Operation,
  OperationResult,
  PutBuilder,
  ReadOptions,
} from '../client/index.ts';
import { compareBytes, concatBytes, mapKey, utf8 } from '../lib/bytes.ts';

/** The attributes that a cache keeps beside a value. */
export interface Attributes {
  /** In milliseconds since 1970. */
  readonly expiresMs?: number | undefined;
  readonly metadata?: unknown;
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

/** No text has this byte, so it is after all names, and no name begins with it. */
const NOT_TEXT = Uint8Array.of(0xff);
const ZERO = Uint8Array.of(0);

/**
 * Values with attributes. A value is stored as it is, so that every client of etcd can read it. Its
 * attributes are JSON at the same key with the byte 0xff in front, written in the same revision.
 * They no longer count when another client has replaced the value.
 *
 * A lease deletes both keys, but it may be seconds late. So reads check the time as well.
 */
export class Entries {
  readonly #etcd: Namespace;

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
      etcd.txn().then(...part.map((key) => etcd.get(key))),
    );
    const { results } = await etcd
      .txn()
      .then(...parts)
      .options(options)
      .commit();
    const [values = [], attributes = []] = results.map((part) =>
      part.type === 'txn' ? part.results.map((result) => kvsOf(result)[0]) : [],
    );
    return values.map((kv, i) => (kv ? entryOf(kv, attributes[i]) : null));
  }

  /** A page may have fewer entries than the limit although more follow. @throws EtcdError */
  async list(prefix: string, after: Uint8Array | null, limit: number): Promise<EntryPage> {
    const first = prefix === '' ? ZERO : utf8(prefix);
    const start = after && compareBytes(after, first) >= 0 ? concatBytes([after, ZERO]) : first;
    const end = concatBytes([utf8(prefix), NOT_TEXT]);
    const page = (start: Uint8Array, end: Uint8Array) =>
      this.#etcd.getAll().inRange({ start, end }).limit(limit);
    const [values, attributes] = await this.#commit(
      withoutValues(page(start, end)),
      page(attributeKey(start), attributeKey(end)),
    );
    // Attributes whose value another client has deleted may have filled their page.
    const ends = [cutAfter(values), cutAfter(attributes)?.subarray(NOT_TEXT.length)];
    const [last = null] = ends.filter((key) => key !== undefined).sort(compareBytes);
    const byKey = new Map(kvsOf(attributes).map((kv) => [mapKey(kv.keyBytes), kv]));
    const entries = kvsOf(values)
      .filter(({ keyBytes }) => last === null || compareBytes(keyBytes, last) <= 0)
      .flatMap((kv) => entryOf(kv, byKey.get(mapKey(attributeKey(kv.keyBytes)))) ?? []);
    return { entries, last };
  }

  /** @throws EtcdError */
  async write(name: string, value: string | Uint8Array, attributes: Attributes): Promise<void> {
    const etcd = this.#etcd;
    const key = attributeKey(utf8(name));
    const { expiresMs, metadata } = attributes;
    const put = etcd.put(name).value(value);
    if (expiresMs === undefined && metadata === undefined) {
      return this.#endLease(await this.#commit(etcd.delete().key(key).getPrevious(), put));
    }
    const puts = [etcd.put(key).json(attributes).getPrevious(), put];
    await this.#endLease(
      await (expiresMs === undefined ? this.#commit(...puts) : this.#commitUntil(expiresMs, puts)),
    );
  }

  /** @returns whether the key existed @throws EtcdError */
  async delete(name: string): Promise<boolean> {
    const deletion = (key: Uint8Array) => this.#etcd.delete().key(key);
    const key = utf8(name);
    const results = await this.#commit(deletion(attributeKey(key)).getPrevious(), deletion(key));
    await this.#endLease(results);
    return results[1]?.type === 'delete' && results[1].deleted > 0;
  }

  /** Deletes all entries with the prefix. Their leases end at their time. @throws EtcdError */
  async clear(prefix: string): Promise<void> {
    const keys = [utf8(prefix), attributeKey(utf8(prefix))];
    await this.#commit(...keys.map((key) => this.#etcd.delete().prefix(key)));
  }

  async #commit(...operations: Operation[]): Promise<readonly OperationResult[]> {
    const txn = this.#etcd.txn().then(...operations);
    return (await txn.commit()).results;
  }

  async #commitUntil(expiresMs: number, puts: readonly PutBuilder[]) {
    const ttlSeconds = Math.max(1, Math.ceil((expiresMs - Date.now()) / 1000));
    const lease = this.#etcd.lease(ttlSeconds, { keepalive: false });
    const id = await lease.grant();
    try {
      return await this.#commit(...puts.map((put) => put.lease(id)));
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
    if (!previous?.lease) return;
    const lease = this.#etcd.leaseById(previous.lease);
    // The write is done, and the lease expires anyway.
    await lease.revoke().catch(() => {});
  }
}

function attributeKey(key: Uint8Array): Uint8Array {
  return concatBytes([NOT_TEXT, key]);
}

/** Null if the entry has expired. */
function entryOf(kv: KeyValue, stored: KeyValue | undefined): Entry | null {
  // A copy of a cluster writes its keys in their order, so there the attributes may be later.
  const attributes =
    stored && stored.modRevision >= kv.modRevision ? stored.json<Attributes>() : {};
  return (attributes.expiresMs ?? Infinity) <= Date.now() ? null : { ...attributes, kv };
}

function withoutValues(range: Operation): Operation {
  return { op: () => ({ requestRange: { ...range.op().requestRange, keysOnly: true } }) };
}

function kvsOf(result: OperationResult | undefined): readonly KeyValue[] {
  return result?.type === 'range' ? result.kvs : [];
}

/** The last key of a range that its limit has cut off. */
function cutAfter(result: OperationResult | undefined): Uint8Array | undefined {
  return result?.type === 'range' && result.more ? result.kvs.at(-1)?.keyBytes : undefined;
}
