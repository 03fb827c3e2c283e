import type { KeyValue } from '../api/gen/messages.ts';
import { limits } from '../config.ts';
import { mapKey } from '../lib/bytes.ts';
import { Namespaces } from './namespaces.ts';
import { type KeyRecord, type MissingValues, recordNameOf, type Stored } from './record.ts';
import { areCurrent, attributeKeyIn, attributesIn, namespaceOf, ownerOf } from './second_key.ts';
import { Scanner, type Source } from './source.ts';

/** A key in two states. null: there is no such key. */
export interface KeyInBoth<T = KeyValue> {
  readonly before: T | null;
  readonly after: T | null;
}

export interface Owned {
  readonly kv: KeyValue;
  readonly owner: KeyValue;
}

/** The read of a key on its own costs as much as this many keys in a page. */
const READ_WORTH = 5;

/** Makes records of the keys at one revision. */
export class RecordReader {
  readonly #source: Source;
  readonly #revision: number;
  readonly #scanner: Scanner;
  readonly #namespaces: Namespaces;
  #expected: ReadonlySet<string> | null = null;

  /** @param revision 0: the current one */
  constructor(source: Source, revision: number) {
    this.#source = source;
    this.#revision = revision;
    this.#scanner = new Scanner(source, revision);
    this.#namespaces = new Namespaces(source, revision);
  }

  /** The stored keys, without their metadata. */
  async versions(
    keys: readonly Uint8Array[],
    { keysOnly = false, mayBeDenied = false } = {},
  ): Promise<(KeyValue | null)[]> {
    const names = keys.map(mapKey);
    const found = new Map<string, KeyValue | null>(names.map((name) => [name, null]));
    // Fewer keys take only one request anyway.
    const sorted = found.size > limits.txnOpsMax ? [...found.keys()].sort() : [];
    let reached = '';
    for await (const page of this.#scanner.along(sorted, keysOnly, READ_WORTH)) {
      this.#namespaces.note(sorted[0] as string, page);
      for (const kv of page.kvs) {
        const name = mapKey(kv.key);
        if (found.has(name)) found.set(name, kv);
      }
      ({ reached } = page);
    }
    const rest = keys.filter((_, at) => reached === '' || (names[at] as string) > reached);
    const how = { revision: this.#revision, keysOnly, withDeadlines: true };
    const ranges = rest.map((key) => ({ key, ...how }));
    for (const each of await this.#source.read(ranges, mayBeDenied)) {
      for (const kv of each?.kvs ?? []) found.set(mapKey(kv.key), kv);
    }
    return names.map((name) => found.get(name) ?? null);
  }

  /** Shows the reader a page of a scan that has begun at this key, which saves it reads. */
  note(from: Uint8Array, page: readonly KeyValue[]): void {
    const last = page.at(-1);
    if (last) this.#namespaces.note(mapKey(from), { kvs: page, reached: mapKey(last.key) });
  }

  /**
   * Names all keys that the reader will describe. It finds their namespaces now, which takes fewer
   * reads for sorted names than for scattered ones.
   */
  async expect(sorted: readonly string[]): Promise<void> {
    this.#expected = await this.#namespaces.of(sorted);
  }

  /** Adds their metadata to stored keys. */
  async describe<T extends KeyValue | null>(kvs: readonly T[]): Promise<(KeyRecord | T)[]> {
    const names = () => kvs.flatMap((kv) => (kv ? mapKey(kv.key) : [])).sort();
    return this.#describeIn(kvs, this.#expected ?? (await this.#namespaces.of(names())));
  }

  /** The records in a page of a range. */
  async recordsOf(page: readonly KeyValue[]): Promise<KeyRecord[]> {
    const owners = await this.#ownersOf(page);
    if (page[0]) this.note(page[0].key, page);
    return this.describe(page.filter((kv) => !owners.has(kv)));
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
      const owner = all.get(recordNameOf(second.key));
      if (owner === undefined) continue;
      all.set(mapKey(owner.key), joined(owner, second));
      all.delete(mapKey(second.key));
    }
    const shorter = prefix.length > 0 ? [mapKey(prefix.subarray(0, -1))] : [];
    const namespaces = await new Namespaces(this.#source, this.#revision).of(shorter);
    return this.#describeIn([...all.values()], namespaces);
  }

  /** A binary key of an app may look like a second key, so only one with a first key counts. */
  async #ownersOf(kvs: readonly Stored[]): Promise<Map<Stored, KeyValue>> {
    const alike = kvs.filter(attributesIn);
    const keys = alike.map(({ key }) => ownerOf(key) ?? key);
    const owners = await this.versions(keys, { keysOnly: true, mayBeDenied: true });
    return new Map(alike.flatMap((kv, at) => (owners[at] ? [[kv, owners[at]] as const] : [])));
  }

  async #describeIn<T extends KeyValue | null>(
    kvs: readonly T[],
    known: ReadonlySet<string>,
  ): Promise<(KeyRecord | T)[]> {
    const lengths = [...new Set([...known].map(({ length }) => length))];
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
  const namespaceBytes = namespaceOf(second.key).length;
  return { ...record, expiresMs, metadata: { json: JSON.stringify(metadata), namespaceBytes } };
}
