import type { Etcd, messages } from '../../client/index.ts';
import { equalBytes, mapKey } from '../lib/bytes.ts';
import { describerOf, staleSecondKeys } from './attributes.ts';
import { type Change, changesTo, sideBySide } from './changes.ts';
import { type Keys, keysAt } from './keys.ts';

/** What gives keys the values and the metadata that they had at a revision. */
export interface RestorePlan {
  readonly changes: readonly Change[];
  /** Deleted keys that had a lease, which has ended meanwhile or belongs to somebody. */
  readonly withoutLease: number;
}

export async function planRestore(etcd: Etcd, keys: Keys, revision: number): Promise<RestorePlan> {
  const changes = new Map<string, Change>();
  const restored: messages.KeyValue[] = [];
  let withoutLease = 0;
  for await (const pair of sideBySide(keysAt(etcd, keys), keysAt(etcd, keys, revision))) {
    const { before, after } = pair;
    if (before !== null && after !== null && equalBytes(before.value, after.value)) continue;
    const key = (before ?? after)?.key;
    if (key !== undefined) changes.set(mapKey(key), { key, before, after: after?.value ?? null });
    if (after !== null) restored.push(after);
    if (before === null && after !== null && after.lease !== 0n) withoutLease++;
  }
  for (const { key } of await staleSecondKeys(etcd, restored, revision)) {
    const before = changes.get(mapKey(key))?.before ?? null;
    if (before === null) changes.delete(mapKey(key));
    else changes.set(mapKey(key), { key, before, after: null });
  }
  // Metadata that is older than its value does not count, so equal metadata is written too.
  const describe = await describerOf(etcd, keys, revision);
  const seconds = (await describe(restored)).flatMap(({ kv, stored }) => {
    if (stored === null || changes.has(mapKey(stored.kv.key))) return [];
    return [{ key: stored.kv.key, value: stored.kv.value, owner: mapKey(kv.key) }];
  });
  for (const attributes of await changesTo(etcd, seconds, { isForced: () => true })) {
    const { owner } = attributes.wanted;
    changes.set(owner, { ...(changes.get(owner) as Change), attributes });
  }
  return { changes: [...changes.values()], withoutLease };
}
