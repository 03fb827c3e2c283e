import { WorkerEntrypoint } from 'cloudflare:workers';
import type { EtcdKV } from './client/adapters/kv.js';
import type { Env } from './index.js';

/**
 * A service binding to this entrypoint takes the place of a KV namespace, and can be declared as a
 * `KVNamespace`. Its `props` have a `prefix`, and during a migration `from`. They may also have
 * those of a binding to `EtcdService`. See docs/guide/move-from-kv.md.
 */
export class EtcdKVService extends WorkerEntrypoint<Env> {
  get: EtcdKV['get'];
  getWithMetadata: EtcdKV['getWithMetadata'];
  list: EtcdKV['list'];
  put: EtcdKV['put'];
  delete: EtcdKV['delete'];
}
