import type { CallOptions, Namespace } from '../index.ts';
import { type Definition, indexOf, type Row } from './collection.ts';
import { type Bounds, indexKey, indexRange, recordKey, recordRange } from './keys.ts';
import { Snapshot } from './snapshot.ts';
import { decode, holds, recordOf } from './version.ts';

interface PageOptions extends CallOptions {
  /** Begins with the highest value. */
  readonly reverse?: boolean | undefined;
  /** The most records of a page: up to 128, and by default 100. */
  readonly limit?: number | undefined;
  /** The cursor of the previous page. */
  readonly cursor?: string | null | undefined;
}

/** Any number of equal leading parts, and bounds on the next one. */
type Selection<Parts, Equal extends unknown[] = []> = Parts extends readonly [
  infer Next,
  ...infer Rest,
]
  ? (Leading<Equal> & Bounds<Next>) | Selection<Rest, [...Equal, Next]>
  : Leading<Equal> & Bounds<never>;
type Leading<Equal> = Equal extends []
  ? { readonly equal?: readonly [] }
  : { readonly equal: Readonly<Equal> };

/** Selects records by an index, or without one by their ids. */
export type ListOptions<
  Indexes = unknown,
  Name extends keyof Indexes | undefined = undefined,
> = PageOptions & { readonly index?: Name } & NoInfer<
    Name extends keyof Indexes ? Selection<Indexes[Name]> : Bounds<string>
  >;

/** The same without types. */
export interface Query extends PageOptions, Bounds {
  readonly index?: unknown;
  readonly equal?: readonly unknown[];
}

export const QUERY_NAMES = 'index equal gt gte lt lte prefix reverse limit cursor'.split(' ');

export interface RecordPage<T> {
  readonly records: Row<T>[];
  /** Continues the list; null after the last page. It is safe in a URL. */
  readonly cursor: string | null;
}

export async function list(
  etcd: Namespace,
  left: () => CallOptions,
  of: Definition,
  query: Query,
  limit: number,
): Promise<RecordPage<unknown>> {
  const { equal = [], reverse } = query;
  const index = query.index === undefined ? null : indexOf(of, query.index);
  if (!Array.isArray(equal) || (!index && equal.length > 0)) {
    throw new TypeError("equal takes an array with an index's leading parts");
  }
  const range = index
    ? indexRange(indexKey(of.name, index.name, equal), equal.length > 0, query)
    : recordRange(of.name, query);
  const keys = etcd
    .getAll()
    .inRange(range)
    .limit(limit)
    .options({ ...left(), maxStalenessMs: 0 });
  if (reverse) keys.sort('Key', 'Descend');
  const { kvs, cursor, revision } = await keys.page(query.cursor);
  const snapshot = new Snapshot(etcd, left, revision);
  const rows = kvs.map(async (kv) => {
    const id = index ? kv.string() : kv.key.slice(recordKey(of.name, '').length);
    if (!index) return { id, value: recordOf(await decode(of, id, kv.string())) };
    const version = await snapshot.version(of, id);
    return holds(version, kv.key) ? { id, value: recordOf(version) } : [];
  });
  return { records: (await Promise.all(rows)).flat(), cursor };
}
