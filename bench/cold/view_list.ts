import { EtcdKV } from '../../src/client/adapters/kv.ts';
import type { Etcd } from '../../src/client/index.ts';

const get = (etcd: Etcd) => etcd.get('a').string();
const put = (etcd: Etcd, key = 'a') => etcd.put(key, Math.random());

/** What one request of an app does with its client. */
export const VIEWS = {
  get,
  put,
  'put of the KV adapter': (etcd) => new EtcdKV(etcd).put('a', `${Math.random()}`),
  'put, get': (etcd) => put(etcd).then(() => get(etcd)),
  'three puts': async (etcd) => {
    for (const key of 'abc') await put(etcd, key);
  },
  'put under a lock': (etcd) => etcd.lock('job').do(() => put(etcd)),
  // Last, because the expiry of its tokens would wake the cluster during a later series.
  'login, get': (etcd, password) =>
    etcd.call('/v3/auth/authenticate', { name: 'root', password }).then(() => get(etcd)),
} satisfies Record<string, (etcd: Etcd, rootPassword: string) => PromiseLike<unknown>>;

export type ViewName = keyof typeof VIEWS;

/**
 * The same at a hand-written object, as the methods and keys of one call. It runs one call at a
 * time, so it needs no lock.
 */
export const PLAIN_VIEWS: Readonly<Record<ViewName, readonly string[]>> = {
  get: ['range a'],
  put: ['put a'],
  'put of the KV adapter': ['put a'],
  'put, get': ['put a', 'range a'],
  'three puts': ['put a', 'put b', 'put c'],
  'put under a lock': ['put a'],
  'login, get': ['range a'],
};

/** Removes all history, and flushes. */
export async function compactAll(etcd: Etcd): Promise<void> {
  const { header } = await etcd.call('/v3/maintenance/status', {});
  await etcd.call('/v3/kv/compaction', { revision: header?.revision ?? 0, physical: true });
}
