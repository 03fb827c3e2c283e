import { fromBinary } from '@bufbuild/protobuf';
import {
  compareRevisions,
  type KeyVersion,
  type Revision,
  tombstone,
} from '../../server/state/mvcc/key_version.ts';
import { KeyValueSchema } from '../../shared/api/gen/kv_pb.ts';
import { bytesOfMapKey, mapKey } from '../../shared/lib/bytes.ts';
import { crc32c } from '../../shared/lib/crc32c.ts';
import type { BboltReader } from '../bbolt/bbolt_reader.ts';
import { Bucket, readRevisionKey } from './buckets.ts';
import { checkVersion, damaged } from './records.ts';

/** The fields of a key's newest version that are kept in memory. */
export interface Newest {
  readonly key: Uint8Array;
  readonly place: Revision;
  readonly deleted: boolean;
  readonly lease: bigint;
}

interface KeptVersion {
  readonly place: Revision;
  readonly previous: Revision | null;
  readonly deleted: boolean;
  readonly lease: bigint;
}

interface VersionEntry {
  readonly place: Revision;
  readonly deleted: boolean;
  readonly value: Uint8Array;
}

/**
 * The versions of all keys in etcd's file, each with the revision of the previous version of its
 * key. The file is ordered by revision. Neither its content nor the names of its keys need to fit
 * in memory: above `keysMax` entries the file is read several times, each time for a part of the
 * keys or of the revisions.
 */
export class VersionScan {
  readonly #file: BboltReader;
  readonly #keysMax: number;
  /** The number of entries in the bucket. */
  readonly #count: number;
  readonly lastRevision: number;
  /** The positions in the bucket of entries that are no versions. Each restore may add one. */
  readonly #marks = new Set<number>();
  /** The most recently read part of the keys. */
  #known: { readonly part: number; readonly newest: ReadonlyMap<string, KeptVersion> } | null =
    null;

  /** @param keysMax how many keys are kept in memory at once. @throws BboltError */
  constructor(file: BboltReader, keysMax: number) {
    this.#file = file;
    this.#keysMax = keysMax;
    let count = 0;
    let last: Revision = { revision: 1, sub: -1 };
    for (const { place, deleted, value } of this.#entries(0, Number.POSITIVE_INFINITY)) {
      if (compareRevisions(place, last) <= 0) {
        throw damaged(`revision ${place.revision}.${place.sub} is out of order`);
      }
      if (!checkVersion(place, deleted, value)) this.#marks.add(count);
      count++;
      last = place;
    }
    this.#count = count;
    this.lastRevision = last.revision;
  }

  /** Whether each key is deleted, and its lease. */
  *newest(): Generator<Newest> {
    for (let part = 0; part < this.#parts; part++) {
      for (const [name, { place, deleted, lease }] of this.#newestOf(part)) {
        yield { key: bytesOfMapKey(name), place, deleted, lease };
      }
    }
  }

  /** The newest version of each key, with its value. */
  *newestVersions(): Generator<KeyVersion> {
    for (let part = 0; part < this.#parts; part++) {
      const newest = this.#newestOf(part);
      for (const entry of this.#entries(0, this.#count)) {
        const kv = fromBinary(KeyValueSchema, entry.value);
        const known = newest.get(mapKey(kv.key));
        if (known === undefined || compareRevisions(known.place, entry.place) !== 0) continue;
        yield versionOf(entry, kv, known.previous);
      }
    }
  }

  /** Every version, ordered by revision. */
  *all(): Generator<KeyVersion> {
    for (let from = 0; from < this.#count; from += this.#keysMax) {
      const to = Math.min(from + this.#keysMax, this.#count);
      const places = this.#placesBefore(from, to);
      for (const entry of this.#entries(from, to)) {
        const kv = fromBinary(KeyValueSchema, entry.value);
        const name = mapKey(kv.key);
        const previous = places.get(name) ?? null;
        places.set(name, entry.place);
        yield versionOf(entry, kv, previous);
      }
    }
  }

  get #parts(): number {
    return Math.ceil(this.#count / this.#keysMax);
  }

  /** The revisions of the last versions before entry `from`, for the keys of these entries. */
  #placesBefore(from: number, to: number): Map<string, Revision> {
    const places = new Map<string, Revision>();
    if (from === 0) return places;
    const wanted = new Set<string>();
    for (const { value } of this.#entries(from, to)) {
      wanted.add(mapKey(fromBinary(KeyValueSchema, value).key));
    }
    for (const { place, value } of this.#entries(0, from)) {
      const name = mapKey(fromBinary(KeyValueSchema, value).key);
      if (wanted.has(name)) places.set(name, place);
    }
    return places;
  }

  #newestOf(part: number): ReadonlyMap<string, KeptVersion> {
    if (this.#known?.part === part) return this.#known.newest;
    this.#known = null;
    const newest = new Map<string, KeptVersion>();
    for (const { place, deleted, value } of this.#entries(0, this.#count)) {
      const { key, lease } = fromBinary(KeyValueSchema, value);
      if (crc32c(key) % this.#parts !== part) continue;
      const name = mapKey(key);
      const previous = newest.get(name)?.place ?? null;
      newest.set(name, { place, previous, deleted, lease });
    }
    this.#known = { part, newest };
    return newest;
  }

  *#entries(from: number, to: number): Generator<VersionEntry> {
    let at = 0;
    for (const [key, value] of this.#file.entries(Bucket.key)) {
      if (at >= to) return;
      if (at >= from && !this.#marks.has(at)) yield { ...readRevisionKey(key), value };
      at++;
    }
  }
}

function versionOf(
  { place, deleted }: VersionEntry,
  kv: ReturnType<typeof fromBinary<typeof KeyValueSchema>>,
  previous: Revision | null,
): KeyVersion {
  const { revision: modRevision, sub } = place;
  if (deleted) return tombstone(kv.key, modRevision, sub, previous);
  const createRevision = Number(kv.createRevision);
  const counted = { createRevision, version: Number(kv.version), lease: kv.lease };
  const payloadBytes = kv.key.length + kv.value.length;
  const content = { key: kv.key, value: kv.value, deleted, previous, payloadBytes };
  return {
    ...content,
    ...counted,
    modRevision,
    sub,
    hasDeadline: kv.deadlineMs !== 0n,
    isApart: false,
  };
}
