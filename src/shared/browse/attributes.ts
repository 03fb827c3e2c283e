import { Code, type Etcd, EtcdError, type messages } from '../../client/index.ts';
import {
  areCurrent,
  attributeKeyIn,
  attributesIn,
  NAMESPACE_BYTES_MAX,
  NOT_TEXT,
  ownerOf,
} from '../api/attributes.ts';
import { concatBytes, mapKey } from '../lib/bytes.ts';
import { type Keys, keysAt, keysWith, pagesAt } from './keys.ts';
import { PageSize } from './page_size.ts';

/** Finds the second keys of the adapters, although only the app knows their namespaces. */

/** A key with all that the cluster knows about it. */
export interface Described {
  readonly kv: messages.KeyValue;
  /** In milliseconds since 1970. An ordinary lease has no such time. */
  readonly expiresMs: number | undefined;
  readonly metadata: unknown;
  /** The key that has its attributes, and the length of their namespace. */
  readonly stored: { readonly kv: messages.KeyValue; readonly namespaceBytes: number } | null;
}

const READS_AT_ONCE = 100;

/** Reads a key with its attributes; null if it does not exist. */
export async function describeKey(etcd: Etcd, key: Uint8Array): Promise<Described | null> {
  const { kvs, header } = await etcd.call('/v3/kv/range', { key, withDeadlines: true });
  const [described = null] = await describeFew(etcd, kvs, header?.revision ?? 0);
  return described;
}

/** Tries each possible namespace of each key. */
export function describeFew(
  etcd: Etcd,
  kvs: readonly messages.KeyValue[],
  revision: number,
): Promise<Described[]> {
  return describeAll(etcd, kvs, revision, possibleNamespaces);
}

/**
 * The keys of a range at one revision, without the second keys. It reads the names first, to learn
 * the namespaces. @param revision 0: the current one, less the keys that expire meanwhile
 */
export async function* describedKeys(
  etcd: Etcd,
  keys: Keys,
  revision = 0,
): AsyncGenerator<Described, void, void> {
  const first = { ...keys, limit: 1, keysOnly: true, withoutCount: true };
  const at = revision || ((await etcd.call('/v3/kv/range', first)).header?.revision ?? 0);
  const describe = await describerOf(etcd, keys, at);
  for await (const page of pagesAt(etcd, { ...keys, withDeadlines: true }, at)) {
    const described = await describe(await withoutSecondKeys(etcd, page, at));
    yield* revision === 0 ? await withoutEnded(etcd, described) : described;
  }
}

/** Learns the namespaces of a range. @returns a function that describes keys of that range */
export async function describerOf(
  etcd: Etcd,
  keys: Keys,
  revision: number,
): Promise<(kvs: readonly messages.KeyValue[]) => Promise<Described[]>> {
  const namespaces = await namespacesOf(etcd, keys, revision);
  const lengths = [...new Set(Array.from(namespaces, ({ length }) => length))];
  const of = (key: Uint8Array) =>
    lengths.filter((length) => namespaces.has(mapKey(key.subarray(0, length))));
  return (kvs) => describeAll(etcd, kvs, revision, of);
}

/**
 * The second keys whose value another client has replaced. A copy of one would be as new as the
 * copy of that value, and so count again.
 */
export async function staleSecondKeys(
  etcd: Etcd,
  kvs: readonly messages.KeyValue[],
  revision: number,
): Promise<Set<messages.KeyValue>> {
  const seconds = await secondKeys(etcd, kvs, revision);
  return new Set([...seconds].flatMap(([kv, owner]) => (areCurrent(kv, owner) ? [] : [kv])));
}

async function withoutSecondKeys(
  etcd: Etcd,
  kvs: readonly messages.KeyValue[],
  revision: number,
): Promise<messages.KeyValue[]> {
  const seconds = await secondKeys(etcd, kvs, revision);
  return kvs.filter((kv) => !seconds.has(kv));
}

/**
 * A binary key of an app may look like a second key, so only one whose first key exists counts.
 * @returns each second key with its first key
 */
async function secondKeys(
  etcd: Etcd,
  kvs: readonly messages.KeyValue[],
  revision: number,
): Promise<Map<messages.KeyValue, messages.KeyValue>> {
  const alike = kvs.filter((kv) => attributesIn(kv) !== null);
  const reads = alike.map(({ key }) => ({ key: ownerOf(key) ?? key, revision, keysOnly: true }));
  const owners = await firstOfEach(etcd, reads);
  const seconds = new Map<messages.KeyValue, messages.KeyValue>();
  for (const [at, kv] of alike.entries()) {
    const owner = owners[at];
    if (owner !== undefined) seconds.set(kv, owner);
  }
  return seconds;
}

/**
 * A key that has expired since the revision has lost its deadline, and would seem to last for good.
 * An adapter's entry with a lease ends at its stored time, although the lease may be late.
 */
async function withoutEnded(etcd: Etcd, all: readonly Described[]): Promise<Described[]> {
  const leased = all.filter(({ kv, expiresMs }) => kv.lease !== 0n && expiresMs === undefined);
  const reads = leased.map(({ kv: { key } }) => ({ key, keysOnly: true }));
  const current = await firstOfEach(etcd, reads);
  const gone = new Set(leased.filter((_, at) => current[at] === undefined));
  const isOver = ({ kv, expiresMs = Infinity }: Described) =>
    !kv.deadlineMs && expiresMs <= Date.now();
  return all.filter((each) => !gone.has(each) && !isOver(each));
}

/** The namespaces that have attributes for keys of the range. */
async function namespacesOf(etcd: Etcd, keys: Keys, revision: number): Promise<Set<string>> {
  const found = new Set<string>();
  const add = ({ key }: messages.KeyValue): void => {
    if (ownerOf(key)) found.add(mapKey(key.subarray(0, key.indexOf(NOT_TEXT[0] as number))));
  };
  for await (const kv of keysAt(etcd, { ...keys, keysOnly: true }, revision)) add(kv);
  // Attributes follow all names of their namespace, so a range that ends inside it lacks them.
  const end = keys.rangeEnd?.length ? keys.rangeEnd : keys.key;
  const probes = [...possibleNamespaces(end), end.length].map((length) => {
    const range = keysWith(concatBytes([end.subarray(0, length), NOT_TEXT]));
    return { ...range, revision, limit: 1, keysOnly: true, withoutCount: true };
  });
  for (const kv of await firstOfEach(etcd, probes)) if (kv) add(kv);
  return found;
}

/** Their lengths. */
function possibleNamespaces(key: Uint8Array): number[] {
  return Array.from({ length: Math.min(key.length, NAMESPACE_BYTES_MAX + 1) }, (_, at) => at);
}

/** @param namespacesOfKey the lengths of the namespaces that may have attributes for a key */
async function describeAll(
  etcd: Etcd,
  kvs: readonly messages.KeyValue[],
  revision: number,
  namespacesOfKey: (key: Uint8Array) => readonly number[],
): Promise<Described[]> {
  const all = kvs.map(
    (kv): Described => ({
      kv,
      expiresMs: kv.deadlineMs || undefined,
      metadata: undefined,
      stored: null,
    }),
  );
  const places = kvs.flatMap((kv, at) =>
    namespacesOfKey(kv.key).map((namespaceBytes) => ({ kv, at, namespaceBytes })),
  );
  const found = await firstOfEach(
    etcd,
    places.map(({ kv, namespaceBytes }) => {
      return { key: attributeKeyIn(kv.key, namespaceBytes), revision, withDeadlines: true };
    }),
  );
  for (const [i, { kv, at, namespaceBytes }] of places.entries()) {
    const stored = found[i];
    const attributes = stored && areCurrent(stored, kv) && attributesIn(stored);
    if (!attributes) continue;
    const expiresMs = attributes.expiresMs ?? (kv.deadlineMs || undefined);
    all[at] = {
      kv,
      expiresMs,
      metadata: attributes.metadata,
      stored: { kv: stored, namespaceBytes },
    };
  }
  return all;
}

/** The first key of each range. A range that the user may not read counts as empty. */
async function firstOfEach(
  etcd: Etcd,
  ranges: readonly (Keys & Partial<messages.RangeRequest>)[],
): Promise<(messages.KeyValue | undefined)[]> {
  const read = async (some: typeof ranges): Promise<(messages.KeyValue | undefined)[]> => {
    try {
      const success = some.map((requestRange) => ({ requestRange }));
      const { responses } = await etcd.call('/v3/kv/txn', { success });
      return some.map((_, at) => responses[at]?.responseRange?.kvs[0]);
    } catch (error) {
      if (!(error instanceof EtcdError) || error.code !== Code.permissionDenied) throw error;
      if (some.length === 1) return [undefined];
      const half = some.length >> 1;
      return (await Promise.all([some.slice(0, half), some.slice(half)].map(read))).flat();
    }
  };
  const found: (messages.KeyValue | undefined)[] = [];
  const size = new PageSize(READS_AT_ONCE);
  while (found.length < ranges.length) {
    found.push(
      ...(await size.read((count) => read(ranges.slice(found.length, found.length + count)))),
    );
  }
  return found;
}
