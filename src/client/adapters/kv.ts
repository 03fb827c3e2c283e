/** Workers KV's interface: `import { EtcdKV } from 'edgetcd/kv'`. See docs/guide/adapters.md. */
import { STALENESS_MS_MAX } from '../../shared/api/freshness.ts';
import { kvLimits } from '../../shared/config/workers_kv.ts';
import { utf8 } from '../../shared/lib/bytes.ts';
import type { KeyValue, Namespace, ReadOptions } from '../index.ts';
import { Entries, type Entry, READ_IF, type ReadCondition } from './entries.ts';
import { CREATE } from './kv_copy.ts';
import { cursorAfter, positionOf } from './kv_cursor.ts';
import {
  attributesOf,
  bytesOf,
  checkRange,
  nameOf,
  type PutOptions,
  type PutValue,
} from './kv_input.ts';

export { type CopyOptions, type CopyResult, copyKV, type SkipReason } from './kv_copy.ts';
export type { PutOptions, PutValue };

type Type = 'text' | 'json' | 'arrayBuffer' | 'stream';

/** The type of the result. `cacheTtl` bounds its age in seconds; more than 60 count as 60. */
type As<T extends Type> = T | { readonly type: T; readonly cacheTtl?: number | undefined };
type AsText = As<'text'> | { readonly type?: undefined; readonly cacheTtl?: number | undefined };

export interface WithMetadata<Value, Metadata> {
  value: Value | null;
  metadata: Metadata | null;
  /** Always null. */
  cacheStatus: string | null;
}

export interface ListOptions {
  readonly prefix?: string | null | undefined;
  readonly limit?: number | undefined;
  readonly cursor?: string | null | undefined;
}

export type ListResult<Metadata, Key> = {
  keys: { name: Key; expiration?: number; metadata?: Metadata }[];
  /** Always null. */
  cacheStatus: string | null;
} & ({ list_complete: true } | { list_complete: false; cursor: string });

/** A `KVNamespace` whose reads without a `cacheTtl` see every write that has finished. */
export class EtcdKV<Key extends string = string> {
  readonly #entries: Entries;

  /** @param etcd a client, or a namespace of one */
  constructor(etcd: Namespace) {
    this.#entries = new Entries(etcd);
  }

  /** The value of a key, or null; or those of up to 100 keys, at one revision. */
  get(key: Key, as?: AsText): Promise<string | null>;
  get<Value = unknown>(key: Key, as?: As<'json'>): Promise<Value | null>;
  get(key: Key, as?: As<'arrayBuffer'>): Promise<ArrayBuffer | null>;
  get(key: Key, as?: As<'stream'>): Promise<ReadableStream | null>;
  get(keys: Key[], as?: AsText): Promise<Map<string, string | null>>;
  get<Value = unknown>(keys: Key[], as?: As<'json'>): Promise<Map<string, Value | null>>;
  async get(key: Key | Key[], as?: AsText | As<Type>): Promise<unknown> {
    const how = readingOf(as);
    if (Array.isArray(key)) return this.#readMany(key, how, ({ kv }) => valueAs(how.type, kv));
    const [entry] = await this.#entries.read([nameOf(key)], how.options);
    return entry ? valueAs(how.type, entry.kv) : null;
  }

  /** As `get`, with the metadata. As in Workers KV, a missing one of several keys is null. */
  getWithMetadata<M = unknown>(key: Key, as?: AsText): Promise<WithMetadata<string, M>>;
  getWithMetadata<V = unknown, M = unknown>(key: Key, as?: As<'json'>): Promise<WithMetadata<V, M>>;
  getWithMetadata<M = unknown>(
    key: Key,
    as?: As<'arrayBuffer'>,
  ): Promise<WithMetadata<ArrayBuffer, M>>;
  getWithMetadata<M = unknown>(
    key: Key,
    as?: As<'stream'>,
  ): Promise<WithMetadata<ReadableStream, M>>;
  getWithMetadata<M = unknown>(
    keys: Key[],
    as?: AsText,
  ): Promise<Map<string, WithMetadata<string, M>>>;
  getWithMetadata<V = unknown, M = unknown>(
    keys: Key[],
    as?: As<'json'>,
  ): Promise<Map<string, WithMetadata<V, M>>>;
  async getWithMetadata(key: Key | Key[], as?: AsText | As<Type>): Promise<unknown> {
    const how = readingOf(as);
    const both = ({ kv, metadata = null }: Entry) => ({ value: valueAs(how.type, kv), metadata });
    if (Array.isArray(key)) return this.#readMany(key, how, both);
    const [entry] = await this.#entries.read([nameOf(key)], how.options);
    return { value: null, metadata: null, ...(entry && both(entry)), cacheStatus: null };
  }

  /** Replaces the value, the metadata and the expiration of a key. */
  async put(key: Key, value: PutValue, options?: PutOptions): Promise<void> {
    const name = nameOf(key);
    const attributes = attributesOf(options ?? {});
    const bytes = bytesOf(value);
    await this.#entries.write(name, bytes instanceof Promise ? await bytes : bytes, attributes);
  }

  /** For `copyKV`: a put that keeps an existing key. @returns whether it has written */
  [CREATE](key: string, value: Uint8Array, options: PutOptions): Promise<boolean> {
    return this.#entries.write(nameOf(key), value, attributesOf(options), { ifAbsent: true });
  }

  /** For `EtcdKVService`: from now on, each read also checks this condition. */
  [READ_IF](condition: ReadCondition): void {
    this.#entries.condition = condition;
  }

  /** Deletes a key, if it exists. */
  async delete(key: Key): Promise<void> {
    await this.#entries.delete(nameOf(key));
  }

  /** A page of keys in the order of their bytes. It may be short or empty although more follow. */
  async list<Metadata = unknown>(options?: ListOptions): Promise<ListResult<Metadata, Key>> {
    const { prefix, limit = 0, cursor } = options ?? {};
    const count = limit >= 1 ? Math.floor(limit) : kvLimits.listKeysMax;
    checkRange('limit', count, 1, kvLimits.listKeysMax);
    const start = String(prefix ?? '');
    checkRange('the number of bytes of the prefix', utf8(start).length, 0, kvLimits.keyBytesMax);
    const after = cursor ? positionOf(cursor, start)?.after : null;
    if (after === undefined) {
      throw new TypeError(
        'the cursor is not one that list() returned. It may be from Workers KV: list again without it',
      );
    }
    const { entries, last } = await this.#entries.list(start, after, count);
    const keys = entries.map(({ kv, expiresMs, metadata }) => ({
      name: kv.key as Key,
      ...(expiresMs !== undefined && { expiration: Math.floor(expiresMs / 1000) }),
      ...(metadata !== undefined && { metadata: metadata as Metadata }),
    }));
    if (last === null) return { keys, list_complete: true, cacheStatus: null };
    return { keys, list_complete: false, cursor: cursorAfter(last), cacheStatus: null };
  }

  async #readMany<T>(
    keys: readonly Key[],
    { type, options }: Reading,
    resultOf: (entry: Entry) => T,
  ) {
    if (type !== 'text' && type !== 'json') {
      throw new TypeError(`the type is ${type}: several keys are read as text or json`);
    }
    checkRange('the number of keys', keys.length, 1, kvLimits.bulkKeysMax);
    const names = keys.map(nameOf);
    const entries = await this.#entries.read(names, options);
    return new Map(entries.map((entry, i) => [names[i], entry && resultOf(entry)]));
  }
}

interface Reading {
  readonly type: Type;
  readonly options: ReadOptions;
}

/** @throws RangeError */
function readingOf(as: AsText | As<Type> | undefined): Reading {
  const { type = 'text', cacheTtl } = typeof as === 'string' ? { type: as } : { ...as };
  if (cacheTtl === undefined) return { type, options: {} };
  checkRange('cacheTtl', cacheTtl, kvLimits.cacheTtlSecondsMin);
  const maxStalenessMs = Math.min(Math.floor(cacheTtl * 1000), STALENESS_MS_MAX);
  return { type, options: { maxStalenessMs } };
}

/** As in Workers KV, only a key that exists reveals a wrong type. @throws TypeError */
function valueAs(type: Type, kv: KeyValue): unknown {
  if (type === 'text') return kv.string();
  if (type === 'json') return kv.json();
  // The bytes may be a part of a larger buffer.
  const { buffer } = kv.valueBytes.slice();
  if (type === 'arrayBuffer') return buffer;
  if (type === 'stream') return new Response(buffer).body;
  throw new TypeError(`the type is ${type}: it must be text, json, arrayBuffer or stream`);
}
