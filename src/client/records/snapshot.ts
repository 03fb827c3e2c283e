import { KEYS_MAX } from '../../shared/config/records.ts';
import type { CallOptions, KeyValue, Namespace, Operation } from '../index.ts';
import type { Definition } from './collection.ts';
import { recordKey } from './keys.ts';
import { decode, type Expiry, type Version } from './version.ts';

/** Reads keys at one revision, and each only once. Reads that begin together share a call. */
export class Snapshot {
  /** The keys that have arrived. Null: the key does not exist. */
  readonly known = new Map<string, KeyValue | null>();
  readonly #etcd: Namespace;
  readonly #left: () => CallOptions;
  readonly #wanted = new Set<string>();
  #revision: number;
  /** The calls run one after another, because the first one chooses the revision. */
  #calls = Promise.resolve();

  constructor(etcd: Namespace, left: () => CallOptions, revision = 0) {
    this.#etcd = etcd;
    this.#left = left;
    this.#revision = revision;
  }

  /** @throws the error of any call so far */
  load(keys: Iterable<string>): Promise<void> {
    for (const key of keys) if (!this.known.has(key)) this.#wanted.add(key);
    this.#calls = this.#calls.then(() => this.#fetch());
    return this.#calls;
  }

  async get(key: string): Promise<KeyValue | null> {
    await this.load([key]);
    return this.known.get(key) ?? null;
  }

  async version(of: Definition, id: string): Promise<Version | null> {
    const kv = await this.get(recordKey(of.name, id));
    return kv && decode(of, id, kv.string());
  }

  async #fetch(): Promise<void> {
    while (this.#wanted.size > 0) {
      const keys = [...this.#wanted].slice(0, KEYS_MAX);
      const reads = keys.map((key) => this.#etcd.get(key).revision(this.#revision).withDeadlines());
      const txn = this.#etcd.txn().options(this.#left());
      const { revision, results } = await txn.then(...reads).commit();
      this.#revision ||= revision;
      for (const [at, key] of keys.entries()) {
        const result = results[at];
        this.known.set(key, (result?.type === 'range' && result.kvs[0]) || null);
        this.#wanted.delete(key);
      }
    }
  }
}

/** What a key is to become. Null deletes it. */
export type Write = { readonly text: string; readonly expiry: Expiry } | null;

export function operationOf(etcd: Namespace, key: string, write: Write): Operation {
  if (write === null) return etcd.delete().key(key);
  const { text, expiry } = write;
  const put = etcd.put(key).value(text);
  if (typeof expiry === 'number') return put.expiresAt(expiry);
  return expiry ? put.lease(expiry) : put;
}
