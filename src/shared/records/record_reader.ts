import type { KeyValue, RangeRequest, RangeResponse } from '../api/gen/messages.ts';
import { bytesOfMapKey, concatBytes, mapKey } from '../lib/bytes.ts';
import type { KeyRecord, MissingValues, Stored } from './record.ts';
import {
  areCurrent,
  attributeKeyIn,
  attributesIn,
  NAMESPACE_BYTES_MAX,
  NOT_TEXT,
  ownerOf,
} from './second_key.ts';

export type Range = Partial<RangeRequest> & { readonly key: Uint8Array };
export type Found = Pick<RangeResponse, 'kvs' | 'more'>;

/** A cluster, as a client or as a member of another one reaches it. */
export interface Source {
  /** @param mayBeDenied a range that the user may not read gives null instead of an error */
  read(ranges: readonly Range[], mayBeDenied: boolean): Promise<(Found | null)[]>;
  hasLease(id: bigint): Promise<boolean>;
}

/** A key in two states. null: there is no such key. */
export interface KeyInBoth<T = KeyValue> {
  readonly before: T | null;
  readonly after: T | null;
}

export interface Owned {
  readonly kv: KeyValue;
  readonly owner: KeyValue;
}

/** Names are small, so one response takes this many. */
const NAMES_MAX = 4_000;
const NAMES_AT_ONCE = 500;
const NAMES = { keysOnly: true, withoutCount: true } as const;
const ZERO = Uint8Array.of(0);

/** Makes records of the keys at one revision, although only the app knows its namespaces. */
export class RecordReader {
  readonly #source: Source;
  readonly #revision: number;
  #expected: string[] | null = null;

  /** @param revision 0: the current one */
  constructor(source: Source, revision: number) {
    this.#source = source;
    this.#revision = revision;
  }

  /** The stored keys, without their metadata. */
  async versions(
    keys: readonly Uint8Array[],
    { keysOnly = false, mayBeDenied = false } = {},
  ): Promise<(KeyValue | null)[]> {
    const revision = this.#revision;
    const ranges = keys.map((key) => ({ key, revision, keysOnly, withDeadlines: true }));
    return (await this.#source.read(ranges, mayBeDenied)).map((found) => found?.kvs[0] ?? null);
  }

  /**
   * Names all keys that the reader will describe. It finds their namespaces now, which takes far
   * fewer reads for sorted names than for scattered ones.
   */
  async expect(sorted: readonly string[]): Promise<void> {
    const found = new Set<string>();
    for (let at = 0; at < sorted.length; at += NAMES_AT_ONCE) {
      for (const each of await this.#namespacesOf(sorted.slice(at, at + NAMES_AT_ONCE)))
        found.add(each);
    }
    this.#expected = [...found];
  }

  /** Adds their metadata to stored keys. */
  async describe<T extends KeyValue | null>(kvs: readonly T[]): Promise<(KeyRecord | T)[]> {
    const names = kvs.flatMap((kv) => (kv ? mapKey(kv.key) : [])).sort();
    return this.#describeIn(kvs, this.#expected ?? (await this.#namespacesOf(names)));
  }

  /** The records in a page of a range. */
  async recordsOf(page: readonly KeyValue[]): Promise<KeyRecord[]> {
    const owners = await this.#ownersOf(page);
    const last = mapKey(page.at(-1)?.key ?? ZERO);
    const namespaces = [...namespacesIn(page), ...(await this.#probe(prefixesOf(last)))];
    return this.#describeIn(
      page.filter((kv) => !owners.has(kv)),
      namespaces,
    );
  }

  /**
   * For a copy of all stored keys in their order. There, metadata that has ended would be as new as
   * its value, and count again.
   * @returns each key with the one whose end it shares: its value, or itself
   */
  async withoutEndedMetadata(page: readonly KeyValue[]): Promise<Owned[]> {
    const owners = await this.#ownersOf(page);
    return page
      .map((kv) => ({ kv, owner: owners.get(kv) ?? kv }))
      .filter(({ kv, owner }) => areCurrent(kv, owner));
  }

  /** Metadata whose value is not among the copied keys must not join a value of this cluster. */
  async withoutStrayMetadata<T extends Stored>(
    copied: readonly T[],
    missing: MissingValues,
  ): Promise<readonly T[]> {
    if (missing.isEmpty) return copied;
    const owners = await this.#ownersOf(copied.filter((each) => missing.includeThatOf(each)));
    return copied.filter((each) => !owners.has(each));
  }

  /** The records that differ between this revision and a later one, from the keys that do. */
  async compare(
    later: RecordReader,
    changed: readonly KeyInBoth[],
  ): Promise<KeyInBoth<KeyRecord>[]> {
    const seconds = changed.flatMap((pair) => {
      const kv = pair.before ?? pair.after;
      const owner = kv && attributesIn(kv) && ownerOf(kv.key);
      return owner ? { pair, owner } : [];
    });
    const keys = seconds.map(({ owner }) => owner);
    const options = { keysOnly: true, mayBeDenied: true };
    const [olds, news] = await Promise.all([
      this.versions(keys, options),
      later.versions(keys, options),
    ]);
    // Metadata whose value was missing must not return beside a value from since.
    const lone = seconds.filter((_, at) => !olds[at] && !news[at]);
    const current = await new RecordReader(this.#source, 0).versions(
      lone.map(({ owner }) => owner),
      options,
    );
    const parts = new Set(seconds.map(({ pair }) => pair));
    for (const [at, { pair }] of lone.entries()) if (!current[at]) parts.delete(pair);
    // A value that has changed too has a pair of its own, perhaps in another page.
    const kept = keys.filter((_, at) => olds[at] && olds[at].modRevision === news[at]?.modRevision);
    const pairs = [
      ...changed.filter((pair) => !parts.has(pair)),
      ...(await this.versions(kept)).map((kv) => ({ before: kv, after: kv })),
    ];
    const [befores, afters] = await Promise.all([
      this.describe(pairs.map(({ before }) => before)),
      later.describe(pairs.map(({ after }) => after)),
    ]);
    return befores.map((before, at) => ({ before, after: afters[at] ?? null }));
  }

  /**
   * The records that some events of a watch have written.
   * @param puts the last version of each key up to this revision
   * @param prefix of the watch, which has no events for the metadata of a shorter namespace
   */
  async recordsOfEvents(puts: readonly KeyValue[], prefix: Uint8Array): Promise<KeyRecord[]> {
    if (puts.length === 0) return [];
    const all = new Map<string, KeyRecord>(puts.map((kv) => [mapKey(kv.key), kv]));
    const seconds = puts.filter(attributesIn);
    const missing = seconds
      .flatMap(({ key }) => ownerOf(key) ?? [])
      .filter((key) => !all.has(mapKey(key)) && mapKey(key).startsWith(mapKey(prefix)));
    for (const kv of await this.versions(missing)) if (kv) all.set(mapKey(kv.key), kv);
    for (const second of seconds) {
      const owner = all.get(mapKey(ownerOf(second.key) ?? ZERO));
      if (owner === undefined) continue;
      all.set(mapKey(owner.key), joined(owner, second));
      all.delete(mapKey(second.key));
    }
    return this.#describeIn(
      [...all.values()],
      await this.#probe(prefixesOf(mapKey(prefix)).slice(0, prefix.length)),
    );
  }

  /** A binary key of an app may look like a second key, so only one with a first key counts. */
  async #ownersOf(kvs: readonly Stored[]): Promise<Map<Stored, KeyValue>> {
    const alike = kvs.filter(attributesIn);
    const keys = alike.map(({ key }) => ownerOf(key) ?? key);
    const owners = await this.versions(keys, { keysOnly: true, mayBeDenied: true });
    return new Map(alike.flatMap((kv, at) => (owners[at] ? [[kv, owners[at]] as const] : [])));
  }

  /**
   * Second keys follow all names of their namespace. So those of some sorted names lie between the
   * names, or their namespace is a prefix of the last one. Where the names are far apart, it costs
   * less to try each prefix.
   */
  async #namespacesOf(names: readonly string[]): Promise<string[]> {
    const [first = '', last = ''] = [names[0], names.at(-1)];
    if (names.length < 2) return this.#probe(names.flatMap(prefixesOf));
    const range = { key: bytesOfMapKey(first), rangeEnd: bytesOfMapKey(last), ...NAMES };
    const limit = Math.min(NAMES_MAX, 8 * names.length);
    const [found] = await this.#source.read([{ ...range, limit, revision: this.#revision }], true);
    const reached = found?.more ? mapKey(found.kvs.at(-1)?.key ?? ZERO) : found ? last : first;
    const rest = [reached, ...names.filter((name) => name > reached)];
    return [...namespacesIn(found?.kvs ?? []), ...(await this.#probe(rest.flatMap(prefixesOf)))];
  }

  /** Those of the possible namespaces that have second keys. */
  async #probe(possible: readonly string[]): Promise<string[]> {
    const distinct = [...new Set(possible)];
    const ranges = distinct.map((namespace) => {
      const key = concatBytes([bytesOfMapKey(namespace), NOT_TEXT]);
      return {
        key,
        rangeEnd: concatBytes([key, NOT_TEXT]),
        limit: 1,
        revision: this.#revision,
        ...NAMES,
      };
    });
    const found = await this.#source.read(ranges, true);
    return distinct.filter((_, at) => found[at]?.kvs.length);
  }

  async #describeIn<T extends KeyValue | null>(
    kvs: readonly T[],
    namespaces: readonly string[],
  ): Promise<(KeyRecord | T)[]> {
    const known = new Set(namespaces);
    const lengths = [...new Set(namespaces.map(({ length }) => length))];
    const places = kvs.flatMap((kv, at) =>
      lengths.flatMap((length) => {
        const isIn = kv && length < kv.key.length && known.has(mapKey(kv.key.subarray(0, length)));
        return isIn ? { at, key: attributeKeyIn(kv.key, length) } : [];
      }),
    );
    const seconds = await this.versions(
      places.map(({ key }) => key),
      { mayBeDenied: true },
    );
    const records: (KeyRecord | T)[] = [...kvs];
    for (const [i, { at }] of places.entries()) {
      const [record, second] = [records[at], seconds[i]];
      if (record && second) records[at] = joined(record, second);
    }
    return records;
  }
}

function joined(record: KeyRecord, second: KeyValue): KeyRecord {
  const stored = attributesIn(second);
  const isCurrent = areCurrent(second, record);
  if (stored === null || (!isCurrent && record.metadata)) return record;
  const { expiresMs, metadata } = isCurrent ? stored : {};
  const namespaceBytes = namespaceOf(second).length;
  return { ...record, expiresMs, metadata: { json: JSON.stringify(metadata), namespaceBytes } };
}

function namespaceOf({ key }: KeyValue): string {
  return mapKey(key.subarray(0, key.indexOf(NOT_TEXT[0] as number)));
}

function namespacesIn(kvs: readonly KeyValue[]): string[] {
  return kvs.filter(({ key }) => ownerOf(key) !== null).map(namespaceOf);
}

/** The namespaces in which a name, or one before it, may have a second key behind it. */
function prefixesOf(name: string): string[] {
  const [text = ''] = name.slice(0, NAMESPACE_BYTES_MAX).split(mapKey(NOT_TEXT));
  return Array.from({ length: text.length + 1 }, (_, length) => text.slice(0, length));
}
