import type { Etcd, messages } from '../client/index.ts';
import { endOfPrefix } from '../client/key_space.ts';
import { importLimits } from '../shared/config/import.ts';
import { compareBytes } from '../shared/lib/bytes.ts';
import { keyAfter, keysWith } from './keys.ts';
import { PageSize } from './page_size.ts';

/** Ends the name of a folder, unless a program uses another text. */
export const SLASH = 0x2f;

/** A key, or a folder with the keys below it. */
export interface Entry {
  readonly name: Uint8Array;
  readonly isFolder: boolean;
  /** The key, without its value unless the caller requested values; null for a folder. */
  readonly kv: messages.KeyValue | null;
}

export interface Listing {
  /** Lists what is directly below this prefix. */
  readonly prefix: Uint8Array;
  /** Ends the name of a folder. */
  readonly delimiter: Uint8Array;
  /** The first key to list; absent: from the beginning. */
  readonly from?: Uint8Array;
  /** 0 or absent: the current revision. */
  readonly revision?: number;
  readonly withValues?: boolean;
}

/** The first page is small, because most of it may be in one folder. */
const PAGE_KEYS_MIN = 4;
const PAGE_KEYS_MAX = 500;

/** Reads page by page, and continues behind a folder instead of reading it. */
export async function* entries(
  etcd: Etcd,
  { prefix, delimiter, from: first, revision = 0, withValues = false }: Listing,
): AsyncGenerator<Entry, void, void> {
  const { key, rangeEnd } = keysWith(prefix);
  const pageMax = withValues ? PAGE_KEYS_MAX : importLimits.pageKeys;
  const size = new PageSize(pageMax);
  let from = first ?? key;
  for (let limit = PAGE_KEYS_MIN; ; ) {
    const range = { key: from, rangeEnd, revision };
    const request = { ...range, keysOnly: !withValues, withoutCount: true };
    const { kvs, more } = await size.read((fitting) =>
      etcd.call('/v3/kv/range', { ...request, limit: Math.min(limit, fitting) }),
    );
    let listed = 0;
    for (const kv of kvs) {
      // The rest of a folder that was listed.
      if (compareBytes(kv.key, from) < 0) continue;
      const entry = entryOf(kv, prefix, delimiter);
      yield entry;
      from = keyBehind(entry);
      listed++;
      // No key can follow this folder.
      if (from.length === 1 && from[0] === 0) return;
    }
    if (!more) return;
    // Most of the page was in few folders: the next one may be large, too.
    const isWasted = listed * 2 < kvs.length;
    limit = isWasted ? PAGE_KEYS_MIN : Math.min(limit * 4, pageMax);
  }
}

/** Where a listing continues after this entry. */
export function keyBehind({ name, isFolder }: Entry): Uint8Array {
  return isFolder ? endOfPrefix(name) : keyAfter(name);
}

function entryOf(kv: messages.KeyValue, prefix: Uint8Array, delimiter: Uint8Array): Entry {
  const at = indexOf(kv.key, delimiter, prefix.length);
  if (at < 0) return { name: kv.key, isFolder: false, kv };
  return { name: kv.key.subarray(0, at + delimiter.length), isFolder: true, kv: null };
}

function indexOf(bytes: Uint8Array, part: Uint8Array, from: number): number {
  if (part.length === 0) return -1;
  for (let at = from; at + part.length <= bytes.length; at++) {
    if (part.every((byte, i) => bytes[at + i] === byte)) return at;
  }
  return -1;
}
