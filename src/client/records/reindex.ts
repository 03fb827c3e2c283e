import { REINDEX_ROUNDS } from '../../shared/config/records.ts';
import type { CallOptions, KeyValue, Namespace } from '../index.ts';
import type { Definition } from './collection.ts';
import { recordKey } from './keys.ts';
import { operationOf, Snapshot, type Write } from './snapshot.ts';
import { decode, expiryOf, holds } from './version.ts';

export interface ReindexOptions extends CallOptions {
  /** The cursor of the previous step. */
  readonly cursor?: string | null | undefined;
}

export interface ReindexStep {
  /** Each record `id` is missing from a unique index, because the record `owner` has its value. */
  readonly duplicates: { index: string; id: string; owner: string }[];
  /** The records that are unreadable, or that have an invalid part. */
  readonly invalid: { id: string; message: string }[];
  /** Continues the work; null after the last step. */
  readonly cursor: string | null;
}

/** Index keys, each with the ids of the records that may call for it. */
type Claims = Map<string, string[]>;

/**
 * Repairs the index keys on one page of the collection's prefix, and those of the records on it.
 *
 * A repair compares only its index key, so a busy record cannot starve it. That is safe, because a
 * writer that makes a record call for a key also writes that key. If the record has left the key
 * meanwhile, the repair writes a stale one, which readers ignore and the next round deletes.
 */
export async function reindex(
  etcd: Namespace,
  left: () => CallOptions,
  of: Definition,
  { cursor }: ReindexOptions,
  limit: number,
): Promise<ReindexStep> {
  const keys = etcd.getAll().prefix(`${of.name}/`).limit(limit);
  const page = await keys.options({ ...left(), maxStalenessMs: 0 }).page(cursor);
  const claims: Claims = new Map();
  const invalid: ReindexStep['invalid'] = [];
  for (const kv of page.kvs) {
    // Other keys under the prefix are not ours.
    const [, folder, id = ''] = /^[^/]+\/(id|by-[^/]+)\/(.*)/s.exec(kv.key) ?? [];
    if (folder === 'id') {
      const { entries, error } = await decode(of, id, kv.string());
      if (error) invalid.push({ id, message: error.message });
      for (const key of entries.keys()) claims.set(key, [...(claims.get(key) ?? []), id]);
    } else if (folder) claims.set(kv.key, []);
  }
  for (let round = 1; ; round++) {
    const snapshot = new Snapshot(etcd, left);
    const { writes, duplicates } = await repairsOf(snapshot, of, claims);
    const txn = etcd.txn().options(left());
    for (const [key, write] of writes) {
      const unchanged = etcd.if(key, 'Mod', '==', snapshot.known.get(key)?.modRevision ?? 0);
      txn.then(unchanged.then(operationOf(etcd, key, write)));
    }
    if (writes.size > 0) await txn.commit();
    if (writes.size === 0 || round === REINDEX_ROUNDS) {
      return { duplicates, invalid, cursor: page.cursor };
    }
  }
}

/** A key belongs to the record that it names if that still holds it, or else to the first claim. */
async function repairsOf(snapshot: Snapshot, of: Definition, claims: Claims) {
  const writes = new Map<string, Write>();
  const duplicates: ReindexStep['duplicates'] = [];
  const keyOf = (id: string) => recordKey(of.name, id);
  await snapshot.load([...claims].flatMap(([key, ids]) => [key, ...ids.map(keyOf)]));
  const named = (key: string) => [snapshot.known.get(key)?.string() ?? []].flat();
  await snapshot.load([...claims.keys()].flatMap(named).map(keyOf));
  for (const [key, ids] of claims) {
    let wanted: Write = null;
    for (const id of new Set([...named(key), ...ids])) {
      const version = await snapshot.version(of, id);
      if (!holds(version, key)) continue;
      const index = version.entries.get(key)?.name;
      if (wanted && index) duplicates.push({ index, id, owner: wanted.text });
      wanted ??= { text: id, expiry: expiryOf(snapshot.known.get(keyOf(id)) as KeyValue) };
    }
    const kv = snapshot.known.get(key);
    const isRight = kv ? kv.string() === wanted?.text && expiryOf(kv) === wanted.expiry : !wanted;
    if (!isRight) writes.set(key, wanted);
  }
  return { writes, duplicates };
}
