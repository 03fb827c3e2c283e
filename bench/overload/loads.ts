import { randomUUID } from 'node:crypto';
import type { Etcd } from '../../src/client/index.ts';
import type { OverloadLoad } from '../options.ts';
import { inParallel } from '../scale/http.ts';
import { root, type Target } from './target.ts';

/** The client's default, which a lock and a watch get only on request. */
export const timeoutMs = 10_000;
const value = 'v'.repeat(100);
const txnPuts = 125;

/** What one visitor does. */
export type Visit = (etcd: Etcd) => PromiseLike<unknown>;

/** Each load prepares its keys, and returns its visit. */
export const loads: Record<OverloadLoad, (target: Target, signal: AbortSignal) => Promise<Visit>> =
  {
    puts: async () => (etcd) => etcd.put(`k/${randomUUID()}`, value),
    async sorted(target, signal) {
      await fill(target, 'posts/', 10_000, signal);
      return (etcd) => etcd.getAll().prefix('posts/').sort('Mod', 'Descend').limit(5).keys();
    },
    async logins({ bystander, isRival }) {
      if (isRival) {
        await bystander.call('/v3/auth/user/add', root);
        await bystander.call('/v3/auth/role/add', { name: 'root' });
        await bystander.call('/v3/auth/user/grant', { user: root.name, role: 'root' });
        await bystander.call('/v3/auth/enable', {});
      }
      return (etcd) => etcd.call('/v3/auth/authenticate', root);
    },
    lock: async () => (etcd) => etcd.lock('sale').do(() => {}, { timeoutMs }),
    update: async () => (etcd) =>
      etcd.update('counter', (kv) => `${Number(kv?.string() ?? 0) + 1}`),
    async watchers({ bystander }) {
      const { revision } = await bystander.put('news', value);
      return async (etcd) => {
        const watcher = await etcd.watch().key('news').startRevision(revision).create();
        for await (const missed of watcher) return missed;
        throw new Error('the watch has ended');
      };
    },
  };

/** Writes random keys below the prefix. */
export async function fill(target: Target, prefix: string, keys: number, signal: AbortSignal) {
  const etcd = target.visitor();
  await inParallel(Math.ceil(keys / txnPuts), 2, signal, (i) => {
    const length = Math.min(txnPuts, keys - i * txnPuts);
    const puts = Array.from({ length }, () => etcd.put(prefix + randomUUID()).value(value));
    return etcd
      .txn()
      .then(...puts)
      .commit();
  });
}
