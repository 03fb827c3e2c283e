import type { KeyValue, RangeRequest, RangeResponse } from '../api/gen/messages.ts';
import { importLimits } from '../config/import.ts';
import { bytesOfMapKey, mapKey } from '../lib/bytes.ts';

export type Range = Partial<RangeRequest> & { readonly key: Uint8Array };
export type Found = Pick<RangeResponse, 'kvs' | 'more'>;

/** A cluster, as a client or as a member of another one reaches it. */
export interface Source {
  /** @param mayBeDenied a range that the user may not read gives null instead of an error */
  read(ranges: readonly Range[], mayBeDenied: boolean): Promise<(Found | null)[]>;
  hasLease(id: bigint): Promise<boolean>;
}

export function bytesIn(kvs: readonly KeyValue[]): number {
  return kvs.reduce((sum, { key, value }) => sum + key.length + value.length, 0);
}

/** How many keys like these make a page. */
export function fittingKeys(keys: number, bytes: number): number {
  return Math.min(importLimits.pageKeys, Math.ceil((keys * importLimits.pageBytes) / (bytes + 1)));
}

/** The first page shows how large the values are, and each is at most so many times the last. */
const FIRST_KEYS = 16;
const GROWTH = 16;
/** So many bytes cost a server as much as a further key in a page. */
const KEY_BYTES = 1_024;

/** A page of a scan. The scan has now shown all keys up to the name `reached`. */
export interface Scanned {
  readonly kvs: readonly KeyValue[];
  readonly reached: string;
}

/** Reads keys that are neighbours by ranges, which cost far less than a read for each. */
export class Scanner {
  readonly #source: Source;
  readonly #revision: number;
  #keysWithValues = FIRST_KEYS;

  constructor(source: Source, revision: number) {
    this.#source = source;
    this.#revision = revision;
  }

  /**
   * All keys from the first of some sorted names to the last. It ends earlier if too many other
   * keys lie between them, or if a read fails: the user may lack the right to those, or their
   * values may be too large. The caller reads the rest one by one, and so meets any other error.
   * @param worth how many other keys it may pass for each name
   */
  async *along(names: readonly string[], keysOnly: boolean, worth: number) {
    const last = names.at(-1) ?? '';
    const how = { revision: this.#revision, keysOnly, withDeadlines: true, withoutCount: true };
    for (let [from = '', at] = [names[0], 0]; at < names.length; ) {
      const most = keysOnly ? importLimits.pageKeys : this.#keysWithValues;
      const limit = Math.min(most, worth * (names.length - at));
      const range = { key: bytesOfMapKey(from), rangeEnd: bytesOfMapKey(`${last}\0`), limit };
      const [found] = await this.#source.read([{ ...range, ...how }], true).catch(() => []);
      if (!keysOnly) this.#keysWithValues = FIRST_KEYS;
      if (!found) return;
      const { kvs, more } = found;
      const reached = more ? mapKey((kvs.at(-1) as KeyValue).key) : last;
      yield { kvs, reached } satisfies Scanned;
      const passed = new Set<string>();
      while (at < names.length && (names[at] as string) <= reached) passed.add(names[at++] ?? '');
      const others = kvs.filter(({ key }) => !passed.has(mapKey(key)));
      if (others.length + bytesIn(others) / KEY_BYTES >= (worth - 1) * passed.size) return;
      const fitting = kvs.length > 0 ? fittingKeys(kvs.length, bytesIn(kvs)) : most;
      if (!keysOnly) this.#keysWithValues = Math.min(GROWTH * most, fitting);
      from = `${reached}\0`;
    }
  }
}
