/**
 * Reads one page of a folder or of a collection. Its cost does not depend on their size. So it
 * sorts and filters only by an index: sorting one page would look like an order of all records, and
 * sorting all records would read a billed row for each.
 */
import type { Etcd, messages } from '../../client/index.ts';
import { contains, endOfPrefix } from '../../client/key_space.ts';
import { indexKey, indexRange } from '../../client/records/keys.ts';
import { consoleLimits } from '../../shared/config/console.ts';
import { compareBytes, textOrNull, utf8 } from '../../shared/lib/bytes.ts';
import { NOT_TEXT, ownerOf } from '../../shared/records/second_key.ts';
import { bytesIn } from '../../shared/records/source.ts';
import { entries, SLASH } from '../folders.ts';
import { currentRevision, type KeyRange, keyAfter, keysWith } from '../keys.ts';
import { chunksOf, sourceOf } from '../records.ts';
import { type Collection, collectionAt, collectionOf, firstKey } from './indexes.ts';
import { indexKeyOf, recordKeyIn } from './layout.ts';

const { pageRows, pageBytes, valuesAtOnce } = consoleLimits;

export interface TableQuery {
  readonly prefix: Uint8Array;
  /** These three count only for a collection. */
  readonly index?: string | undefined;
  /** The first part of the index, as the user has typed it. */
  readonly equal?: string | undefined;
  readonly reverse?: boolean;
  /** Where the page begins: the `next` of the previous page. */
  readonly from?: Uint8Array | undefined;
}

interface Listed {
  /** The key that gives the row its place: an index key, or else `key`. */
  readonly place: Uint8Array;
  readonly key: Uint8Array;
}

export interface TableRow extends Listed {
  readonly kv: messages.KeyValue | 'missing' | 'denied';
}

interface Subject {
  /** null: an ordinary folder, whose table leaves out the folders in it. */
  readonly collection: Collection | null;
  readonly index?: string | undefined;
  /** The prefix of all places. */
  readonly prefix: Uint8Array;
}

export interface TablePage extends Subject {
  readonly rows: readonly TableRow[];
  readonly next: Uint8Array | undefined;
  /** A key that comes or goes in these ranges changes which rows the page has. */
  readonly spans: readonly KeyRange[];
  /** The page is at least as new as this. */
  readonly revision: number;
}

export async function readTablePage(etcd: Etcd, query: TableQuery): Promise<TablePage> {
  const revision = await currentRevision(etcd, keysWith(query.prefix));
  const subject = await subjectOf(etcd, query);
  const reverse = subject.collection !== null && query.reverse === true;
  const ranges = onward(rangesOf(subject, query), query.from, reverse);
  const found = subject.collection
    ? await listRecords(etcd, subject, ranges, reverse)
    : await listFolder(etcd, subject.prefix, ranges[0]?.key);
  const rows = await withValues(etcd, found.listed);
  const next = found.listed[rows.length]?.place ?? found.next;
  return { ...subject, rows, next, spans: onward(ranges, next, !reverse), revision };
}

/** A collection's folder stands for its records, and a folder of an index for that order. */
async function subjectOf(etcd: Etcd, { prefix, index }: TableQuery): Promise<Subject> {
  const folder = textOrNull(prefix) ?? '';
  const first = folder.includes('/by-') && (await firstKey(etcd, keysWith(prefix)));
  const entry = first && indexKeyOf(first);
  if (entry && folder.startsWith(`${entry.collection}by-${entry.index}/`)) {
    return { collection: await collectionAt(etcd, entry.collection), index: entry.index, prefix };
  }
  const records = utf8(`${folder}id/`);
  if (/[\w.-]\/$/.test(folder) && (index || (await firstKey(etcd, keysWith(records))))) {
    const collection = await collectionAt(etcd, folder);
    if (index) return { collection, index, prefix: utf8(`${folder}by-${index}/`) };
    const isCollection = collection.indexes?.length || (await hasOnly(etcd, prefix, records));
    if (isCollection) return { collection, prefix: records };
  }
  return { collection: await collectionOf(etcd, prefix), prefix };
}

/** An ordinary folder can have a folder `id/` too, which must not hide its other keys. */
async function hasOnly(etcd: Etcd, outer: Uint8Array, inner: Uint8Array): Promise<boolean> {
  const behind = { key: endOfPrefix(inner), rangeEnd: endOfPrefix(outer) };
  return (
    !(await firstKey(etcd, { key: outer, rangeEnd: inner })) && !(await firstKey(etcd, behind))
  );
}

/** Typed text does not tell its type, so `25` selects both the number and the text. */
function rangesOf({ collection, index, prefix }: Subject, { equal }: TableQuery): KeyRange[] {
  if (!collection || !index || !equal) return [keysWith(prefix)];
  const isNumber = equal.trim() !== '' && !Number.isNaN(Number(equal));
  const flags = [false, true].filter((flag) => equal === `${flag}`);
  return [...(isNumber ? [Number(equal)] : []), equal, ...flags].map((part) => {
    const base = indexKey(collection.folder.slice(0, -1), index, [part]);
    const { start, end } = indexRange(base, true, {});
    return { key: start, rangeEnd: end };
  });
}

/** What is left of the ranges from a key on, including that key. */
function onward(ranges: KeyRange[], from: Uint8Array | undefined, reverse: boolean): KeyRange[] {
  if (from === undefined) return ranges;
  return ranges.flatMap((range) => {
    if (contains(range, from)) {
      return reverse ? { ...range, rangeEnd: keyAfter(from) } : { ...range, key: from };
    }
    const isBelow = compareBytes(range.key, from) < 0;
    return isBelow === reverse ? range : [];
  });
}

async function listRecords(
  etcd: Etcd,
  { collection, index }: Subject,
  ranges: KeyRange[],
  reverse: boolean,
) {
  const listed: Listed[] = [];
  for (const range of reverse ? ranges.toReversed() : ranges) {
    if (listed.length > pageRows) break;
    const { kvs } = await etcd.call('/v3/kv/range', {
      ...range,
      ...(reverse && { sortOrder: 'DESCEND' }),
      limit: pageRows + 1 - listed.length,
      keysOnly: !index,
      withoutCount: true,
    });
    for (const { key, value } of kvs) {
      const record = collection && index ? recordKeyIn(collection.folder, value) : key;
      listed.push({ place: key, key: record });
    }
  }
  return { listed: listed.slice(0, pageRows), next: listed[pageRows]?.place };
}

/** A folder counts as a row although the table leaves it out, because each costs a read. */
async function listFolder(etcd: Etcd, prefix: Uint8Array, from: Uint8Array | undefined) {
  const listed: Listed[] = [];
  let passed = 0;
  while (from !== undefined && contains(keysWith(prefix), from)) {
    const listing = entries(etcd, { prefix, delimiter: Uint8Array.of(SLASH), from });
    from = undefined;
    for await (const { name, isFolder } of listing) {
      const isMetadata = ownerOf(name) !== null;
      if (passed++ >= pageRows + Number(isMetadata)) return { listed, next: name };
      if (isMetadata) {
        // An adapter keeps the metadata of all its keys together, behind them.
        const behind = endOfPrefix(name.subarray(0, name.indexOf(NOT_TEXT[0] as number) + 1));
        if (compareBytes(behind, name) > 0) from = behind;
        break;
      }
      if (!isFolder) listed.push({ place: name, key: name });
    }
  }
  return { listed, next: undefined };
}

/**
 * The first rows, up to the size of a page. The values follow the names in small batches, because
 * a range request has no limit in bytes, and 50 values can have 75 MiB.
 */
async function withValues(etcd: Etcd, listed: readonly Listed[]): Promise<TableRow[]> {
  const source = sourceOf(etcd);
  const rows: TableRow[] = [];
  let bytes = 0;
  for (const some of chunksOf(listed, valuesAtOnce)) {
    if (bytes >= pageBytes) break;
    const ranges = some.map(({ key }) => ({ key, withDeadlines: true }));
    const found = await source.read(ranges, true);
    for (const [at, row] of some.entries()) {
      const kvs = found[at]?.kvs;
      rows.push({ ...row, kv: kvs ? (kvs[0] ?? 'missing') : 'denied' });
      bytes += bytesIn(kvs ?? []);
    }
  }
  return rows;
}
