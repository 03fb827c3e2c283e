/** Only an app has the definitions of its collections. Tools learn their indexes from the keys. */
import { Code, type Etcd } from '../../client/index.ts';
import { endOfPrefix } from '../../client/key_space.ts';
import { consoleLimits } from '../../shared/config/console.ts';
import { INDEXES_MAX } from '../../shared/config/records.ts';
import { textOrNull, utf8 } from '../../shared/lib/bytes.ts';
import { SLASH } from '../folders.ts';
import { type KeyRange, keyAfter, keysWith } from '../keys.ts';
import { hasCode } from '../records.ts';
import type { Parts } from '../writer.ts';
import { indexKeyOf } from './layout.ts';

export interface Collection {
  /** Such as `tenant/users/`. */
  readonly folder: string;
  /** null: the user may not read them. */
  readonly indexes: readonly string[] | null;
}

/** undefined: there is no key. null: the user may not read the range. */
export async function firstKey(etcd: Etcd, keys: KeyRange): Promise<Uint8Array | null | undefined> {
  const request = { ...keys, limit: 1, keysOnly: true, withoutCount: true };
  try {
    return (await etcd.call('/v3/kv/range', request)).kvs[0]?.key;
  } catch (error) {
    if (hasCode(error, Code.permissionDenied)) return null;
    throw error;
  }
}

/** Reads one key of each index. */
export async function collectionAt(etcd: Etcd, folder: string): Promise<Collection> {
  const all = keysWith(utf8(`${folder}by-`));
  const indexes: string[] = [];
  for (let [key, tries] = [all.key, 0]; tries < INDEXES_MAX; tries++) {
    const first = await firstKey(etcd, { ...all, key });
    if (first === null) return { folder, indexes: null };
    if (first === undefined) break;
    const entry = indexKeyOf(first);
    if (entry?.collection === folder) indexes.push(entry.index);
    const slash = first.indexOf(SLASH, all.key.length);
    key = slash < 0 ? keyAfter(first) : endOfPrefix(first.subarray(0, slash + 1));
  }
  return { folder, indexes };
}

/** The folders in whose `id/` a key lies. A namespace or an id may contain `/id/` too. */
function possibleCollections(key: Uint8Array): string[] {
  const text = textOrNull(key) ?? '';
  const places = [...text.matchAll(/(?<=[\w.-]\/)id\//g)].slice(0, consoleLimits.nestingMax);
  return places.map(({ index }) => text.slice(0, index));
}

/** The collection that has a key as a record. */
export async function collectionOf(etcd: Etcd, key: Uint8Array): Promise<Collection | null> {
  const all = await Promise.all(possibleCollections(key).map((each) => collectionAt(etcd, each)));
  return all.findLast(({ indexes }) => indexes?.length) ?? all.at(-1) ?? null;
}

export const REINDEX_GUIDE =
  'node_modules/edgetcd/docs/guide/records.md#repair-indexes-with-reindex';

/** A write that does not go through `edgetcd/records`. */
type Write = 'save' | 'delete' | 'import';

const WARNINGS: Readonly<Record<Write, (indexes: string, folder: string) => string>> = {
  save: (indexes) =>
    `Saving does not update the indexes of this record (${indexes}). If you change an indexed ` +
    'field, your app cannot find the record by that field until the app runs reindex.',
  delete: (indexes, folder) =>
    `Deleting does not update the indexes of ${folder} (${indexes}). A count by an index ` +
    'includes each deleted record until your app runs reindex.',
  import: (indexes, folder) =>
    `Importing does not update the indexes of a collection such as ${folder} (${indexes}). Your ` +
    'app may miss or miscount the imported records by an index until the app runs reindex.',
};

/**
 * What a user must know before this key, or the keys of this folder, are written; null unless they
 * may have indexes.
 */
export async function indexWarning(
  etcd: Etcd,
  key: Uint8Array,
  write: Write = 'save',
): Promise<string | null> {
  const collection = await collectionOf(etcd, key);
  if (collection === null || collection.indexes?.length === 0) return null;
  const names = collection.indexes?.join(', ') ?? 'if it has any: you may not read them';
  return WARNINGS[write](names, collection.folder);
}

/** The warning for the first of these keys that may have indexes, or null. */
export async function importWarning(
  etcd: Etcd,
  parts: Parts<{ readonly key: Uint8Array }>,
  signal: AbortSignal,
): Promise<string | null> {
  const checked = new Set<string>();
  for await (const keys of parts) {
    for (const { key } of keys) {
      signal.throwIfAborted();
      const folder = possibleCollections(key).at(-1);
      if (folder === undefined || checked.has(folder)) continue;
      const warning = await indexWarning(etcd, key, 'import');
      if (warning !== null) return warning;
      if (checked.add(folder).size === consoleLimits.importedCollectionsMax) return null;
    }
  }
  return null;
}
