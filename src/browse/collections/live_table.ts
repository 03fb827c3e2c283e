/** Keeps a page current by watches, so that a table without changes lets the cluster sleep. */
import { type Etcd, EtcdWatchCompactedError, type WatchEvent } from '../../client/index.ts';
import { contains } from '../../client/key_space.ts';
import { consoleLimits } from '../../shared/config/console.ts';
import { compareBytes, equalBytes, textOf } from '../../shared/lib/bytes.ts';
import { ownerOf } from '../../shared/records/second_key.ts';
import { type KeyRange, keyAfter, keyValueOf } from '../keys.ts';
import { readTablePage, type TablePage, type TableQuery, type TableRow } from './table_page.ts';

/** Shows the page, and again after each change, until the signal. @throws EtcdError */
export async function followTable(
  etcd: Etcd,
  query: TableQuery,
  show: (page: TablePage) => void,
  signal: AbortSignal,
): Promise<void> {
  while (!signal.aborted) {
    const page = await readTablePage(etcd, query);
    if (signal.aborted) return;
    show(page);
    if (page.spans.length === 0) return;
    const rested = new Promise((resolve) => setTimeout(resolve, consoleLimits.rereadMs));
    await untilOutdated(etcd, page, show, signal);
    await rested;
  }
}

/** A new value of a row comes with its event, and needs no read. */
async function untilOutdated(
  etcd: Etcd,
  page: TablePage,
  show: (page: TablePage) => void,
  outer: AbortSignal,
): Promise<void> {
  const outdated = new AbortController();
  const signal = AbortSignal.any([outer, outdated.signal]);
  let { rows } = page;
  const follow = async ({ key: start, rangeEnd: end }: KeyRange): Promise<void> => {
    const watch = etcd.watch().inRange({ start, end }).withDeadlines().signal(signal);
    const watcher = await watch.startRevision(page.revision + 1).create();
    for await (const { events } of watcher.batches()) {
      if (signal.aborted || events.some((event) => outdates(page, event))) return;
      const before = rows;
      rows = events.reduce(withEvent, rows);
      if (rows !== before) show({ ...page, rows });
    }
  };
  try {
    await Promise.race([...page.spans, ...recordSpans(page)].map(follow));
  } catch (error) {
    if (!outer.aborted && !(error instanceof EtcdWatchCompactedError)) throw error;
  } finally {
    outdated.abort();
  }
}

/** The records of an index lie anywhere in the collection. One watch covers them all. */
function recordSpans({ index, rows }: TablePage): KeyRange[] {
  const keys = rows.flatMap(({ key, kv }) => (kv === 'denied' ? [] : [key])).sort(compareBytes);
  const [first, last] = [keys[0], keys.at(-1)];
  return index && first && last ? [{ key: first, rangeEnd: keyAfter(last) }] : [];
}

/** Whether a row comes or goes. */
function outdates({ collection, prefix, rows, spans }: TablePage, event: WatchEvent): boolean {
  const key = event.kv.keyBytes;
  if (rows.some((row) => equalBytes(row.key, key))) return event.type !== 'put';
  if (!spans.some((span) => contains(span, key))) return false;
  if (collection) return true;
  const name = textOf(key.subarray(prefix.length));
  // The first record makes a collection of an empty folder.
  return name.includes('/') ? rows.length === 0 && name.startsWith('id/') : ownerOf(key) === null;
}

function withEvent(rows: readonly TableRow[], { kv }: WatchEvent): readonly TableRow[] {
  const isOlder = (row: TableRow) =>
    equalBytes(row.key, kv.keyBytes) &&
    (typeof row.kv === 'string' || row.kv.modRevision < kv.modRevision);
  if (!rows.some(isOlder)) return rows;
  return rows.map((row) => (isOlder(row) ? { ...row, kv: keyValueOf(kv) } : row));
}
